"""Who is like whom: in Python, on the command line, and behind the table of clients."""

import time

import numpy as np
import pytest

import fedlab_widgets as fl
from fedlab_widgets import cli
from fedlab_widgets.widgets.lab.client_table import ClientTable
from fedlab_widgets.widgets.state.settings.partition_preview import Preview

pytestmark = pytest.mark.slow

TURNED = fl.Experiment(task=fl.Digits(), partition=fl.Rotated(turns=2, of=fl.IID(clients=6)), net=fl.Logistic(),
                       local=fl.SGD(lr=0.2), rounds=1)


@pytest.fixture(scope="module")
def explorer():
    return fl.ClientExplorer(TURNED)


def test_neighbours_see_digits_the_same_way_round(explorer):
    near = explorer.neighbours(0)
    assert set(near.index[:2]) == {2, 4} and near.low.iloc[1] > near.high.iloc[2]
    assert explorer.neighbours([1, 3], count=1).index.tolist() == [5]
    assert explorer.suggestion() == "The signatures suggest 2 clusters of 3 clients."


def test_clients_alike_have_no_clusters_unless_asked():
    e = TURNED.changed(partition=fl.IID(clients=6))
    with pytest.raises(fl.BadInput, match="no clear clusters for IFCA; set k"):
        fl.ClientExplorer(e).ifca()
    assert fl.ClientExplorer(e, k=3).ifca().net.k == 3


def test_what_a_signature_gives_away():
    task = fl.from_arrays(np.eye(40), ["ill", "well"] * 20, client=[0, 1] * 20, name="two wards")
    e = fl.Experiment(task=task, partition=fl.Natural())
    said = fl.ClientExplorer(e, hashes=128).gives_away(1)
    assert "512 B" in said
    assert "100% of client 1's training samples have the label “well”; the true value is 100%" in said
    private = fl.ClientExplorer(e, epsilon=1)
    assert "1 bit, each flipped with probability 27%" in private.gives_away() and "2.72 times" in private.gives_away()
    assert private.neighbours(0)[["low", "high"]].to_numpy().tolist() == [[0, 1]]


def test_ifca_begins_with_the_clusters_and_then_goes_by_the_loss(explorer, tmp_path):
    e = explorer.ifca()
    assert (e.net.of, e.local.lr, e.local.clusters) == (fl.Logistic(), 0.2, (0, 1) * 3)
    for rounds, last in ((1, 1), (2, 0)):   # client 5 is put with the wrong ones
        run = fl.run(e.changed(rounds=rounds, **{"local.clusters": (1, 0, 1, 0, 1, 1)}), tmp_path / str(rounds))
        assert any("local.clusters" in note for note in run.notes)
        assert run.tensor("own/rows").argmax(1).tolist() == [1, 0, 1, 0, 1, last]
    with pytest.raises(fl.BadInput, match="local.clusters assigns 6 clients .* there are 4 clients"):
        fl.stream(e.changed(**{"partition.of.clients": 4}))


@pytest.mark.parametrize("flags, said", [
    ("--epsilon 0", "epsilon = 0"), ("--by colour", "by = "), ("--hashes 0", "hashes = 0"), ("--k 17", "k = 17"),
    ("--like 20", "0 to 19"), ("--set partition.of.clients=1", "cannot be compared with others")])
def test_bad_input(flags, said, capsys):
    assert cli._status(["clients", "ifca", *flags.split()]) == 2 and said in capsys.readouterr().err


def test_the_command_writes_a_spec(tmp_path, capsys):
    out = tmp_path / "ifca.json"
    assert [cli._status(["clients", "ifca", "--out", str(out)]) for _ in range(2)] == [0, 2]
    assert "cluster 1: 1, 5, 9, 13, 17" in capsys.readouterr().out
    assert fl.Experiment.from_json(out.read_text("utf-8")).local.clusters == (0, 1, 2, 3) * 5


def test_the_panel_answers_and_follows_the_form(explorer):
    changes = []
    table = ClientTable(changes.append)
    table.show(TURNED, Preview.of(TURNED))
    assert table.explorer.thread is None

    def after(**message):
        table._asked(table, message, [])
        table.explorer.thread.join(60)
        return table.alike

    assert "0 to 5" in after(op="alike", client=6, by="rows")["problem"]
    assert after(op="alike", client=5, by="rows")["drawn"] == [0, 2, 4, 1, 3, 5]
    after(op="ifca")
    fewer = TURNED.changed(**{"partition.of.clients": 4})
    table.show(fewer, Preview.of(fewer), locked=True)
    assert after(op="ifca")["near"][0][0] == 2 and [TURNED.changed(**c) for c in changes] == [explorer.ifca()]
    assert after(op="alike") == {}


@pytest.mark.release
@pytest.mark.filterwarnings("ignore:local.clusters")
@pytest.mark.parametrize("seed", [3, 4, 5])
def test_turned_digits(seed, tmp_path):
    e = fl.recipe("ifca").changed(seed=seed)
    for epsilon in (8, 100, 300, 1000, None):
        found = fl.ClientExplorer(e, epsilon=epsilon)
        right = np.mean([found.neighbours(i, 4).index % 4 == i % 4 for i in range(20)])
        print(f"seed {seed}, epsilon {epsilon}: {right:.0%} of neighbours right, {len(found.signatures.pack(0))} B.",
              found.suggestion())
    print("IFCA by luck, from clusters:", *(f"{fl.run(its, tmp_path / str(i)).history.mean_client.iloc[-1]:.3f}"
                                            for i, its in enumerate((e, found.ifca()))))
    print("100 clients:", fl.ClientExplorer(e.changed(**{"partition.of.clients": 100})).suggestion())
    for by in ("rows", "labels"):
        print(f"5, 20, 200 even clients by {by}:", *(
            fl.ClientExplorer(e.changed(partition=fl.IID(clients=n)), by).clusters.max() + 1 for n in (5, 20, 200)))
    assert right >= 0.95


@pytest.mark.release
def test_five_thousand_clients():
    from fedlab_widgets.widgets.lab.who_is_alike import content

    def ms(work, *args):
        began = time.process_time()
        work(*args)
        return 1000 * (time.process_time() - began)

    e = fl.Experiment(partition=fl.ByGroup(clients=5000), seed=3)
    found = fl.ClientExplorer(e, k=4)
    print(f"signed in {ms(fl.ClientExplorer, e):.0f} ms, clustered in {ms(found.suggestion):.0f} ms, "
          f"neighbours in {np.median([ms(found.neighbours, i) for i in range(50)]):.1f} ms, "
          f"the lab's answer in {np.median([ms(content, found, i) for i in range(50)]):.1f} ms")
    assert found.signatures.values.shape == (5000, 256)
