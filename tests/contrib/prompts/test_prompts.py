"""A prompt by private votes."""

import itertools
import math
from dataclasses import replace

import numpy as np
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy
from fedlab_widgets.contrib.prompts.frozen_models import Shipped, frozen_model
from fedlab_widgets.contrib.prompts.vote_ledger import VoteLedger
from fedlab_widgets.core.accounting.accountant import PoissonSampling
from fedlab_widgets.core.random import seeds
from fedlab_widgets.core.types import PartState
from fedlab_widgets.engine.plan import begin
from fedlab_widgets.runs.privacy.privacy_account import account

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::UserWarning")]
TWO_TEXTS = fl.from_texts(["so good", "so poor"] * (toy.ROWS // 2), ["yes", "no"] * (toy.ROWS // 2))
SMALL = fl.recipe("dp-opt").changed(task=TWO_TEXTS, partition=fl.IID(clients=30), schedule=fl.Synchronous(), rounds=3,
                                    local=fl.TokenVote(examples=1))
PAPER = VoteLedger(1.0, 1 / 1.8, 5e-7, 1e-5)
FIRST = PartState(shared={"votes held": torch.zeros(())})


def prompt_of(e):
    plan = toy.plan_of(e)
    return plan.world.net.prompt(**plan.world.layout.views(toy.run(plan, e.rounds)[0].model))


def wins(counts, seed=0):
    """How often each token wins the votes with counts [trials, V]."""
    vote, keys = fl.LimitedDomain(), seeds.keys(seed, "trials", 0, torch.arange(len(counts)))
    return torch.stack([vote.noise(c, PAPER, 1.0, key, FIRST)[0] for c, key in zip(counts, keys, strict=True)]).mean(0)


def test_the_vote_by_hand():
    """The bar is at 0 + 1 + ln(2,000,000) / 1.8 = 9.06. Under Gumbel noise the odds of 10 votes, 9 votes and the bar
    are 1 : exp(-1.8) : exp(-1.8 * 0.94), or 0.741, 0.122 and 0.137."""
    counts = torch.tensor([1.0, 10, 9, *[0] * 20])
    assert float(fl.LimitedDomain().contest(counts, PAPER)[1][-1]) == pytest.approx(9.06, abs=0.001)
    assert wins(counts.expand(800, -1))[:3].tolist() == pytest.approx([0, 0.741, 0.122], abs=0.04)


def test_one_vote_more_tells_no_more_than_the_ledger_is_told():
    vote, ledger, chances = fl.LimitedDomain(finalists=2), VoteLedger(1.0, 1.0, 0.05, 0.5), {}
    for counts in itertools.product(range(4), repeat=4):
        tokens, scores = vote.contest(torch.tensor(counts), ledger)
        chances[counts] = np.bincount([*tokens.tolist(), 4], scores.softmax(0).numpy())
    pairs = [(chances[a], chances[b]) for a in chances for i in range(4)
             if (b := (*a[:i], a[i] + 1, *a[i + 1:])) in chances]
    assert 0.01 < max((p - math.e * q).clip(0).sum() for pair in pairs for p, q in (pair, pair[::-1])) <= 0.05


def test_the_ledger_against_formulas():
    """One sampled vote costs ln(1 + 0.05 (e^1.8 - 1)) = 0.2251; of 100 the likelihood ratio is binomial."""
    assert VoteLedger(0.05, 1 / 1.8, 0.0, 1e-9).epsilon(1) == pytest.approx(0.2251, abs=3e-4)
    spent, lie = VoteLedger(0.05, 1 / 1.8, 0.0, 1e-5).epsilon(100), 1 / (1 + math.exp(1.8))
    there, absent = (np.array([math.comb(100, k) * p**k * (1 - p)**(100 - k) for k in range(101)])
                     for p in (0.95 * lie + 0.05 * (1 - lie), lie))
    high, low = ((there - math.exp(e) * absent).clip(0).sum() for e in (0.98 * spent, spent))
    assert low <= 1e-5 < high
    assert VoteLedger(1.0, 1.0, 6e-6, 1e-5).epsilon(2) == math.inf   # the bars alone take more than delta
    spread = fl.LimitedDomain(epsilon=1, vote_epsilon=None).ledger(PoissonSampling(0.1), 100, 4)
    assert spread.votes == 4 and 0.99 < spread.epsilon(4) <= 1


def test_the_ledger_stops_at_the_budget_and_bytes_are_those_of_tokens(tmp_path):
    """4 pays for two votes of 1.8. A vote is 7 bits, and so is each token of the prompt and its end."""
    run = fl.run(SMALL.changed(rounds=4, **{"privatise.epsilon": 4}), out=tmp_path / "run", progress=False)
    assert run.prompt() == "so" and run.history.epsilon.tolist() == pytest.approx([1.8, 3.6, 3.6, 3.6], abs=0.005)
    assert run.history.bytes_up.tolist() == [30] * 4 and run.history.bytes_down.tolist() == [30, 60, 90, 90]
    assert account(run).votes == 2 and any("spent after round 2" in getattr(e, "text", "") for e in run.events)
    with pytest.raises(fl.BadInput, match="is not a generative model"):
        run.samples()


def test_copying_and_labels_by_hand():
    """All 67 tokens alike. "ab" stood before, so "c" gets 3/4 + 1/4 / 67. Of no, not, yes two share half."""
    class Even(Shipped):
        def __init__(self):
            pass

        def scores(self, texts):
            return torch.zeros(len(texts), 67)

    model = Even()
    assert float(model.chances([model.encode("abc ab")], 0.5)[0, model.encode("c")]) == pytest.approx(0.75 + 0.25 / 67)
    assert model.answers(["so"], ["no", "not", "yes"], 0).exp()[0].tolist() == pytest.approx([0.25, 0.25, 0.5])


def test_the_last_vote_chooses_the_better_candidate():
    plan = toy.plan_of(SMALL.changed(**{"net.candidates": 2}))
    state, texts = replace(begin(plan), round=2), ("so good: no\nso poor: yes", "so good: yes\nso poor: no")
    tokens = torch.tensor([frozen_model("", "").encode(text) for text in texts])
    plan.world.layout.views(state.model)["tokens"][:, :24] = tokens + 1
    assert plan.world.net.prompt(**plan.world.layout.views(toy.run(plan, 1, state)[0].model)) == texts[1]


def test_one_voter_tells_its_secret_unless_the_vote_is_private():
    alone = SMALL.changed(task=fl.Notes(households=2), partition="natural", rounds=4,
                          **{"schedule.clients": (0,), "local.temperature": 0})
    assert prompt_of(alone.changed(privatise=None)) == "lydi" and prompt_of(alone) == ""


@pytest.mark.parametrize(("changes", "said"), [
    ({"privatise.epsilon": 1}, "one vote, which costs 1.8"), ({"task": toy.table()}, "needs text"),
    ({"schedule.sampler": fl.UniformSampler(m=3)}, "PoissonSampler"),
    ({"local.template": "Go on"}, "shows the writer no"),
    ({"net.candidates": 3}, "use at least 4"), ({"server": "server_sgd"}, "server to 'append_token'"),
    ({"distribute": "local_layers"}, "one global prompt"), ({"privatise": "row_noise"}, "counts of a synthetic table"),
    ({"task": fl.from_texts(["a", "b"] * 30, [0, 1] * 30)}, "cannot distinguish the label '0'")])
def test_what_is_refused(changes, said):
    with pytest.raises(fl.BadInput, match=said):
        toy.plan_of(SMALL.changed(**changes))


@pytest.mark.parametrize("texts", ["one long text", 3, [], ["a"] * 9 + [None], ["a" * 1001] * 10])
def test_what_are_no_texts(texts):
    with pytest.raises(fl.BadInput, match=r"^texts"):
        fl.from_texts(texts, ["yes", "no"] * 5)


@pytest.mark.release
def test_a_model_of_transformers_votes_as_it_would_write(tmp_path):
    hf, tokenizers = pytest.importorskip("transformers"), pytest.importorskip("tokenizers")
    learner = tokenizers.ByteLevelBPETokenizer()
    learner.train_from_iterator(["so good: yes\nso poor: no\n"] * 3, vocab_size=280, show_progress=False)
    tokenizer = hf.PreTrainedTokenizerFast(tokenizer_object=tokenizers.Tokenizer.from_str(learner.to_str()))
    torch.manual_seed(0)
    model = hf.GPT2LMHeadModel(hf.GPT2Config(vocab_size=len(tokenizer), n_positions=32, n_embd=8, n_layer=1, n_head=1,
                                             initializer_range=1.0, bos_token_id=None, eos_token_id=None)).eval()
    for piece in (model, tokenizer):
        piece.save_pretrained(tmp_path / "model")
    e = SMALL.changed(task=fl.from_texts(["so good"] * 100, ["yes"] * 98 + ["no"] * 2),
                      **{"net.writer": str(tmp_path / "model"), "local.temperature": 0})
    own = model.generate(torch.tensor([tokenizer.encode("\nso good: yes\n")]), max_new_tokens=3, do_sample=False)
    run = fl.run(e, out=tmp_path / "run", progress=False)
    assert run.prompt() == tokenizer.decode(own[0, -3:]) and run.history.bytes_up[0] == 30 * 2
    assert prompt_of(e.changed(**{"net.copying": 1})) == "so good:"
    with pytest.raises(fl.BadInput, match=r"net\.reader = .* contains no readable model"):
        toy.plan_of(e.changed(**{"net.reader": str(tmp_path / "run")}))


@pytest.mark.release
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_the_majority_wins(seed):
    """200 voters, of whom each names token 0 with chance 0.6: the others scatter over nine, or all name one rival."""
    for rest in ([0.4 / 9] * 9, [0.4]):
        counts = np.random.default_rng(seed).multinomial(200, [0.6, *rest, *[0] * (66 - len(rest))], 2000)
        won = float(wins(torch.tensor(counts).float(), seed)[0])
        print(f"seed {seed}, {len(rest)} rivals: {won:.2%}")
        assert won >= 0.95


@pytest.mark.release
def test_the_secret_never_appears():
    """Its holder votes in every round, alone or among 30; its first word would be enough."""
    e = SMALL.changed(task=fl.Notes(households=30), partition="natural", rounds=5, **{"privatise.epsilon": 10})
    alone = e.changed(**{"schedule.clients": (0,)})
    told = [sum("lydia" in prompt_of(way.changed(seed=seed)) for seed in range(1, 201))
            for way in (e, alone, alone.changed(privatise=None))]
    print("of 200 runs: among 30, alone, alone and not private:", told)
    assert told[:2] == [0, 0] and told[2] > 100


@pytest.mark.release
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_what_the_prompt_is_worth(seed, tmp_path):
    found = {}
    for name, changes in {"recipe": {}, "open": {"privatise": None}, "budget 2": {"privatise.epsilon": 2},
                          "spread 2": {"privatise.epsilon": 2, "privatise.vote_epsilon": None},
                          "no copying": {"net.copying": 0}}.items():
        run = fl.run(fl.recipe("dp-opt").changed(seed=seed, **changes, **{"evaluate.every": 100}), out=tmp_path / name,
                     progress=False)
        last = found[name] = run.history.iloc[-1]
        print(f"seed {seed}, {name}: {last.accuracy:.1%} (guess {run.majority:.1%}), epsilon {last.epsilon:.2f}, "
              f"{run.history.bytes_up.sum()} B up, {run.history.bytes_down.sum()} B down, {run.prompt()!r}")
        assert "lydia" not in run.prompt()
    assert found["recipe"].accuracy > 0.7 > found["no copying"].accuracy and found["budget 2"].epsilon <= 2
