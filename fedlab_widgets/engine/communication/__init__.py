"""What clients and the server transmit, and how many bytes it takes."""
