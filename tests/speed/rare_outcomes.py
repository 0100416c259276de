"""Samples of Adult with a rare outcome, for timing DP-SGD."""

from functools import cache

import pandas as pd

import fedlab_widgets as fl
from fedlab_widgets.readers.shipped import data_folder

COLUMNS = """age workclass fnlwgt education education-num marital-status occupation relationship race sex capital-gain
    capital-loss hours-per-week native-country income""".split()
TEST_SHARE = 0.5  # so that a rare outcome has some hundred test samples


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


def rare():
    return with_positives(0.05, 16_000, metrics=["f1"])
