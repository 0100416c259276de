"""Why some methods do not beat their baselines: each test removes the suspected cause, or measures it.

The catalogue quotes the printed figures. They are from seed 0, which is none of its own seeds.
"""

import numpy as np
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.experiments.standard_settings import SETTINGS

from ...api.measurements import measure

pytestmark = [pytest.mark.release, pytest.mark.filterwarnings("ignore::UserWarning")]
SKEW, PERSONAL = SETTINGS["skew"], SETTINGS["personalisation"].changed(**{"evaluate.every": 50})


def score(label, experiment, metric="accuracy"):
    value = 100 * measure(experiment, 0)[metric]
    print(f"{label}: {value:.1f}")
    return value


def test_moon_is_hurt_by_previous_models_that_are_stale():
    every_round = SKEW.changed(partition=fl.Shards(clients=10), schedule=fl.Synchronous(), local=fl.SGD(steps=3))
    sampled, present = (score("FedAvg", e) - score("MOON", e.changed(method=fl.MOON(mu=1)))
                        for e in (SKEW, every_round))
    assert sampled > 3 and abs(present) < 1.5


def test_feddfs_teacher_is_no_better_than_the_average():
    data, found = SKEW.task.load(), []
    x, y = data.test_x[:1000], data.test_y[:1000]

    class Watched(fl.FedDF):
        def after(self, server, replies):
            with torch.no_grad():
                logits = server.predict(server.model, x), sum(server.predict(reply.model, x) for reply in replies)
            found.append([100 * float((each.argmax(1) == y).float().mean()) for each in logits])
            super().after(server, replies)

    measure(SKEW.changed(method=Watched()), 0)
    average, ensemble = np.mean(found[-20:], 0)
    print(f"average {average:.1f}, ensemble {ensemble:.1f}")
    assert ensemble < average


def test_pcb_merging_gains_nothing_over_a_tuned_step_when_merging_once():
    once = fl.Experiment(task=fl.MNIST(), partition=fl.Shards(clients=5), local=fl.SGD(lr=0.02, steps=30), rounds=1,
                         net=fl.WarmStart(of=fl.MLP(), rows=200, steps=30))
    mean, merged = (max(score(f"{rule.name}, {lr}", once.changed(aggregate=rule, **{"server.lr": lr}))
                        for lr in (0.25, 0.5, 1, 2)) for rule in (fl.Mean(), fl.PcbMerging()))
    assert abs(merged - mean) < 1


def test_lg_fedavg_needs_its_authors_start_from_fedavg(tmp_path):
    run = fl.run(PERSONAL, tmp_path / "run", progress=False)
    continued = PERSONAL.changed(net=run.model(), rounds=20, method=fl.LGFedAvg())
    assert score("LG-FedAvg after FedAvg", continued, "mean_client") > score("FedAvg", PERSONAL, "mean_client")


def test_fedproto_shares_too_little_to_leave_local_training_behind():
    alone, weak = (score(method.label, PERSONAL.changed(method=method), "mean_client")
                   for method in (fl.LocalOnly(), fl.FedProto(mu=0.1)))
    assert abs(weak - alone) < 1


def test_fedbabu_falls_behind_before_it_fine_tunes():
    frozen_head = score("FedBABU's global model", PERSONAL.changed(method=fl.FedBABU()), "shared_accuracy")
    assert frozen_head < score("FedAvg", PERSONAL) - 2


def test_fedbn_cannot_undo_rotations():
    rotated = fl.recipe("fedbn").changed(partition=fl.Rotated(turns=4, of=fl.IID(clients=8)))
    alone = rotated.changed(method=fl.LocalOnly())
    assert score("FedBN", rotated, "mean_client") < score("alone", alone, "mean_client")


def test_no_weighting_helps_adults_worst_group():
    data = fl.Adult().load()
    men = data.groups.index("Male")
    test = data.test_x[data.test_group == men], data.test_y[data.test_group == men]
    everyone, only = (score(label, fl.Experiment(task=fl.from_arrays(data.x[kept], data.y[kept], test=test)))
                      for label, kept in {"trained on all": data.group >= 0, "on men only": data.group == men}.items())
    assert only < everyone + 0.5


def test_rffl_rewards_clients_by_their_contribution(tmp_path):
    data, recipe = fl.Digits().load(), fl.recipe("rffl")

    def accuracies(e, folder):
        run = fl.run(e, tmp_path / folder, progress=False)
        return np.array([float((run.model(i)(data.test_x).argmax(1) == data.test_y).float().mean()) for i in range(6)])

    *rewards, free_rider = accuracies(recipe, "rffl")
    alone = accuracies(recipe.changed(method=fl.LocalOnly(), attack=None), "alone")[:5]
    fairness = np.corrcoef(rewards, alone)[0, 1]
    print(f"alone {alone.round(3)}, RFFL {np.round(rewards, 3)}, r = {fairness:.2f}, free rider {free_rider:.3f}")
    assert fairness > 0.8 and free_rider < min(rewards) - 0.2
