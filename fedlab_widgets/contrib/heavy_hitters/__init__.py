"""Finding the commonest items in private: a tree of prefixes, its parties and what they send."""
