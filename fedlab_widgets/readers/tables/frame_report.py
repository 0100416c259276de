"""The report on a frame or a file."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from ..report import Report
from . import party_tables
from .role_columns import SOME, left_out_sentences


@dataclass(frozen=True)
class FrameReport(Report):
    """What became of a frame. dropped: rows by reason. features: their names. missing: gaps in all rows read, by column
    (those without are left out). unused: columns that make no feature, each with the reason. clients: their names in
    the order of the numbers that they go by in a run. notes: how open values were read, in sentences. matches: for
    joined tables, each party's counts of IDs."""

    rows_read: int
    rows_used: int
    dropped: dict[str, int]
    features: tuple[str, ...]
    missing: dict[str, int]
    unused: dict[str, str]
    clients: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    matches: dict[str, party_tables.Matches] | None = None
    validation_rows: int = 0  # selected by a mask, and not counted in rows_used
    unseen: tuple[str, ...] = ()  # the columns with categories that only test rows have
    how_read: str = ""  # a sentence on the kind of target
    suspected: tuple[str, ...] = ()  # the unused columns that seem to identify persons or to number the rows

    def text(self) -> str:
        features = f"Features from the other columns: {len(self.features):,}."
        said = [*self._on_rows(), features, *self._on_columns(self.unused), *filter(None, [self.how_read])]
        if self.clients:
            named = ", ".join(
                f"{i} {name!r}" if name[:1].isdigit() else f"{i} {name}" for i, name in enumerate(self.clients[:SOME])
            )
            said += [f"Clients are numbered: {named}{', …' if len(self.clients) > SOME else ''}."]
        return " ".join(said)

    def aloud(self) -> str:
        """What must not happen in silence: rows and columns left out, open values. "" where nothing did."""
        if not (self.notes or self.dropped or self.suspected):
            return ""
        return " ".join([*self._on_rows(), *self._on_columns(self.suspected)])

    def _on_rows(self) -> list[str]:
        said = [f"{self.rows_read:,} rows were read and {self.rows_used:,} are used."]
        said += [f"Another {self.validation_rows:,} are the validation set."] if self.validation_rows else []
        said += left_out_sentences(self.dropped)
        return said + [f"Party {party} has {counts}." for party, counts in (self.matches or {}).items()]

    def _on_columns(self, unused: Iterable[str]) -> list[str]:
        said = [f"Column {name} is not used: {self.unused[name]}." for name in unused]
        said += [f"Column {name} has values in the test set that no training row has." for name in self.unseen]
        return said + [f"{note[:1].upper()}{note[1:]}." for note in self.notes]
