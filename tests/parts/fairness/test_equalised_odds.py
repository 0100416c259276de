"""Randomised thresholds equalise both error rates wherever a run predicts, and the table of choices foretells them."""

import numpy as np
import pytest
import torch
from fairlearn.metrics import demographic_parity_difference, equalized_odds_difference

import fedlab_widgets as fl
from fedlab_widgets.core.events import Warned
from fedlab_widgets.engine.build_world import cpu_world
from fedlab_widgets.parts.fairness.base import PARTIAL
from fedlab_widgets.parts.fairness.equalised_odds import UNCHANGED, equalised
from fedlab_widgets.parts.fairness.statistic import Sums
from fedlab_widgets.parts.fairness.threshold_objective import Objective

from ...panel.mitigations import pooled_thresholds

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
ODDS = fl.FairThresholds(gap="odds")


def drawn(count, seed):
    """The feature separates the labels of one group far better than another's, so single thresholds cannot do."""
    random = np.random.default_rng(seed)
    group = random.integers(0, 3, count)
    y = (random.random(count) < 0.3 + 0.1 * group).astype(int)
    return (random.normal(size=count) + y * (1.5 + group)).astype("float32")[:, None], y, group


TEST = drawn(20_000, 1)


def experiment(count=20_000, **options):
    task = fl.from_arrays(*drawn(count, 0), test=TEST, **options)
    e = fl.Experiment(task=task, net=fl.Logistic(), partition=fl.IID(clients=2), local=fl.SGD(steps=100), rounds=1)
    return e.changed(**{"evaluate.readings": ["accuracy", "gaps"]})  # decomposing three groups takes seconds


def correct(confusion):
    return confusion.diagonal(dim1=-2, dim2=-1).sum(-1)


def rates(counts, chord):
    strict, lenient, probability = chord.tolist()
    above = [counts[:, round(160 * cut) :].sum(1) / counts.sum(1) for cut in (strict, lenient)]
    return torch.lerp(*above, probability)


def test_a_group_without_positives_gets_the_common_false_positive_rate():
    scores = torch.linspace(-4, 4, 160, dtype=torch.float64)
    counts = 100 * (-((scores - torch.tensor([[-1, 0.5], [-2, 1], [0, 0]])[..., None]) ** 2) / 2).exp()
    counts[2, 1] = 0
    first, second, third = map(rates, counts, equalised(counts, correct, 1.0))
    torch.testing.assert_close(first, second, atol=0.003, rtol=0)
    assert first[1] - first[0] > 0.4 and abs(third[0] - first[0]) < 0.003
    for tables, strength in ((counts, 0.0), (counts[:1], 1.0), (counts[[2, 2]], 1.0)):
        assert equalised(tables, correct, strength).tolist() == [[*UNCHANGED]] * len(tables)


@pytest.mark.slow
@pytest.mark.parametrize("private, favourable", [(True, "0"), pytest.param(False, "1", marks=pytest.mark.release)])
def test_it_equals_fairlearn_in_the_history_the_predictions_and_the_export(private, favourable, tmp_path):
    e, (x, y, group) = experiment(favourable=favourable), TEST
    run = fl.run(e.changed(fairness=ODDS, local=e.local.private(8) if private else e.local), tmp_path / "run")
    test = run.predict(on="test")
    assert equalized_odds_difference(y, run.predict(x, thresholds=False), sensitive_features=group) > 0.2
    assert equalized_odds_difference(y, test.predictions, sensitive_features=group) < 0.04
    assert (test.predictions == y).mean() == pytest.approx((pooled_thresholds(run, test, "odds") == y).mean(), abs=0.01)
    assert (test.predictions == y).mean() == pytest.approx(run.rows[-1]["accuracy"], abs=5e-4)
    exported = torch.export.load(run.save_model(tmp_path / "model") / "model.pt2").module()
    for predicted in (run.predict(x, group=group), exported(torch.tensor(x), torch.tensor(group)).argmax(1).numpy()):
        assert (predicted != test.predictions).mean() < 5e-4


@pytest.mark.slow
def test_labels_that_the_noise_hides_leave_the_model_as_it_is(tmp_path):
    e = experiment(600).changed(fairness=ODDS, local=fl.PrivateSGD(steps=20, epsilon=3, secret_noise=False))
    run = fl.run(e, tmp_path / "run")
    assert (run.predict().predictions == run.predict(thresholds=False).predictions).all()


@pytest.mark.slow
@pytest.mark.parametrize(
    "gap, measure", [("parity", demographic_parity_difference), ("odds", equalized_odds_difference)]
)
def test_each_choice_is_what_a_new_run_gives(gap, measure, tmp_path):
    def gap_of(frame):
        return measure(frame.target, frame.prediction, sensitive_features=frame.group)

    e = experiment(6000)
    runs = {"none": fl.run(e, tmp_path / "none")}
    for scope in ("global", "local", "both"):
        runs[scope] = fl.run(e.changed(fairness=fl.FairThresholds(gap=gap, scope=scope)), tmp_path / scope)
    table = runs["none"].threshold_choices(gap)
    assert table.equals(runs["both"].threshold_choices(gap))
    for scope, run in runs.items():
        held = run.predict(on="validation").to_frame()
        local = sum(gap_of(client) * len(client) for _, client in held.groupby("client")) / len(held)
        assert table.loc[scope].tolist() == pytest.approx(
            [(held.target == held.prediction).mean(), gap_of(held), local]
        )


@pytest.mark.slow
def test_a_single_group_with_positives_has_no_opportunity_to_equalise(tmp_path):
    x, y, group = drawn(3000, 0)
    task = fl.from_arrays(x, y * (group == 2), group, metrics=["f1"])
    e = experiment(600).changed(task=task, fairness=fl.FairThresholds(gap="opportunity"))
    run = fl.run(e, tmp_path / "run")
    assert (run.predict().predictions == run.predict(thresholds=False).predictions).all()
    assert PARTIAL in [event.mark for event in run.events if isinstance(event, Warned)]


@pytest.mark.slow
def test_the_choices_describe_the_selected_model(tmp_path):
    run = fl.run(experiment(600).changed(rounds=6, **{"evaluate.patience": 2}), tmp_path / "run")
    held = run.predict(on="validation")
    assert run.threshold_choices().accuracy["none"] == (held.predictions == held.targets).mean()


@pytest.mark.slow
def test_noise_on_a_rare_label_does_not_make_predictions_constant():
    part, world = fl.FairThresholds(), cpu_world(experiment(600, metrics=["balanced_accuracy"]))
    counts = torch.zeros(1, 3, 2, 20, dtype=torch.float64)
    counts[:, :, 0, 5:12], counts[:, :, 1, 9:13] = 100, 6
    generator = torch.Generator().manual_seed(0)
    for _ in range(20):
        noisy = counts + 8 * torch.randn(counts.shape, generator=generator)
        answers = part.declare_statistic("sample").estimate(world, Sums(noisy.flatten(1), 8.0, counts.sum()[None]))
        cuts = 20 * part.cuts(answers.view_as(counts), Objective.of(world))
        assert ((cuts > 8) & (cuts < 12)).all()
