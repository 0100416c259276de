"""The Flag aggregator, and aggregation by reputation."""
