"""Intervals on data in which each person has many samples."""

import numpy as np
import pytest

import fedlab_widgets as fl
from fedlab_widgets.runs.comparison.record import Record
from fedlab_widgets.runs.comparison.sampling_error import binomial_error, sampling_error
from fedlab_widgets.runs.report.predictions import last_of_groups
from fedlab_widgets.runs.report.run_metrics import describe
from fedlab_widgets.runs.report.wider_intervals import widened


def test_copies_of_a_person_add_no_certainty(tmp_path):
    ids = np.arange(100).repeat(25)
    x = np.random.default_rng(0).normal(size=(100, 2))[ids]
    task = fl.from_arrays(x, x[:, 0] > 0, group=ids % 2, client=ids // 50, split_by_id=ids)
    run = fl.run(fl.Experiment(task=task, rounds=1), tmp_path / "run", progress=False)
    record, reading = Record.of(run), run.predictions().reading
    as_samples = binomial_error(run.history.accuracy.iloc[-1], record.start.test_rows)
    assert sampling_error(record, describe("accuracy"), 1) == pytest.approx(5 * as_samples)
    gap = widened(reading.gap, record.start, last_of_groups(run.events))
    once = run.predictions().with_counts(run.predictions().counts // 25).reading.gap
    assert (gap.low, gap.high) == pytest.approx((once.low, once.high))
    assert not gap.clear and not any(atom.known for atom in reading.atoms)
