"""A printed audit numbers clients that are persons."""

import numpy as np
import pandas as pd
import pytest

import fedlab_widgets as fl


@pytest.mark.slow
@pytest.mark.parametrize(("header", "is_named"), [("doctor", False), ("hospital", True)])
def test_persons_are_not_named(tmp_path, header, is_named):
    rng = np.random.default_rng(0)
    frame = pd.DataFrame({name: rng.integers(2, size=600) for name in ("prediction", "outcome", "group")})
    frame[header] = rng.choice(["Quorra", "Zebedy"], 600)
    report = fl.audit(frame, prediction="prediction", outcome="outcome", group="group", client=header)
    assert ("Quorra" in report.save(tmp_path / "audit.html").read_text(encoding="utf-8")) == is_named
