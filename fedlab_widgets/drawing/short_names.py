"""Names shortened for a table or an axis, so that different names stay different."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable
from os.path import commonprefix


def shortened(names: Iterable[object], most: int) -> list[str]:
    """Shorten names to `most` characters. Names that would look alike keep the stretch in which they differ.

    Args:
        names: The names, such as those of all clients in one plot.
        most: The longest result. Names that still look alike get a suffix with their position.

    Returns:
        One text for each name. Equal names get equal texts.

    Example:
        >>> shortened(["General Hospital North, Ward 1", "General Hospital South, Ward 1", "Bern"], 14)
        ['Gene…North, W…', 'Gene…South, W…', 'Bern']
    """
    whole = [" ".join(str(name).splitlines()) for name in names]
    texts, alike = {name: elided(name, most) for name in whole}, defaultdict(list)
    for name, text in texts.items():
        alike[text].append(name)
    for twins in (twins for twins in alike.values() if len(twins) > 1):
        shared, head = len(commonprefix(twins)), most // 3
        for name in (name for name in twins if len(name) > most):
            rest, room = name[max(shared, head):], most - head - 1
            texts[name] = f"{name[:head]}…{rest if len(rest) <= room else rest[:room - 1] + '…'}"
    while len(counts := Counter(texts.values())) < len(texts):
        texts = {name: f"{text} #{whole.index(name)}" if counts[text] > 1 else text for name, text in texts.items()}
    return [texts[name] for name in whole]


def elided(name: str, most: int) -> str:
    """One name in at most `most` characters, without its middle."""
    head = most // 2
    return name if len(name) <= most else f"{name[:head].rstrip()}…{name[head + 1 - most:].lstrip()}"
