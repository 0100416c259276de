"""Up to 0.10, `origin.json` had the absolute path of each data file by its bare name."""

from __future__ import annotations

import os
from collections.abc import Mapping
from typing import Any

from ..parts.task.arrays import Arrays
from ..parts.task.origin import SOURCE, named_files


def entries_by_name(task: Arrays, paths: Mapping[str, str]) -> list[dict[str, Any]]:
    """Such a record in today's form. It took any text in another argument for a path."""
    return [
        {"argument": argument, "key": key, "paths": [paths[name]] if name in paths else [], "name": name}
        for (argument, key), name in named_files(task).items()
        if argument == SOURCE or os.path.exists(paths.get(name, ""))
    ]
