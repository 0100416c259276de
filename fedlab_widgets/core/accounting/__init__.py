"""Privacy accountants: from noise to epsilon and back, by `dp-accounting`. They know no part and no data."""
