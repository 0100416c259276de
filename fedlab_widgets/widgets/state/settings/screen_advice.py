"""The advice of readers and checks for someone at the lab, who has controls and no arguments."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from ....core.advice import Wordings
from ....core.language import translate_label
from ....core.text import listed


def _removal(removals: Sequence[Mapping[str, None]]) -> str:
    from .main_controls import CONTROLS  # which needs `trial`, and that needs this module

    labels = {key: translate_label(label) for key, (label, _) in CONTROLS.items()}
    return "change " + " or ".join(listed(labels.get(slot, slot) for slot in removal) for removal in removals)


# By the subject that `advice` is given, which is the argument that Python code would set.
ON_SCREEN: Wordings = {
    "removal": _removal,
    "data": lambda: "load the file again with “Your file…” in the Dataset menu, or run the cell that reads the data",
    "split_by_time": lambda: "choose “By time” under Test split, unless the samples are independent",
    "split_by_id": lambda: "choose “By ID” under Test split, unless the samples are independent",
    "exclude": lambda columns: f"tick {listed(map(repr, columns))} under Exclude",
    "include": lambda columns: f"untick {listed(map(repr, columns))} under Exclude",
    "texts": lambda: "set Task to Text classification",
    "kind": lambda: "set Task to Regression",
    "test": lambda: "load a folder with a file of training samples and one of test samples, named train and test",
    "join": lambda: "Merge the tables into one file, or leave that table out",
    "columns": lambda: "rename the columns, or leave that table out",
    "images": lambda: "Photos need one subfolder for each class.",
    "bins": lambda: "choose a column with fewer values",
    "client": lambda: "for a client's own model, see “Predict and export” in the manual",
}
