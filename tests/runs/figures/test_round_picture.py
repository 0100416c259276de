"""The round picture and the path of the model, against the updates that a callback sees."""

import math
import zipfile
from dataclasses import replace
from itertools import pairwise
from pathlib import Path

import numpy as np
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.events import RoundEnded
from fedlab_widgets.drawing.chart import Band, Label, Line, Segments, Vectors
from fedlab_widgets.drawing.svg import svg
from fedlab_widgets.engine.recording import update_recorder
from fedlab_widgets.engine.recording.effective_weights import effective_weights
from fedlab_widgets.runs.figures.model_path import ModelPath
from fedlab_widgets.runs.figures.round_picture import RoundPictures, notes
from tests.widgets.lab.driving import board_of

pytestmark = pytest.mark.slow

BASE = fl.Experiment(task=fl.Digits(), net=fl.MLP(hidden=(8,)), partition=fl.Dirichlet(alpha=1.0), rounds=2)
FLIP = fl.SignFlip(malicious=(2, 7))
PRIVATE = fl.Mean(weights="uniform", denominator="expected")


def pictures(e):
    return RoundPictures(list(fl.stream(e)))


def first(e):
    return pictures(e.changed(rounds=1)).rounds[1]


def observed(e, tmp_path):
    """The run, and the updates [C, D] of each round."""
    seen = []

    def keep(result):
        seen.append(torch.cat([values.flatten(1) for values in result.updates.values()], 1).double())

    run = fl.run(e, tmp_path / "run", progress=False, on_round=keep)
    return run, seen


def test_norms_cosines_and_weights_are_those_of_the_whole_updates(tmp_path):
    run, seen = observed(BASE.changed(attack=FLIP), tmp_path)
    table, sizes = run.figure("round", round=2).data, torch.tensor(run.clients.train.tolist()).double()
    honest = [i for i in range(10) if i not in (2, 7)]
    mean = sizes[honest] @ seen[1][honest] / sizes[honest].sum()
    vectors = torch.cat([seen[1], mean[None], (sizes @ seen[1] / sizes.sum())[None]])
    assert table.kind.tolist() == [*("honest" if i in honest else "malicious" for i in range(10)), "honest mean",
                                   "aggregate"]
    assert table.norm.tolist() == pytest.approx(vectors.norm(dim=1).tolist(), rel=1e-3)
    assert table.cosine.tolist() == pytest.approx(torch.cosine_similarity(vectors, mean[None]).tolist(), abs=1e-3)
    assert table.weight[:10].tolist() == pytest.approx((sizes / sizes.sum()).tolist(), rel=1e-3)
    points = table[["x", "y"]].to_numpy()
    assert table.weight[:10].to_numpy() @ points[:10] == pytest.approx(points[-1], abs=1e-3)   # a linear projection
    shown = (points[:10] ** 2).sum() / float((seen[1] ** 2).sum())
    assert RoundPictures(run.events).rounds[2].variance == pytest.approx(shown, abs=2e-3)
    best = torch.linalg.svdvals(seen[1]).square()
    assert shown <= float(best[:2].sum() / best.sum()) + 1e-3


def shortest(updates, weights):
    return updates[updates.norm(dim=1).argmin()]


def own_median(updates, weights):
    return updates.median(0).values


@pytest.mark.parametrize("rule, kept, attack", [(fl.Krum(), 1, FLIP), (fl.Krum(), 1, "alie"),
                                                (fl.Krum(select=4), 4, "alie"), (shortest, 1, "inner_product")])
def test_a_selection_leaves_the_others_hollow(rule, kept, attack, tmp_path):
    run, seen = observed(BASE.changed(aggregate=rule, attack=attack, rounds=1), tmp_path)
    found = RoundPictures(run.events).rounds[1]
    weights = torch.tensor(found.weights).double()
    assert float((weights @ seen[0]).norm()) == pytest.approx(run.history.update_norm[0], rel=2e-3)
    assert float(weights.sum()) == pytest.approx(1, abs=2e-3)
    assert kept <= int((weights > 0).sum()) <= kept + 1   # two attackers with the same update share a weight
    assert found.reduced == [i for i in range(10) if not weights[i]]


@pytest.mark.parametrize("rule", [fl.Median(), fl.TrimmedMean(), own_median])
def test_a_rule_by_coordinate_gives_outliers_no_weight(rule):
    found = first(BASE.changed(aggregate=rule, partition=fl.IID(), attack=fl.SignFlip(malicious=(2, 7), scale=20)))
    assert sum(found.weights) == pytest.approx(1, abs=2e-3) and {2, 7} <= set(found.reduced)
    assert max(found.weights[2], found.weights[7]) < 0.02


def test_a_long_attack_is_shortened_and_named_and_leaves_room_for_the_honest_updates():
    chart = pictures(BASE.changed(attack=fl.SignFlip(malicious=(3,), scale=50), aggregate=fl.Krum(), rounds=1)).chart(1)
    disc, = (mark for mark in chart.marks if isinstance(mark, Band))
    attack, = (end for mark in chart.marks if isinstance(mark, Vectors) and mark.name == "malicious"
               for end in mark.ends)
    centre, radius = (np.mean(disc.x), np.mean(disc.low + disc.high)), np.ptp(disc.x) / 2
    assert math.dist(attack, centre) > radius > 0.15 * np.ptp(chart.y.limits)
    assert "3 (malicious)" in [mark.text for mark in chart.marks if isinstance(mark, Label)]
    strokes, _scale_bar = (mark for mark in chart.marks if isinstance(mark, Segments))
    assert len(strokes.pairs) == 2 and "shortened" in chart.note
    assert "shortened" not in pictures(BASE.changed(rounds=1)).chart(1).note


def test_a_method_that_sets_the_model_itself_is_the_aggregator():
    class TakesTheLast(fl.Method):
        def after(self, server, replies):
            server.model.load_state_dict(replies[-1].model.state_dict())

    class OnlyLogs(fl.Method):
        def after(self, server, replies):
            server.log(replies=len(replies))

    found = first(BASE.changed(local=TakesTheLast()))
    assert found.weights == pytest.approx([0] * 9 + [1], abs=1e-3) and found.reduced == [*range(9)]
    assert found.aggregate == pytest.approx(found.updates[9], abs=1e-3)
    assert first(BASE.changed(local=OnlyLogs(), server=fl.ServerSGD(lr=0.5))).weights == first(BASE).weights


def test_weights_are_not_invented():
    found = first(BASE.changed(aggregate=lambda updates, weights: updates.mean(0).tanh() ** 3))
    assert found.weights is None and not found.reduced and len([*notes(found)]) == 2
    updates = np.random.default_rng(0).normal(size=(5, 60))
    dependent = np.vstack([updates, -updates.sum(0)])
    assert effective_weights(dependent, dependent[:5].T @ [1, 2, 3, 4, 5]) is None
    assert effective_weights(updates[:, :4], updates[:, :4].mean(0) + 0.01) is None   # more clients than coordinates


@pytest.mark.parametrize("mechanism, clip", [(fl.CentralDP(clip=0.05, noise_multiplier=1.0), 0.05),
                                             (fl.AdaptiveClip(start=0.04, noise_multiplier=1.0), 0.04)])
def test_clipped_arrows_end_on_the_circle_and_the_noise_has_its_true_length(mechanism, clip):
    drawn = pictures(BASE.changed(privatise=mechanism, aggregate=PRIVATE, partition=fl.IID(clients=100)))
    found, marks = drawn.rounds[1], drawn.chart(1).marks
    assert found.clip == pytest.approx(clip) and min(found.unclipped) < max(found.unclipped) > clip
    assert [update[2] for update in found.updates] == pytest.approx([min(n, clip) for n in found.unclipped], rel=1e-3)
    circle, = (mark for mark in marks if isinstance(mark, Line))
    clients = next(mark for mark in marks if isinstance(mark, Vectors) and len(mark.ends) > 1)
    assert np.hypot(circle.x, circle.y) == pytest.approx(clip)
    assert np.hypot(*np.transpose(clients.ends)).max() == pytest.approx(clip, rel=1e-3)
    disc, = (mark for mark in marks if isinstance(mark, Band))
    assert max(disc.x) - min(disc.x) == pytest.approx(2 * found.noise[2])
    assert found.noise[2] == pytest.approx(clip * math.sqrt(found.coordinates[1]) / 100, rel=0.12)


def test_secure_aggregation_shows_the_same_updates_and_says_whose_view_it_is(tmp_path):
    plain, e = first(BASE.changed(attack=FLIP)), BASE.changed(attack=FLIP, encode="secure_aggregation", rounds=1)
    run = fl.run(e, tmp_path / "run", progress=False, executor=fl.Stacked(chunk=3))
    masked = RoundPictures(run.events).rounds[1]
    assert np.array(masked.updates)[:, 2:] == pytest.approx(np.array(plain.updates)[:, 2:], abs=1e-3)
    assert masked.weights == plain.weights and masked.masked and len([*notes(masked)]) == len([*notes(plain)]) + 1
    assert run.privacy_report()["round picture"].covered == "no"


@pytest.mark.parametrize("changes", [{}, {"attack": FLIP, "aggregate": fl.Median()}])
def test_arrows_neither_flip_nor_spin(changes):
    drawn = pictures(fl.Experiment(net=fl.Logistic(), rounds=12, **{"local": fl.SGD(steps=5, batch=500)} | changes))
    directions = [np.array([[row["x"], row["y"]] for row in drawn.table(r)[:10]]) for r in drawn.rounds]
    for before, after in pairwise(points / np.hypot(*points.T)[:, None] for points in directions):
        assert (before * after).sum(1).mean() > 0.75


def test_the_path_is_a_sketch_of_the_models(tmp_path):
    """A model with fewer weights than the sketch has numbers loses nothing."""
    e = fl.Experiment(task=fl.Points(), net=fl.Logistic(), partition=fl.ByFeature(clients=4), rounds=5)
    run, seen = observed(e, tmp_path)
    sizes = torch.tensor(run.clients.train.tolist()).double()
    travelled = sum(sizes @ updates / sizes.sum() for updates in seen)
    table = run.figure("path").data
    last = table[table.client.isna()].iloc[-1]
    assert (last.x, last.y) == pytest.approx((float(travelled.norm()), 0), abs=2e-3)
    assert table.groupby("round").size().tolist() == [5] * 5 and run.figure("path", round=2).data["round"].max() == 2
    rounds, path = RoundPictures(run.events).rounds, None
    heights = []
    for end in rounds:
        path = ModelPath({r: rounds[r] for r in range(1, end + 1)}, path)
        heights.append(path.points[1][2:, 1])
    assert all(before @ after > 0 for before, after in pairwise(heights))   # it is not mirrored as the run goes on


def test_the_record_is_bounded_for_many_clients_and_large_models(monkeypatch):
    e = BASE.changed(partition=fl.IID(clients=200), attack=fl.SignFlip(malicious=(199,)), net=fl.MLP(hidden=(400,)),
                     rounds=1)
    ended, = (event for event in fl.stream(e) if isinstance(event, RoundEnded))
    sampled = RoundPictures([ended]).rounds[1]
    assert len(ended.to_json()) < 9000 and sampled.malicious == [199] and len([*notes(sampled)]) == 3
    assert (len(sampled.ids), sampled.participants, sampled.coordinates[1]) == (64, 200, 30_010)
    monkeypatch.setattr(update_recorder, "CLIENTS", 200)
    monkeypatch.setattr(update_recorder, "EXACT", 40_000)
    whole = first(e)
    exact = np.array(whole.updates)[sampled.ids]
    assert np.array(sampled.updates)[:, 2].tolist() == exact[:, 2].tolist()
    assert np.array(sampled.updates)[:, 3] == pytest.approx(exact[:, 3], abs=0.04)
    assert sampled.mean[2] == pytest.approx(whole.mean[2], rel=0.05)


class Bag(torch.nn.Module):
    def __init__(self, frozen=False):
        super().__init__()
        self.words, self.scores = torch.nn.Embedding(2**14, 4).requires_grad_(not frozen), torch.nn.Embedding(2**14, 2)

    def forward(self, tokens):
        return (self.scores(tokens.long()) + self.words(tokens.long())[..., :2]).sum(1)


def bag(**changes):
    draw = np.random.default_rng(0)
    words, picks = draw.choice(2**14, 60, replace=False), draw.integers(0, 60, (90, 3))
    return fl.Experiment(**{"task": fl.from_arrays(words[picks], picks[:, 0] % 2), "partition": fl.IID(clients=6),
                            "net": Bag, "rounds": 1} | changes)


WIDE = BASE.changed(net=fl.MLP(hidden=(400,)), rounds=1)
SPARSE = {"embedding": bag, "frozen layer": lambda: bag(net=Bag(frozen=True)),
          "Krum": lambda: bag(aggregate=fl.Krum(f=1)), "top-k": lambda: WIDE.changed(encode=fl.TopK(fraction=0.001)),
          "local layer": lambda: bag(distribute=fl.LocalLayers(layers=("words.*",)))}


@pytest.mark.parametrize("make", SPARSE.values(), ids=SPARSE)
@pytest.mark.filterwarnings("ignore:.*unscaled features train poorly")   # they are indices
def test_sparse_updates_have_their_cosines_and_weights(make, tmp_path):
    run, (updates,) = observed(make(), tmp_path)
    found, sizes = RoundPictures(run.events).rounds[1], torch.tensor(run.clients.train.tolist()).double()
    mean = sizes @ updates / sizes.sum()
    assert [u[3] for u in found.updates] == pytest.approx(torch.cosine_similarity(updates, mean[None]), abs=0.04)
    assert found.mean[2] == pytest.approx(float(mean.norm()), rel=0.04)
    assert float((torch.tensor(found.weights).double() @ updates).norm()) == pytest.approx(found.aggregate[2], rel=0.04)
    assert sum(found.weights) == pytest.approx(1, abs=2e-3)


@pytest.mark.filterwarnings("ignore:.*unscaled features train poorly")   # they are indices
def test_secure_sums_and_medians_of_a_large_model():
    plain, masked = first(bag()), first(bag(encode="secure_aggregation"))
    assert np.array(masked.updates)[:, 2:] == pytest.approx(np.array(plain.updates)[:, 2:], abs=1e-3)
    found = first(WIDE.changed(aggregate=fl.Median(), partition=fl.IID(),
                               attack=fl.SignFlip(malicious=(2, 7), scale=20)))
    assert sum(found.weights) == pytest.approx(1, abs=2e-3) and max(found.weights[2], found.weights[7]) < 0.02


@pytest.mark.parametrize("width", [8193, 2 * 8191, 64 * 8191 + 5, 1_200_000])
def test_the_sketch_keeps_the_products_of_regular_vectors(width):
    at = torch.arange(width)
    vectors = torch.stack([at >= 0, at % 1024 == 0, at % 2 == 0, at >= width - 99, at < width // 2]).float()
    vectors /= vectors.norm(dim=1, keepdim=True)
    sketch = update_recorder._read(vectors)[:, :update_recorder.BUCKETS]
    torch.testing.assert_close(sketch @ sketch.T, vectors @ vectors.T, atol=0.06, rtol=0)


def test_rounds_that_an_earlier_version_sampled_are_drawn_but_stay_out_of_a_later_path():
    drawn = pictures(BASE)
    drawn.rounds[1] = replace(drawn.rounds[1], coordinates=[500, drawn.rounds[1].coordinates[1]])
    assert "500" in drawn.chart(1).note and [*ModelPath({1: drawn.rounds[1]}).points] == [1]
    path = ModelPath(drawn.rounds)
    assert [*path.points] == [2] and path.chart(1).marks


@pytest.mark.parametrize("value, precision", [(math.nan, "float32"), (math.inf, "float64"), (1e30, "float32"),
                                              (1e30, "float64"), (1e6, "float32"), (0.0, "float32")])
def test_wild_updates_are_drawn_or_named(value, precision):
    class Wild(fl.SignFlip):
        def lie(self, rows, liars, keys, space):
            return torch.where(liars[:, None], value, rows)

    def rule(updates, weights):
        return updates[0]

    drawn = pictures(BASE.changed(attack=fl.part(Wild)(malicious=(3,)), aggregate=rule, precision=precision, rounds=1))
    chart = drawn.chart(1)
    assert "nan" not in svg(chart, "round") and "inf" not in svg(chart, "round")
    honest = max(update[2] for i, update in enumerate(drawn.rounds[1].updates) if i != 3)
    assert chart.x.limits[1] < 12 * honest   # the honest arrows stay visible


def test_recording_changes_no_result_and_can_be_switched_off(tmp_path):
    on, off = (fl.run(BASE.changed(**{"evaluate.record_updates": wanted}), tmp_path / str(wanted), progress=False)
               for wanted in (True, False))
    assert torch.equal(*(torch.nn.utils.parameters_to_vector(run.model().parameters()) for run in (on, off)))
    assert list(on.history) == list(off.history)
    assert not RoundPictures(off.events).rounds
    assert "round picture" not in [entry.kind for entry in off.privacy_report().disclosures]
    with pytest.raises(fl.BadInput, match="record_updates"):
        off.figure("round")
    for round in (0, 3, -1, 1.0, True, "1"):
        with pytest.raises(fl.BadInput, match="round = .*1 to 2"):
            on.figure("round", round=round)
    with pytest.raises(fl.BadInput, match="round = 1"):
        on.figure("convergence", round=1)


def test_a_run_of_an_earlier_release_says_why_it_has_none(tmp_path):
    zipfile.ZipFile(Path(__file__).parents[1] / "written_by_0_1" / "fedavg.zip").extractall(tmp_path)
    run = fl.open_run(next(tmp_path.rglob("events.jsonl")).parent)
    with pytest.raises(fl.BadInput, match="earlier version") as refusal:
        run.figure("round")
    board = board_of(run.experiment, run.events)
    _, (details, _), (stage, _) = board.recording()
    assert len(stage["scenes"]) == len(run.rows)
    assert details["missing"] and details["missing"] in str(refusal.value) and details["path"] is None
