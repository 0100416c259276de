"""A sweep's bold cells follow `fl.difference`."""

from dataclasses import replace

import pytest

import fedlab_widgets as fl
from fedlab_widgets.widgets.sweep.sweep_grid import table_html

pytestmark = pytest.mark.slow

BASE = fl.Experiment(task=fl.Digits(), net=fl.Logistic(), partition=fl.IID(clients=2), rounds=2)
GOOD = {("0.3",), ("0.33",)}


def swept(folder, axes, seeds=1, experiment=BASE, **options):
    return fl.sweep(experiment, axes, seeds=seeds, out=folder, workers=1, progress=False, **options)


@pytest.fixture(scope="module")
def rates(tmp_path_factory):
    def read(run):
        return {"own_loss": 1 - run.reported["accuracy"]}

    optimisers = {str(rate): fl.SGD(lr=rate) for rate in (1e-5, 0.3, 0.33)}
    return swept(tmp_path_factory.mktemp("rates"), {"local": optimisers}, seeds=3, read=read)


def only(sweep, query):
    return replace(sweep, data=sweep.data.query(query))


def test_bold_cells_are_those_that_difference_does_not_find_worse(rates):
    for sweep in (rates, only(rates, "seed == 0"), fl.open_sweep(rates.path)):
        assert sweep.summary().winners == GOOD
        assert sweep.to_latex().count("textbf") == table_html(sweep.summary()).count('"best"') == 2
        for metric, best in (("accuracy", max), ("worst_client", max), ("loss", min)):
            table = sweep.summary(metric)
            _, leader = best((cell.mean, names) for names, cell in table.results.items())
            for names in table.results:
                verdict = fl.difference(sweep.runs(*leader), sweep.runs(*names), metric).verdicts[metric]
                assert (names in table.winners) == (verdict != "worse")


def test_variance_does_not_make_a_cell_bold_below_one_that_is_worse(rates):
    scores = {0.33: [0.96, 0.97, 0.96], 0.3: [0.85, 0.86, 0.86], 1e-5: [0.6, 0.97, 0.8]}
    own = [1 - scores[float(rate)][seed] for rate, seed in zip(rates.data.local, rates.data.seed, strict=True)]
    assert replace(rates, data=rates.data.assign(own_loss=own)).summary("own_loss").winners == {("0.33",)}


def test_nothing_is_bold_if_nothing_is_separated(rates):
    table = only(rates, "accuracy > 0.5").summary()
    assert len({cell.mean for cell in table.results.values()}) == 2
    assert table.rankings == rates.summary("upload_mb").rankings == [(set(), "")]


def test_a_metric_of_the_sweep_alone_needs_seeds(rates):
    winners = rates.summary("own_loss").winners
    assert winners and winners <= GOOD
    assert not only(rates, "seed == 0").summary("own_loss").winners
    assert rates.summary("trips").rankings == [(set(), "")]


def test_a_cell_with_a_failed_run_is_not_bold(rates):
    data = rates.data.copy()
    data.loc[data.index[-1], ["status", "accuracy"]] = "failed", float("nan")
    assert replace(rates, data=data).summary().winners == {("0.3",)}


def test_a_table_outlives_its_runs(rates, tmp_path):
    assert "textbf" not in replace(rates, path=tmp_path).to_latex()


@pytest.mark.parametrize("axes", [("method", "rule"), ("rule", "method"), ("method", "rule", "third")])
def test_methods_are_ranked_within_a_setting_wherever_their_axis_is(rates, axes):
    data = rates.data.rename(columns={"local": "method"})
    data = data.assign(rule=data.seed.map({0: "a", 1: "b", 2: "c"}), third="x")
    sweep = replace(rates, data=data, axes={axis: tuple(data[axis].unique()) for axis in axes})
    winners = {(names[axes.index("method")], names[axes.index("rule")]) for names in sweep.summary().winners}
    assert winners == {(method, rule) for (method,) in GOOD for rule in "abc"}


def test_conditions_do_not_compete(tmp_path):
    clients = swept(tmp_path, {"partition.clients": [2, 30]})
    assert fl.difference(clients.runs(2), clients.runs(30)).verdicts["accuracy"] == "worse"
    assert not clients.summary().rankings and "textbf" not in clients.to_latex()


@pytest.mark.filterwarnings("ignore:constant has its own weight decay")
def test_a_constant_model_is_marked_and_does_not_win_by_its_gap(tmp_path):
    methods = {
        "plain": fl.FedAvg(),
        "fair": fl.FedAvg(fairness=fl.FairThresholds()),
        "constant": {"method": fl.FedAvg(), "local.weight_decay": 1.0},
    }
    sweep = swept(tmp_path, {"method": methods}, experiment=fl.Experiment(partition=fl.IID(clients=2), rounds=2))
    table = sweep.summary("parity_gap")
    assert table.results["constant",].mean == 0
    assert table.constant_gaps == {("constant",)} and table.winners == {("fair",)}
    assert sweep.table("parity_gap", formatted=True).Note.astype(bool).tolist() == [False, False, True]


def test_runs_are_found_by_name_or_number(rates):
    for value in ("0.3", 0.3):
        assert [(run.experiment.local.lr, run.experiment.seed) for run in rates.runs(value)] == [
            (0.3, seed) for seed in range(3)
        ]
    for values in ((), (0.5,), (0.3, 0.3), (None,), ([0.3],)):
        with pytest.raises(fl.BadInput, match="local"):
            rates.runs(*values)
    with pytest.raises(fl.BadInput):
        only(rates, "accuracy > 0.5").runs(1e-5)
