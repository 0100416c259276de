"""What a run's privacy guarantee rests on, and what the server can learn from a round."""
