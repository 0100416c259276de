"""PCB-Merging and FedAMD, two specialised methods for non-IID data."""
