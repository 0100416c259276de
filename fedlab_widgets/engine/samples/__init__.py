"""Which samples a run's clients, server and test set hold."""
