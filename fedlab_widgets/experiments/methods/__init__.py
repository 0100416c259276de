"""A method as a value that fits any setting: `Algorithm`, the published ones by name, and swapping one for another."""
