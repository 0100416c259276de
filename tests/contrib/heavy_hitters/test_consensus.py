"""Consensus pruning (TAPS), and the words of the novels."""

import re
from collections import Counter

import numpy as np
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import plan_of, run
from fedlab_widgets.contrib.heavy_hitters.prefixes import listed
from fedlab_widgets.readers.shipped import read_austen

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
SMALL = fl.recipe("taps").changed(task=fl.Items(users=(900, 2000, 1200), bits=8, common=4, local=5, rare=40, k=3),
                                  rounds=4, **{"local.k": 3, "local.shared": 1, "local.validation": 0.2})


def exact(parties, **changes):
    """One level of four bits without noise, for parties given as {item: users}."""
    item, party = np.array([(item, i) for i, held in enumerate(parties) for item, n in held.items()
                            for _ in range(n)]).T
    task = fl.from_arrays((item[:, None] >> np.arange(3, -1, -1) & 1).astype(float), np.arange(len(item)) % 2,
                          client=party)
    plan = plan_of(SMALL.changed(task=task, rounds=1, **{
        "local.step": 4, "local.shared": 0, "local.epsilon": 50.0, "local.k": 2, "net.width": 4} | changes))
    state, events = run(plan, 1)
    own = state.memory["local"].own
    ids = torch.arange(len(parties))
    return (own["asked"].gather(ids)[:, 0].tolist(), [set(row) - {-1} for row in own["list"].gather(ids).tolist()],
            sum(event.get("bytes_up", 0) for event in events))


def test_only_what_both_parties_find_rare_is_pruned():
    parties = {1: 200, 9: 200}, {1: 500, 2: 500}
    asked, kept, sent = exact(parties)
    # The larger party goes first and hands over 14 prefixes of one byte. The other one's users defend 9.
    assert asked == [3, 16] and kept == [{1, 9}, {1, 2}]
    assert sent == exact(parties, **{"local.validation": 0})[2] + 14


@pytest.mark.slow
def test_pruned_prefixes_are_handed_on_and_k_candidates_always_remain():
    assert exact(({1: 500, 2: 500}, {1: 400, 2: 400}, {1: 300, 2: 300}))[0] == [16, 2, 2]
    assert exact(({1: 500}, {1: 300}))[0] == [16, 16]
    assert exact(({1: 500, 2: 500}, {1: 2, 2: 2}))[0] == [16, 16]   # too few users for a validation group


@pytest.mark.slow
@pytest.mark.parametrize("changes", [{}, {"schedule.dropout": 0.3}, {"local.shared": 0}])
def test_no_user_gives_two_different_reports(changes, monkeypatch):
    questions, ask = {}, fl.LeastVariance.ask

    def recorded(self, values, there, d, epsilon, keys, width):
        for row in zip(keys, values, there, d.tolist(), strict=True):
            for key, value in zip(row[0][row[2]].tolist(), row[1][row[2]].tolist(), strict=True):
                questions.setdefault(key, set()).add((value, row[3], epsilon))   # a key is a user and their randomness
        return ask(self, values, there, d, epsilon, keys, width)

    monkeypatch.setattr(fl.LeastVariance, "ask", recorded)
    plan = plan_of(SMALL.changed(**changes))
    run(plan, 4)
    assert {len(asked) for asked in questions.values()} == {1}
    assert len(questions) == plan.world.shards.train.sum() or "schedule.dropout" in changes


@pytest.mark.slow
def test_chunks_do_not_matter_and_shared_levels_are_not_pruned():
    plan = plan_of(SMALL)
    assert torch.equal(run(plan, 4)[0].model, run(plan, 4, executor=fl.OneByOne())[0].model)
    assert torch.equal(*(run(plan_of(SMALL.changed(**{"local.shared": 4, "local.validation": fraction})), 4)[0].model
                         for fraction in (0, 0.2)))


@pytest.mark.slow
def test_the_hand_over_is_in_the_privacy_report(tmp_path):
    entry = fl.run(SMALL, out=tmp_path / "run", progress=False).privacy_report()["rare prefixes"]
    assert (entry.seen_by, entry.covered) == ("other clients", "yes") and entry.bytes > 0


@pytest.mark.release
def test_without_noise_the_most_frequent_words_of_the_novels_are_found():
    text = " ".join(chapter for chapters in read_austen().values() for chapter in chapters).lower()
    expected = [word for word, _ in Counter(re.findall(r"(?<![a-z])[a-z]{2,3}(?![a-z])", text)).most_common(5)]
    plan = plan_of(fl.recipe("taps").changed(task=fl.Words(min_letters=2, max_letters=3, k=5), rounds=3,
                                             **{"local.step": 5, "local.k": 5, "local.epsilon": 50.0}))
    assert plan.experiment.task.views(plan, run(plan, 2)[0], None) == {}
    state = run(plan, 3)[0]
    assert set(plan.experiment.task.views(plan, state, None)["words"].values[0][1].split(", ")) == set(expected)
    assert listed(plan.world, state.model[None])[1] == 15 and plan.experiment.local.figures(plan, state)["f1"] == 1


def test_an_empty_range_of_word_lengths_is_refused():
    with pytest.raises(fl.BadInput, match="task.min_letters = 5"):
        fl.Words(min_letters=5).load()


@pytest.mark.release
@pytest.mark.parametrize("name, epsilon", [("taps", 4.0), ("taps", 2.0), ("heavy-hitters", 2.0)])
def test_against_baselines_of_equal_width(name, epsilon):
    """The pruning rule was chosen on seeds 0 to 9."""
    e, off = fl.recipe(name).changed(**{"local.epsilon": epsilon}), {"local.validation": 0}
    ways = {"fedpem": off | {"local.shared": 0, "net.width": 10}, "separate": off | {"local.shared": 0},
            "partly shared": off, "pruned": {"local.validation": 0.1}, "one tree": off | {"local.shared": e.rounds}}
    found = {way: [] for way in ways}
    for seed in range(11, 21):
        for way, changes in ways.items():
            plan = plan_of(e.changed(seed=seed, **changes))
            figures = plan.experiment.local.figures(plan, run(plan, e.rounds)[0])
            found[way].append((figures["f1"], figures["candidates"]))
    for way, values in found.items():
        (f1, candidates), spread = np.mean(values, 0), np.std(values, 0, ddof=1)[0]
        print(f"{name}, epsilon {epsilon}, {way}: F1 {f1:.2f} ± {spread:.2f}, {candidates:.0f} last candidates")
    mean = {way: np.mean(values, 0) for way, values in found.items()}
    assert mean["one tree"][0] > mean["fedpem"][0] and mean["pruned"][1] < mean["partly shared"][1]
