"""The advice of readers and checks for someone at the lab, who has controls and no arguments."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from ....core.advice import Wordings
from ....core.language import translate, translate_label
from ....core.text import listed


def _removal(removals: Sequence[Mapping[str, None]]) -> str:
    from .main_controls import CONTROLS  # which needs `trial`, and that needs this module

    labels = {key: translate_label(label) for key, (label, _) in CONTROLS.items()}
    ways = [listed(labels.get(slot, slot) for slot in removal) for removal in removals]
    return translate("change {settings}", settings=f" {translate('or')} ".join(ways))


# By the subject that `advice` is given, which is the argument that Python code would set.
ON_SCREEN: Wordings = {
    "removal": _removal,
    "data": "load the file again with “Your file…” in the Dataset menu, or run the cell that reads the data",
    "split_by_time": "choose “By time” under Test split, unless the samples are independent",
    "split_by_id": "choose “By ID” under Test split, unless the samples are independent",
    "exclude": "tick {columns} under Exclude",
    "include": "untick {columns} under Exclude",
    "texts": "set Task to Text classification",
    "favourable": "choose it as the Favourable label under “Your file…” in the Dataset menu",
    "kind": "set Task to Regression",
    "classes": "set Task to Classification",
    "test": "load a folder with a file of training samples and one of test samples, named train and test",
    "join": "Merge the tables into one file, or leave that table out",
    "columns": "rename the columns, or leave that table out",
    "images": "Photos need one subfolder for each class.",
    "label": "add one table with their file names and classes to the folder, and choose its column under Target",
    "column": "choose the right one under File column",
    "unlabelled": "if it does, delete those rows from the file",
    "no control": "",
    "bins": "choose a column with fewer values",
    "client": "for a client's own model, see “Predict and export” in the manual",
}
