"""What differs between a sweep's combinations although no axis names it: automatic numbers, and the DP mechanism."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from ..experiments.labels import field_label
from ..parts.local.private_sgd import PrivateSGD
from ..parts.local.sgd import SGD

Values = dict[tuple[str, ...], float]  # of one setting, by the combinations in which it is automatic
MOST_LISTED = 8  # a caption gives the range of more values, which the tables list


def differing_values(cells: Mapping[tuple[str, ...], Mapping[str, float]]) -> dict[str, Values]:
    """By path, the automatic numbers that are not the same in all combinations."""
    found: dict[str, Values] = {}
    for names, numbers in cells.items():
        for path, value in numbers.items():
            found.setdefault(path, {})[names] = value
    return {path: values for path, values in found.items() if len(set(values.values())) > 1}


def setting_label(path: str, inline: bool = False) -> str:
    """The label of an automatic setting, which all optimisers share, or only DP-SGD has."""
    name = path.rpartition(".")[2]
    return field_label(SGD if name in SGD.model_fields else PrivateSGD, name, inline)


def automatic_notes(automatic: Mapping[str, Values], axes: Sequence[str]) -> Iterator[str]:
    """For each setting a sentence, such as "Automatic learning rate, by Rounds: 0.1 for 5; 0.05 for 10."."""
    for path, values in automatic.items():
        deciding, listed = _by_deciding_axis(values, axes)
        text = "; ".join(f"{value:g} for {name}" for name, value in listed.items())
        if len(listed) > MOST_LISTED:
            text = f"from {min(listed.values()):g} to {max(listed.values()):g}"
        yield f"Automatic {setting_label(path, inline=True)}, by {deciding}: {text}."


def mechanism_notes(mechanisms: Mapping[tuple[str, ...], str], axes: Sequence[str]) -> Iterator[str]:
    """A sentence if the private combinations have several mechanisms, whose values of epsilon do not compare."""
    if len(set(mechanisms.values())) > 1:
        deciding, listed = _by_deciding_axis(mechanisms, axes)
        text = "; ".join(f"{mechanism} for {name}" for name, mechanism in listed.items())
        yield f"Privacy mechanism, by {deciding}: {text}."


def _by_deciding_axis[Value](
    values: Mapping[tuple[str, ...], Value], axes: Sequence[str]
) -> tuple[str, dict[str, Value]]:
    """The values by the one axis that decides them, or else by all axes."""
    for at, axis in enumerate(axes):
        by_name = {names[at]: value for names, value in values.items()}
        if all(by_name[names[at]] == value for names, value in values.items()):
            return axis, by_name
    return " and ".join(axes), {" with ".join(names): value for names, value in values.items()}
