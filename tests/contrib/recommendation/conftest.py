import numpy as np
import pandas as pd
import pytest

import fedlab_widgets as fl


@pytest.fixture(scope="package")
def clicks():
    """40 users of four tastes, each with 8 of the 10 items of their taste and 2 others."""
    draw = np.random.default_rng(0)
    rows = [(f"u{user:02}", 100 + int(item)) for user in range(40) for item in (
        *draw.choice(10, 8, replace=False) * 4 + user % 4, *draw.choice(10, 2, replace=False) * 4 + (user + 1) % 4)]
    return pd.DataFrame(rows, columns=["who", "what"])


@pytest.fixture(scope="package")
def task(clicks):
    return fl.from_interactions(clicks, "who", "what", k=5)
