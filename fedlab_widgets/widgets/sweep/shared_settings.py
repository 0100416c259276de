"""The settings that all runs of a sweep share, and the strength of each attack in it."""

from __future__ import annotations

from ...experiments.labels import part_label, slot_label
from ...studies.sweep import Grid
from ..form.form_state import TRAINING, USUAL
from ..kit.field_texts import brief, settings


def shared_settings(grid: Grid) -> str:
    """The data, partition, rounds and seeds, and every other shared part that is not the default, as sentences."""
    cells, varied = list(grid.cells.values()), tuple(path.rpartition(".")[2] for path in grid.axes)
    e, said = cells[0], []
    for slot in ("task", "partition", "net", *TRAINING):
        parts = [getattr(cell, slot) for cell in cells]
        if slot == "partition" and len({type(part) for part in parts}) == 1:
            said.append(", ".join([f"{part_label(e.partition)} partition", *settings(e.partition, True, varied)]))
        elif all(part == parts[0] for part in parts) and (slot == "task" or parts[0] != getattr(USUAL, slot)):
            said.append(brief(e.task) if slot == "task" else f"{slot_label(slot).lower()}: {brief(parts[0])}")
    first, last = grid.seeds[0], grid.seeds[-1]
    said += [f"{e.rounds:,} rounds"] * ("rounds" not in grid.axes)
    said.append(f"seed {first}" if first == last else f"seeds {first} to {last}")
    attacks = dict.fromkeys(f"{part_label(cell.attack)}: {', '.join(settings(cell.attack, True, varied))}."
                            for cell in cells if cell.attack is not None)
    return " ".join([f"In all runs: {'; '.join(said)}.", *attacks])
