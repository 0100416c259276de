"""How users report a value of theirs under local differential privacy, and what many reports tell."""
