"""How the work of a round is run: executors, devices, memory, seeds and retries."""
