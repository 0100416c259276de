"""Every part that sites run gives the simulation's weights, bit for bit, and its metrics and bytes."""

import pytest
import torch
from safetensors.torch import load_file

import fedlab_widgets as fl
from fedlab_widgets.core.spec.part import parts_in
from fedlab_widgets.parts.task.site_parts import ALLOWED

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore")]
METHODS = [name for name in fl._METHODS if name not in ("FedBuff", "FedBN", "Centralised")]
TOLERATED = {"krum": 0, "bulyan": 0, "mean_around_median": 1, "nearest_neighbour_mixing": 1, "trimmed_mean": 1}
LOCAL = "adam fedala fedbabu fedlc fedntd fedrod gce lg_fedavg per_fedavg pfedme".split()
PLAIN = {"local": ["adam_w"], "local.correct": ["l1_penalty"], "personalise": ["fine_tune"], "net": ["logistic"],
         "fairness": sorted(ALLOWED["fairness"]), "encode": sorted(ALLOWED["encode"] - {"one_branch"}),
         "aggregate": sorted(ALLOWED["aggregate"] - {"by_branch", *TOLERATED})}
# These differ in what a site stores or exchanges, so every commit runs them.
PROTOCOLS = [{"method": fl.SCAFFOLD(), "encode": fl.TopK(fraction=0.2)},
             {"method": "ditto", "schedule.dropout": 0.5}, {"method": fl.FedLC(), "encode": "low_rank"},
             {"method": "fedper", "fairness": fl.FairThresholds(scope="both")}]
OTHERS = [*({"method": getattr(fl, name)()} for name in METHODS),
          {"method": "scaffold", "schedule.sampler": fl.PoissonSampler(q=0.4)},
          {"method": "fedper", "schedule.clients": (0, 2)}, {"fairness": (fl.Reweigh(scope="global"), "qffl")},
          {"evaluate.every": 2, "local.batch": None},
          *({"local": name, "local.epochs": 1} for name in LOCAL),
          *({path: name} for path, names in PLAIN.items() for name in names),
          *({"aggregate": {"part": name, "f": f}} for name, f in TOLERATED.items()),
          *({"method": "scaffold", "schedule.sampler": sampler}
            for sampler in (fl.UniformSampler(m=2), fl.RoundRobin(size=1))),
          {"schedule.sampler": fl.FractionSampler(0.7)},
          {"schedule.sampler": fl.BySize(m=2)}, {"precision": "float64", "seed": 7}, {"precision": "bf16-mixed"},
          {"local": fl.SGD(momentum=0.9, keep_momentum=True, epochs=3, stragglers=0.5, schedule="cosine")},
          {"local.correct": fl.ControlVariate(weighted=True)}]


@pytest.mark.parametrize("changes", [*PROTOCOLS, *(pytest.param(case, marks=pytest.mark.release) for case in OTHERS)],
                         ids=lambda changes: f"{changes!s:.60}")
def test_a_run_equals_the_simulation(changes, direct, equals_simulation):
    sites = direct()
    e = fl.Experiment(task=sites.task, rounds=3).changed(**changes)
    run = fl.run(e, executor=sites.executor(), progress=False)
    assert run.status == "finished", sites.said[-1]
    simulated = equals_simulation(run)
    (own,) = sites.sites["va"].folder.glob("models/*")
    torch.testing.assert_close(load_file(own), dict(simulated.model("va").state_dict()))


def test_the_cases_cover_the_list(direct):
    e = fl.Experiment(task=direct().task)
    used = {(part.slot, part.name) for changes in PROTOCOLS + OTHERS for part in parts_in(e.changed(**changes))}
    elsewhere = {("local", "private_sgd"), ("net", "model_file")}
    assert {(slot, name) for slot, names in ALLOWED.items() for name in names} - used == elsewhere


@pytest.mark.parametrize(("method", "trips"), [("scaffold", 3), ("fairfed", 5)])
def test_a_round_is_one_trip_and_a_fairness_query_another(method, trips, direct):
    sites = direct()
    sites.sent.clear()
    fl.run(fl.Experiment(task=sites.task, method=method, rounds=2), executor=sites.executor(), progress=False)
    assert len(sites.sent) == 3 * (1 + trips)   # the first asks for consent
