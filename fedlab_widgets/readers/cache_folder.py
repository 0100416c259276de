"""Where downloaded datasets and computed features are kept."""

import os
from pathlib import Path


def cache_folder() -> Path:
    """FEDLAB_CACHE, or else the system's cache folder for the user."""
    from platformdirs import user_cache_path

    chosen = os.environ.get("FEDLAB_CACHE")
    return Path(chosen).expanduser() if chosen else user_cache_path("fedlab-widgets", appauthor=False)
