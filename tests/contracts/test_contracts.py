"""Every part of the catalogue through every contract, and good parts of one's own."""

from typing import Literal

import pytest
import torch
from pydantic import Field

import fedlab_widgets as fl
from fedlab_widgets.contracts import contracts_of
from fedlab_widgets.contracts.toy import Case, run
from fedlab_widgets.core.types import ClientTable, PartState
from fedlab_widgets.parts.aggregate.base import Aggregate
from fedlab_widgets.parts.correct.base import Correct
from fedlab_widgets.parts.schedule import Synchronous

from .wrapped import MADE

SUBJECTS = [(slot, name, MADE.get(name, cls)) for slot, shelf in fl.catalogue().items() for name, cls in shelf.items()
            if not name.startswith("flower_")   # see tests/flower
            and name != "site_tables"   # it has no samples; see tests/sites
            and name not in ("hugging_face", "pretrained", "texts", "text_files", "text_metrics")]   # they need a model
# What takes seconds with its defaults runs with fewer steps, where a contract runs them.
SHORT = {"austen_transformer": fl.AustenTransformer(layers=1),
         "offsite": fl.Offsite(of=fl.CharTransformer(width=4, layers=3, heads=1), kept=1, rows=20),
         "seeded_steps": fl.SeededSteps(directions=64, steps=20), "writing": fl.Writing(length=12),
         "warm_start": fl.WarmStart(rows=40, steps=5), "adam_w": fl.AdamW(steps=4, batch=8),
         "streaming": fl.Streaming(steps=6, batch=8), "genetic_search": fl.GeneticSearch(generations=20),
         "adapter_pool": fl.AdapterPool(of=fl.WarmStart(rows=40, steps=5)),
         "synthetic_table": fl.SyntheticTable(rows=20, bins=3)}
BRIEF = fl.WarmStart(of=fl.Logistic(), rows=40, steps=1)
SHORT |= {cls.name: cls(of=BRIEF) for cls in (fl.LoRA, fl.Bottleneck, fl.MixtureOfShards, fl.MultiHeadRouting)} | {
    "exact_lora": fl.ExactLoRA(of=BRIEF),
    "scaled_adapters": fl.ScaledAdapters(of=BRIEF, rows=10, steps=2),
    "soft_prompt": fl.SoftPrompt(of=fl.CharTransformer(width=4, layers=1, heads=1), length=2)}
SHORT |= {"resnet18": fl.ResNet18(width=1), "char_lstm": fl.CharLSTM(hidden=4, layers=1)}
SHORT |= {"flow_net": fl.FlowNet(hidden=(6,), rows=8, steps=1), "flow_matching": fl.FlowMatching(steps=2, batch=8)}
SHORT |= {"feddf": fl.catalogue("local")["feddf"](server_steps=4), "few_shot": fl.FewShot(steps=3),
          "fedbabu": fl.catalogue("local")["fedbabu"](tune_epochs=2)}
DECLARED = {"defaults", "fields", "wording", "json", "ranges"}
# The contracts of running train some forty rounds. Every commit runs them for one part of each slot (`Pull` below is
# the correction) and for the privacy mechanisms, whose noise is given, because calibrating it takes seconds.
REPRESENTATIVES = [
    fl.Collaborators(), fl.LabelFlip(), fl.LocalLayers(), fl.TopK(), fl.Gaps(), fl.FairWeights(), fl.MLP(),
    fl.AccessLines(), fl.catalogue("oracle")["grr"](), fl.Dirichlet(), fl.OwnModel(), fl.LabelInference(),
    fl.PoissonSampler(),
    fl.BufferedAsync(), fl.Adaptive(), fl.Digits(), fl.Ring(), fl.SecureAggregation(), fl.LimitedDomain(),
    *(cls(noise_multiplier=1.0) for cls in (fl.PrivateSGD, fl.CentralDP, fl.AdaptiveClip, fl.CorrelatedNoise,
                                            fl.DistributedDP, fl.LocalDP, fl.RowNoise))]


def promises(slot):
    """The contracts on what a part states that every commit checks for all parts of the slot.

    These are a codec's size, and what privacy rests on: the noise, an aggregator's sensitivity and a sampler's rate.
    """
    if slot in ("privatise", "oracle", "aggregate", "sampler", "encode"):
        return {"wire", "terms"} & {*contracts_of(slot)}
    return set()


@pytest.mark.slow
@pytest.mark.parametrize("name, subject", [pytest.param(name, subject, id=f"{slot}-{name}")
                                           for slot, name, subject in SUBJECTS])
def test_every_part_keeps_what_it_declares(keeps, name, subject):
    keeps(subject, DECLARED)
    if promised := promises(subject.slot):
        keeps(SHORT.get(name, subject), promised)


# Beside the representatives: parts with an example of their own, or with a branch of their own in `terms`.
OWN_TERMS = {"control_variate", "critical", "normalise_steps", "broadcast", "changes", "made_up_rows", "order",
             "prompt_so_far", "survivors", "afl", "instant", "by_columns", "few_shot", "averaging_error", "imprint",
             "adaptive_sampling", "append_token", "scores_by_rank", "attack_edges"}


@pytest.mark.slow
@pytest.mark.parametrize("subject", [pytest.param(SHORT.get(name, subject), id=f"{slot}-{name}")
                                     for slot, name, subject in SUBJECTS if name in OWN_TERMS and slot != "local"])
def test_some_parts_keep_their_terms(keeps, subject):
    keeps(subject, {"terms"})


def contracts_of_running(slot):
    return {*contracts_of(slot)} - DECLARED - promises(slot)


@pytest.mark.slow
@pytest.mark.parametrize("subject", REPRESENTATIVES, ids=lambda part: f"{part.slot}-{part.name}")
def test_representatives_keep_the_contracts_of_running(keeps, subject):
    keeps(subject, contracts_of_running(subject.slot))


@pytest.mark.release
@pytest.mark.parametrize("subject", [pytest.param(SHORT.get(name, subject), id=f"{slot}-{name}")
                                     for slot, name, subject in SUBJECTS])
def test_every_part_keeps_the_contracts_of_running(keeps, subject):
    keeps(subject, contracts_of_running(subject.slot))


# The contracts of defaults leave the other settings of a part to these: at work, in chunks, resumed, on tiny cohorts.
SETTINGS = [
    fl.SGD(momentum=0.9, weight_decay=0.01, clip=0.5, schedule="cosine", epochs=2, batch=5),
    fl.SGD(batch=None, epochs=3),
    fl.SGD(steps=7, batch=4, correct=(fl.Proximal(mu=0.1), fl.ControlVariate())),
    fl.LocalLayers(layers=("*bias",)),
    fl.TopK(fraction=0.01),
    fl.TopK(fraction=1, feedback=False),
    fl.Mean(weights="samples"),
    fl.Mean(weights="capped", cap=10, denominator="expected"),
    fl.Krum(f=0, select=3),
    fl.CentredClipping(tau=0.1, steps=3),
    fl.NormClipping(bound=0.2, then=fl.Median()),
    fl.Bucketing(then=fl.Krum(f=1)),
    fl.Reweigh(scope="local"),
    fl.FairWeights(gap="parity", beta=0.1),
    fl.SignFlip(malicious=(0, 9), scale=3.0),
    fl.CentralDP(noise_multiplier=0),
    fl.ServerSGD(lr=0.5),
    fl.MLP(hidden=(3, 17)),
    fl.CNN(channels=3, hidden=5),
    fl.Synchronous(sampler=fl.PoissonSampler(q=0.6), dropout=0.3, clients=(1, 4, 5)),
    fl.PoissonSampler(q=0.5, cap=3),
    fl.UniformSampler(m=3),
    fl.Dirichlet(clients=30, alpha=0.1, min_rows=0),
    fl.IID(clients=176),
]


@pytest.mark.release
@pytest.mark.parametrize("subject", SETTINGS, ids=lambda p: repr(p)[:60])
def test_other_settings_keep_the_contracts_of_running(keeps, subject):
    running = {"json", "rounds", "stacked", "chunk", "resume", "bytes", "cohorts", "terms"}
    keeps(subject, running & {*contracts_of(subject.slot)})


def test_some_rounds_of_the_empty_cohorts_are_empty():
    """The contract on empty cohorts would look at nothing if nobody ever stayed away."""
    sizes = [e["cohort"] for e in run(Case(fl.ServerSGD()).plan(rounds=6, schedule=Synchronous(dropout=0.95)), 6)[1]
             if e["event"] == "RoundEnded"]
    assert [] in sizes and any(sizes)


class Pull(Correct):
    """Pull along the sign of the drift, plus a running mean of each client's ends: a general correction with memory.

    step_gradient: g [C, P] -> [C, P]; own m [N, P]. Raises BadInput for a strength out of range. Source: this test.
    """

    strength: float = Field(0.01, ge=0, le=1, description="length of the pull")
    kind: Literal["sign", "plain"] = Field("sign", description="which pull")

    def init(self, world):
        return PartState(own={"m": ClientTable(world.clients, torch.zeros(world.layout.total, dtype=world.dtype,
                                                                 device=world.device))})

    def step_gradient(self, g, step):
        drift, mine = step.weights - step.start, step.state
        return g + self.strength * (drift.sign() if self.kind == "sign" else drift) + 0.01 * mine.own["m"]

    def finish(self, world, start, end, path, mine):
        return {}, {"m": (mine.own["m"] + end - start) / 2}


class Trimmed(Aggregate):
    """Average the middle half of every column.

    finish: rows [C, D] -> [D]. Raises BadInput for cut out of range. Source: Yin et al., ICML 2018.
    """

    cut: float = Field(0.25, ge=0, lt=0.5, description="share cut off at each end")

    def finish(self, total, weights, expected):
        rows = torch.cat(total).sort(0).values
        off = int(self.cut * len(rows))
        return rows[off:len(rows) - off].mean(0)


@pytest.mark.slow
@pytest.mark.parametrize("cls", [Pull, Trimmed])
def test_good_parts_of_ones_own_pass(cls):
    report = fl.check_part(fl.part(cls))
    assert set(report.skipped) <= {"cuda", "cuda rounds"} and len(report.kept) >= 15
    assert {*report.kept, *report.skipped} == {*contracts_of(cls.slot)}
    assert all(name in str(report) for name in (cls.__name__, *contracts_of(cls.slot)))


@pytest.mark.slow
def test_the_report_names_the_parts_fields():
    assert fl.check_part(fl.TopK(fraction=0.5), only="wire").part == "TopK(fraction=0.5)"


def test_parts_of_a_test_leave_no_trace():
    assert "trimmed" not in fl.catalogue("aggregate") and "pull" not in fl.catalogue("correct")
