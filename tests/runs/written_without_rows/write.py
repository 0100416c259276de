"""Writes table runs whose folders hold no rows, with an earlier release, and what 0.9 still read from them.

    PYTHONPATH=RELEASE python write.py train FOLDER     # for 95a16a31, 84d97b72, c484809a and a7702293
    PYTHONPATH=62d772ed python write.py read FOLDER

The table has client codes that only version 0.4 merged, so its run needs that version's reader.
"""

import json
import shutil
import sys
import warnings
from pathlib import Path

import numpy as np
import pandas as pd

import fedlab_widgets as fl

ROW = np.arange(120)
TABLE = pd.DataFrame(
    {
        "dose": ROW * 7 % 31,
        "ward": np.array(["east", "north", "west", "south"])[ROW % 4],
        "site": np.array(["1.1", "1.10", "1.2"])[ROW % 3],
        "sex": np.array(["f", "m"])[ROW // 7 % 2],
        "ill": (ROW * 7 % 31 + ROW % 4 > 16).astype(int),
    }
)


def task():
    return fl.from_frame(TABLE, "ill", sensitive="sex", client="site", keep_rows=False)


def shown(folder):
    """The outputs on the test set and of a client's own model, both of which need the rows again."""
    task()
    run = fl.open_run(folder)
    test, model = run.predict(client=0), run.model(client=1)
    return {
        "accuracy": run.history.accuracy.tolist(),
        "targets": test.targets.tolist(),
        "probabilities": test.probabilities[:, 1].tolist(),
        "weights": [float(weight.double().sum()) for weight in model.state_dict().values()],
    }


if __name__ == "__main__":
    warnings.simplefilter("ignore")
    step, place = sys.argv[1], Path(sys.argv[2])
    if step == "train":
        setting = {"partition": fl.Natural(), "net": fl.MLP(hidden=(4,)), "personalise": fl.OwnModel(), "rounds": 3}
        fl.run(fl.Experiment(task=task(), **setting), out=place / fl.__version__ / "stored", progress=False)
    for release in place.iterdir() if step == "read" else ():
        (release / "shown.json").write_text(json.dumps(shown(release / "stored")), "utf-8")
        shutil.make_archive(str(Path(__file__).with_name(release.name)), "xztar", release)
