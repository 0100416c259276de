"""The privacy trade-off: which runs it makes, what it reads from them, and when it names a group."""

import math
from dataclasses import replace

import numpy as np
import pytest
from scipy import stats

import fedlab_widgets as fl
from fedlab_widgets.studies.group_costs import Change, payers
from fedlab_widgets.studies.privacy_tradeoff import PrivacyTradeoff
from fedlab_widgets.studies.tradeoff_design import CLIPPING, NO_PRIVACY, WITH, WITHOUT, Design

pytestmark = pytest.mark.slow
SEEDED = fl.PrivateSGD(epsilon=1, secret_noise=False)


def small(groups=("<a>", "b"), **changes):
    rng = np.random.default_rng(0)
    x = rng.normal(size=(1200, 3)).astype("float32")
    task = fl.from_arrays(x, (x[:, 0] + rng.normal(size=1200) > 0.3).astype(int),
                          group=rng.choice(groups, 1200) if groups else None)
    return fl.Experiment(task=task, net=fl.Logistic(), partition=fl.IID(clients=2), rounds=1).changed(**changes)


@pytest.fixture(scope="module")
def found(tmp_path_factory):
    return fl.privacy_tradeoff(small(local=SEEDED), [1], seeds=2, out=tmp_path_factory.mktemp("tradeoff"), workers=1)


@pytest.mark.filterwarnings("ignore::UserWarning")
def test_the_numbers_are_those_of_separate_runs(found, tmp_path):
    runs = [[fl.run(small(seed=seed, local=local, fairness=fl.FairThresholds()), out=tmp_path / f"{local.name}{seed}")
             for seed in (0, 1)] for local in (fl.SGD(), SEEDED)]
    row = found.table().set_index(["mitigation", "privacy"]).loc[WITH, "epsilon=1"]
    final = np.mean([run.history[["accuracy", "parity_gap"]].iloc[-1] for run in runs[1]], 0)
    assert [row.accuracy, row.gap, row.n] == pytest.approx([*final, 2])
    positives = np.array([[run.counts().sum(0)[:, 1] for run in seeds] for seeds in runs])
    before, after = positives[..., 1] / positives.sum(-1)
    changes = found.groups().query(f"mitigation == '{WITH}' and metric == 'recall'").change
    assert changes.any() and [*changes] == pytest.approx((after - before).mean(0))


def test_the_figure_draws_the_tables_and_names_stay_text(found):
    traces, table = found.figure().figure.data, found.table().query(f"mitigation == '{WITH}'")
    path = next(trace for trace in traces if trace.name == WITH)
    assert [*path.x, *path.y] == pytest.approx([*100 * table.gap, *100 * table.accuracy])
    changes = found.groups().query("group == 'b' and metric == 'recall'").change
    assert [trace.y[0] for trace in traces if trace.name == "b"] == pytest.approx([*100 * changes])
    assert "&lt;a&gt;" in (html := found._repr_html_()) and "<a>" not in html
    for wrong in (lambda: found.figure("loss"), lambda: found.summary(epsilon=2)):
        with pytest.raises(fl.BadInput):
            wrong()


@pytest.mark.filterwarnings("ignore::UserWarning")
def test_the_summary_states_the_automatic_values_that_privacy_changed(tmp_path):
    rate = small(local=fl.PrivateSGD(epsilon=0.1)).local.lr
    assert f"0.1 → {rate}" in fl.privacy_tradeoff(small(), [0.1], seeds=1, out=tmp_path, workers=1).summary()


@pytest.mark.filterwarnings("ignore:.*the privacy noise hides the counts")
def test_a_wider_call_reuses_the_runs(found):
    written = {file: file.stat().st_mtime_ns for file in found.sweep.path.rglob("events*")}
    wider = fl.privacy_tradeoff(small(local=SEEDED), [1, math.inf], seeds=1, out=found.sweep.path, workers=1)
    assert len(written) == 8 and written == {file: file.stat().st_mtime_ns for file in written}
    assert [*wider.table().privacy] == [NO_PRIVACY, CLIPPING, "epsilon=1"] * 2
    assert wider.groups().low.isna().all() and "nan" not in wider._repr_html_().replace("dominant", "")


def test_failed_runs_are_left_out_and_reported(found):
    data = found.sweep.data.copy()
    data.loc[data.local == NO_PRIVACY, ["status", "reason"]] = "failed", "diverged"
    rest = PrivacyTradeoff(found.design, replace(found.sweep, data=data))
    assert [*rest.table().n] == [0, 2, 0, 2] and rest.groups().empty and "diverged" in rest._repr_html_()


@pytest.mark.filterwarnings("ignore:with local.lr = 0.5, the run adds noise")
def test_a_useless_model_and_a_gap_that_shrinks_with_privacy_each_get_a_caveat(tmp_path):
    def paragraphs(study, private_gap=0.1):
        data = study.sweep.data.assign(parity_gap=0.1)
        data.loc[data.local != NO_PRIVACY, "parity_gap"] = private_gap
        return len(PrivacyTradeoff(study.design, replace(study.sweep, data=data)).summary().splitlines())

    useful, useless = (fl.privacy_tradeoff(small(rounds=3, **{"local.lr": lr}), [8], seeds=1, out=tmp_path / str(lr),
                                           workers=1) for lr in (0.5, 1e-6))
    assert useful.data.accuracy.min() > useful.baseline + 0.05 > useless.data.accuracy.max()
    assert [paragraphs(useful), paragraphs(useless), paragraphs(useful, private_gap=0.0)] == [2, 3, 3]


def test_runs_differ_in_privacy_alone():
    shared = {"lr": 0.3, "steps": 7, "batch": 50, "schedule": "cosine", "correct": (fl.Proximal(mu=0.2),)}
    for local, own in ((fl.SGD(**shared), {}), (fl.PrivateSGD(**shared, clip=2, noise_multiplier=5), {"clip": 2}),
                       (fl.PrivateSGD(**shared, budget_rounds=1), {})):
        assert [*Design.of(small(local=local)).axes["local"].values()] == [
            fl.SGD(**shared), fl.PrivateSGD(**shared, **own, noise_multiplier=0),
            *(fl.PrivateSGD(**shared, **own, epsilon=epsilon) for epsilon in (3, 1, 0.3))]
    mean = fl.Mean(weights="uniform", denominator="expected")
    design = Design.of(small(privatise=fl.CentralDP(clip=0.2), aggregate=mean), [2])
    assert [*design.axes["privatise"].values()] == [None, fl.CentralDP(clip=0.2, epsilon=2)]
    assert design.experiment.aggregate == mean


def test_the_mitigation_and_the_gap_follow_each_other():
    opportunity = fl.FairThresholds(gap="opportunity")
    assert Design.of(small(fairness=opportunity)).criterion == "opportunity"
    assert Design.of(small(), gap="opportunity").axes["fairness"] == {WITHOUT: (), WITH: (opportunity,)}
    assert Design.of(small(groups=("a", "b", "c"))).mitigations == (fl.FairThresholds(),)
    assert Design.of(small(**{"evaluate.patience": 1})).mitigations == (fl.Reweigh(),)
    assert Design.of(small(privatise=fl.LocalDP())).mitigations == (fl.ParityPenalty(),)


def test_a_tiny_group_is_in_the_table_but_not_in_the_figure(tmp_path):
    found = fl.privacy_tradeoff(small(groups=["a", "b"] * 10 + ["tiny"]), [math.inf], seeds=1, out=tmp_path, workers=1)
    assert {*found.groups().group} - {trace.name for trace in found.figure().figure.data} == {"tiny"}


def test_a_mitigation_between_clients_needs_no_groups(tmp_path):
    found = fl.privacy_tradeoff(small(groups=(), fairness=fl.AFL()), [math.inf], seeds=1, out=tmp_path, workers=1)
    runs = found.sweep.data
    assert [*found.table().gap] == pytest.approx([*runs.mean_client - runs.worst_client])
    assert found.groups().change[0] == pytest.approx(runs.worst_client[1] - runs.worst_client[0])


@pytest.mark.parametrize(("changes", "arguments", "named"), [
    ({"groups": ()}, {}, "no groups"), ({"evaluate.validation": 0}, {}, "evaluate.validation"),
    *(({}, {"epsilons": bad}, "epsilons") for bad in ([], 3, "13", [0], [math.nan], [None], [True], [1e9])),
    ({}, {"gap": "wide"}, "gap"), ({}, {"seeds": 0}, "seeds"),
    ({"fairness": fl.FairThresholds(epsilon=1)}, {}, "fairness.0"),
    ({"partition": fl.Reuse(of=fl.IID(clients=2), clients=4)}, {}, "Reuse"),
    ({"fairness": fl.FairThresholds(), "personalise": fl.FineTune()}, {}, WITH)])
def test_bad_input_is_refused_before_any_training(tmp_path, changes, arguments, named):
    e = small(**changes)
    with pytest.raises(fl.BadInput, match=named):
        fl.privacy_tradeoff(e, out=tmp_path / "out", **arguments)
    assert not (tmp_path / "out").exists()


def named(*groups, samples=10**6):
    return [payer.group for payer in payers({("recall", name): Change(dict(enumerate(values)), samples)
                                             for name, values in zip("abcd", groups, strict=False)})]


def test_a_group_is_named_only_beyond_noise():
    loss, none = [-0.20, -0.21, -0.19], [0.0, 0.0, 0.0]
    interval = stats.ttest_1samp(loss, 0).confidence_interval()
    assert Change(dict(enumerate(loss)), 10**6).margin == pytest.approx((interval.high - interval.low) / 2)
    assert named(none, loss) == ["b"] and named([-0.1] * 3, none, loss) == ["c"]
    assert not named(loss, loss[::-1]) and not named([-0.4, -0.2, 0.0], none) and not named(loss[:1], none[:1])
    assert not named([0.1] * 3, [0.3] * 3)                  # nobody loses
    assert not named([-0.02] * 3, none, samples=50)         # the same one sample in every seed
    assert not named([-0.9] * 3, none, samples=10)
    assert Change(dict(enumerate(none)), 25).margin > 0.05


@pytest.mark.release
def test_equal_losses_rarely_name_a_group():
    draws = np.random.default_rng(0).normal(-0.2, 0.02, size=(400, 4, 3))
    assert np.mean([bool(named(*groups)) for groups in draws]) < 0.07
