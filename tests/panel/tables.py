"""Eight ordinary tables on which the defaults of privacy, fairness and regression are judged.

Defaults are chosen on the tables in `TUNING`, with seed 0. The other tables and seeds are only reported.
"""

from functools import cache

import pandas as pd
import torch

import fedlab_widgets as fl
from fedlab_widgets.readers.shipped import data_folder

COLUMNS = """age workclass fnlwgt education education-num marital-status occupation relationship race sex capital-gain
    capital-loss hours-per-week native-country income""".split()
TEST_SHARE = 0.5  # of the tables drawn from Adult, so that a rare outcome has some hundred test samples


@cache
def adult():
    frame = pd.read_csv(data_folder() / "adult/adult.data.gz", names=COLUMNS, skipinitialspace=True)
    return frame.drop(columns=["fnlwgt", "education", "native-country"])


def with_positives(share, samples, **options):
    """A sample of Adult in which this share has a high income."""
    is_positive = adult().income == ">50K"
    positives = adult()[is_positive].sample(round(share * samples), random_state=0)
    negatives = adult()[~is_positive].sample(samples - len(positives), random_state=0)
    frame = pd.concat([positives, negatives]).sort_index()
    return fl.from_frame(frame, "income", sensitive="sex", test=TEST_SHARE, **options)


def balanced():
    return with_positives(0.5, 10_000)


def rare():
    return with_positives(0.05, 16_000, metrics=["f1"])


def rare_weighted():
    loss = torch.nn.CrossEntropyLoss(weight=torch.tensor([1.0, 19.0]))
    return with_positives(0.05, 16_000, loss=loss, metrics=["balanced_accuracy"])


def four_groups():
    frame = adult().sample(12_000, random_state=1)
    ages = pd.cut(frame.age, [0, 29, 39, 49, 100], labels=["under 30", "30 to 39", "40 to 49", "from 50"])
    return fl.from_frame(frame.assign(age=ages), "income", sensitive="age", test=TEST_SHARE)


def voices():
    """Eleven correlated measures of jitter, shimmer and noise reach 9 to 18 standard deviations."""
    frame = pd.read_csv(data_folder() / "parkinsons/parkinsons_updrs.data.gz")
    return fl.from_frame(frame.loc[:, "Jitter(%)":], "PPE", kind="regression", metrics=["r2"])


def working_hours():
    """Capital income per year of adult life is zero for most people, and very large for a few."""
    frame = adult().sample(12_000, random_state=2)
    for column in ("capital-gain", "capital-loss"):
        frame[column] = frame[column] / (frame.age - 16)
    return fl.from_frame(frame, "hours-per-week", kind="regression", metrics=["r2"])


TABLES = {
    "balanced": balanced,
    "rare": rare,
    "rare-weighted": rare_weighted,
    "patients": fl.HeartDisease,
    "four-groups": four_groups,
    "ten-classes": fl.Digits,
    "voices": voices,
    "working-hours": working_hours,
}
TUNING = ("balanced", "rare-weighted", "ten-classes", "voices")
