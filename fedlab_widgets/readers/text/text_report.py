"""What became of the input of a text task."""

from __future__ import annotations

from dataclasses import dataclass

from ...core.text import listed
from ..report import Report

SOME = 12   # names of clients in a sentence


@dataclass(frozen=True)
class TextReport(Report):
    """How texts were read. It shows one sample, so it stays in this process and is not stored with runs.

    Attributes:
        kind: "language modelling", "instruction tuning" or "classification".
        texts_read: The number of texts in the input, including the test set.
        samples: The number of samples, including the test set. A long plain text gives several.
        test_samples: The number of samples in the test set.
        random_test: Whether the test set was drawn at random, rather than given.
        used: The role of each column that was read.
        unused: The other columns that have values.
        clients: The clients' names; empty if the data have none.
        notes: What else was dropped, truncated or assumed, in sentences.
        sample: The first training sample, as the model reads it.
        targets: The stretches of it that the model learns to write, or its label.
        how_read: Sentences on the kind of target.
    """

    kind: str
    texts_read: int
    samples: int
    test_samples: int
    random_test: bool
    used: dict[str, str]
    unused: tuple[str, ...]
    clients: tuple[str, ...]
    notes: tuple[str, ...]
    sample: str
    targets: tuple[str, ...]
    how_read: tuple[str, ...] = ()

    @property
    def warnings(self) -> tuple[str, ...]:
        """What must not happen silently."""
        if not self.unused:
            return self.notes
        subject = "column {} is" if len(self.unused) == 1 else "columns {} are"
        return f"{subject.format(listed(map(repr, self.unused)))} not used", *self.notes

    def text(self) -> str:
        clients = ", ".join((*self.clients[:SOME], "…") if len(self.clients) > SOME else self.clients)
        lines = [f"{self.kind}: {self.texts_read:,} texts gave {self.samples:,} samples, of which "
                 f"{self.test_samples:,} are the test set ({'drawn at random' if self.random_test else 'as given'})",
                 f"columns: {', '.join(f'{name} ({role})' for name, role in self.used.items())}",
                 f"clients ({len(self.clients):,}): {clients}" if clients else "the data name no clients",
                 *self.warnings]
        how_read = filter(None, self.how_read)
        return "\n".join([*(f"{line[:1].upper()}{line[1:]}." for line in lines), *how_read, f"Sample: {self.sample!r}",
                          f"Targets: {', '.join(map(repr, self.targets))}"])
