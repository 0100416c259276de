"""Models for kinds of clients that nobody knows beforehand: branches of one net."""
