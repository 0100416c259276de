"""A prompt written by private votes: texts, a frozen language model, its voters, the count and its account."""
