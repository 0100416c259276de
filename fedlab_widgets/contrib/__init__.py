"""Research code: one folder per family of papers, with its parts, recipes and exports. The core works without it."""
