"""Worker processes, for the clients of a run and for whole runs."""
