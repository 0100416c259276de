"""Centralised training is scored on the clients of its setting."""

import numpy as np
import pandas as pd
import pytest
import torch
from sklearn.metrics import roc_auc_score

import fedlab_widgets as fl
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.engine.metrics.evaluation import measure, started
from fedlab_widgets.engine.metrics.scoring import Samples
from fedlab_widgets.engine.plan import begin, prepare
from fedlab_widgets.engine.privacy.privacy_record import PrivacyRecord
from fedlab_widgets.parts.partition.changing import in_round
from fedlab_widgets.runs.report.federation_history import FederationHistory
from fedlab_widgets.runs.report.headline_metric import headline_of

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")


@pytest.fixture(scope="module")
def setting():
    rng = np.random.default_rng(0)
    sites = {}
    for name, centre in {"north": -1, "south": 0, "west": 1}.items():
        age = rng.normal(centre, 1, 300)
        sites[name] = pd.DataFrame({"age": age, "sex": rng.choice(["f", "m"], 300), "ill": age > rng.normal(size=300)})
    task = fl.from_frame(sites, "ill", sensitive="sex", metrics=["auc"])
    return fl.Experiment(task=task, net=fl.Logistic(), local=fl.SGD(epochs=1), rounds=2)


def plan_of(e):
    return prepare(e, world_of(e, torch.device("cpu")))


@pytest.mark.slow
@pytest.mark.parametrize(
    "changes",
    [
        {"partition": fl.Dirichlet(clients=30, alpha=0.1), "evaluate.clients": 7},
        {"partition": fl.Reuse(clients=40, of=fl.IID(clients=4)), "evaluate.clients": 7},
        {"partition": fl.NoisyLabels()},
        {"partition": fl.Drift(every=1, lag=1)},
        {"partition": fl.ClassIncremental(every=1)},
        {"schedule.unseen": 0.3},
    ],
    ids=str,
)
def test_it_has_the_clients_and_validation_samples_of_the_federated_run(setting, changes):
    found = []
    for method in (fl.FedAvg(), fl.Centralised()):
        plan = in_round(plan_of(setting.changed(method=method, **changes)), 2)
        state = begin(plan)
        samples = Samples.held_out(plan.world, plan.panel, plan.scored_clients)
        values = [each[samples.rows].tolist() for each in (samples.x, samples.y, samples.group)]
        counts = measure(plan, state).counts
        found.append((values, samples.owner.tolist(), started(plan, state, {}).clients, counts.tolist()))
    assert found[0] == found[1]


@pytest.mark.slow
@pytest.mark.parametrize(
    "changes",
    [
        {"method": fl.Centralised(), "fairness": [fl.FairThresholds()]},
        {"method": fl.Centralised(), "evaluate.patience": 3},
        {"partition": fl.Pooled(of=fl.Natural())},
    ],
    ids=str,
)
def test_results_are_those_of_each_client(setting, changes, tmp_path):
    run = fl.run(setting.changed(**changes), tmp_path / "run", progress=False)
    held = run.predict(on="validation", best=run.selected_round is not None)
    masks = [held.clients == client for client in range(3)]
    expected = [roc_auc_score(held.targets[mask], held.probabilities[mask, 1]) for mask in masks]
    assert [*run.clients.name] == ["north", "south", "west"]
    assert [*run.clients.trips] == [2, 2, 2]
    assert [*run.clients.auc] == pytest.approx(expected)
    assert [*run.clients.accuracy] == pytest.approx([(held.targets == held.predictions)[mask].mean() for mask in masks])
    assert run.reported["mean_client"] == pytest.approx(np.mean(expected))
    assert {*run.predict(client="west").clients} == {2}
    assert run.predict().on == "test"
    assert headline_of(run.experiment, run.events).column == "auc"
    assert PrivacyRecord(run.experiment, run.events).training_sizes() == {0: run.clients.train.sum()}
    assert run.slices(["client"], min_size=5).to_frame().empty

    history = FederationHistory(run.experiment)
    for event in run.events:
        history.hear(event)
    federation, exchange = history.at(2)
    assert federation.count == exchange.participants == len(exchange.cohort) == 3


@pytest.mark.slow
def test_it_trains_the_stored_model_in_every_round(setting, tmp_path):
    central = setting.changed(method=fl.Centralised())
    plain = fl.run(central, tmp_path / "plain", progress=False)
    weights = torch.nn.utils.parameters_to_vector(plain.model("west").parameters())
    for sampler in (fl.PoissonSampler(q=0.05), fl.UniformSampler(m=2)):
        sampled = central.changed(schedule=fl.Synchronous(sampler=sampler), rounds=1)
        run = fl.run(sampled, tmp_path / sampler.name, progress=False).resume(rounds=2)
        stored = [run.tensor(f"model/{name}").flatten() for name, _ in plain.model().named_parameters()]
        assert torch.cat(stored).equal(weights)
