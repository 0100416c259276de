"""`Run.plot` draws any column of the history."""

import numpy as np
import pytest

import fedlab_widgets as fl

QUICK = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=2), net=fl.Logistic(), rounds=4, evaluate__every=2)


@pytest.mark.slow
def test_every_column_with_numbers_is_drawn_in_its_rounds(tmp_path):
    run = fl.run(QUICK.changed(privatise=fl.LocalDP(epsilon=8)), tmp_path / "run", progress=False)
    columns = run.history.select_dtypes("number").dropna(axis=1, how="all").columns
    assert {"loss", "epsilon", "bytes_up", "worst_client"} <= {*columns}
    for column in columns:
        expected = run.history.dropna(subset=column)
        data = run.plot(column).data
        assert (data["round"].tolist(), data[column].tolist()) == (
            expected["round"].tolist(),
            expected[column].tolist(),
        )
    line = run.plot().figure.data[0]
    assert list(line.x) == [2, 4] and list(line.y) == pytest.approx(100 * run.history.accuracy.dropna())
    sent = (run.history.bytes_up + run.history.bytes_down).cumsum() / 1e6
    assert run.plot("loss", x="MB").data["MB"].tolist() == sent[[1, 3]].tolist()
    both = run.plot(["loss", "bytes_up"])
    assert [len(line.x) for line in both.figure.data] == [2, 4] and len(both.data) == 4
    for arguments in (["lost"], ["unique"], [["loss", 3]], ["loss", "epochs"]):
        with pytest.raises(fl.BadInput):
            run.plot(*arguments)


def test_each_unit_has_its_own_axis(tmp_path):
    run = fl.run(QUICK, tmp_path / "run", progress=False)
    lines = run.plot(["accuracy", "loss", "worst_client", "train_loss", "bytes_up"]).figure.data
    assert [line.yaxis for line in lines] == ["y", "y", "y2", "y2", "y3"]
    assert list(lines[0].y) == pytest.approx(100 * run.history.accuracy.dropna())


@pytest.mark.parametrize("method, has_caveat", [(fl.FedAvg(), False), (fl.Ditto(), True)])
def test_epsilon_has_the_terms_of_its_own_figure(tmp_path, method, has_caveat):
    run = fl.run(QUICK.changed(method=method, privatise=fl.CentralDP()), tmp_path / "run", progress=False)
    plot, figure = run.plot("epsilon"), run.figure("epsilon")
    (ours,), (theirs,) = plot.figure._charts, figure.figure._charts
    assert (ours.y.title, ours.note) == (theirs.y.title, theirs.note)
    assert bool(ours.note) == has_caveat == ("epsilon" not in plot.data)


def test_the_reported_epsilon_is_that_of_the_history(tmp_path):
    for i, changes in enumerate([{"local": fl.SGD().private(8)}, {"privatise": fl.LocalDP(epsilon=8)}]):
        run = fl.run(QUICK.changed(**changes), tmp_path / str(i), progress=False)
        assert run.reported["epsilon"] == run.history.epsilon.iloc[-1] == pytest.approx(8, abs=0.1)
    assert fl.run(QUICK, tmp_path / "plain", progress=False).reported["epsilon"] is None


@pytest.mark.slow
def test_several_seeds_give_their_mean_and_standard_deviation(tmp_path):
    run = fl.run(QUICK, tmp_path / "run", seeds=3, workers=1, progress=False)
    losses = [each.history.loss.iloc[-1] for each in (run, *run.replicates)]
    last = run.plot("loss").data.iloc[-1]
    assert (last["loss"], last["loss std"]) == pytest.approx((np.mean(losses), np.std(losses, ddof=1)))


def test_saving_a_figure_replaces_only_itself_and_its_data(tmp_path, refused):
    run = fl.run(QUICK, tmp_path / "run", progress=False)
    mine = [tmp_path / name for name in ("a.csv", "a_data.csv", "a.pdf", "a.html.part", "b.html.csv")]
    for file in mine:
        file.write_text("mine")
    for metric in ("accuracy", "loss"):
        run.plot(metric).savefig(tmp_path / "a.html")
        assert (tmp_path / "a.html.csv").read_text("utf-8-sig").startswith(f'"round","{metric}"')
    refused(lambda: run.plot("loss").save(tmp_path / "b.html"), "b.html.csv")
    (tmp_path / "a.html").unlink()
    run.plot("loss").save(tmp_path / "a.html")  # the same data again
    assert {file.read_text() for file in mine} == {"mine"} and len([*tmp_path.iterdir()]) == len(mine) + 3
