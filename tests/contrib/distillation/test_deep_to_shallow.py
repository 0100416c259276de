"""FedD2S against plain PyTorch on slices of a Sequential."""

from copy import deepcopy

import pytest
import torch
import torch.nn.functional as F

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::UserWarning")]


def setting():
    return fl.Experiment(task=toy.table(), partition=fl.Quantity(clients=3), net=fl.MLP(hidden=(6, 4)), rounds=5,
                         local=fl.SGD(lr=0.5, epochs=1, batch=None), precision="float64",
                         schedule=fl.Synchronous(sampler=fl.UniformSampler(m=2)))


def step(layers, loss):
    layers.zero_grad()
    loss.backward()
    torch.optim.SGD(layers.parameters(), 0.5).step()


def soft(student, teacher):
    return 4 * F.cross_entropy(student / 2, (teacher.detach() / 2).softmax(1))


def test_both_directions_with_a_cut_for_each_client(tmp_path):
    e, results = setting().changed(method=fl.DeepToShallow(cuts=(2, 1), drop_every=1, temperature=2)), []
    run, world = fl.run(e, tmp_path / "run", progress=False, on_round=results.append), toy.plan_of(e).world
    server, *models = (deepcopy(world.net) for _ in range(4))
    data = [(x[0], y[0]) for i in range(3) for x, y in fl.client_batches(world, i, 10_000)]
    cuts = [[6, 5, 3, 3, 3] for _ in models]
    for result in results:
        clients, students, down = [(models[i], *data[i], cuts[i].pop(0)) for i in result.clients], [], 0
        for model, x, y, cut in clients:
            student, z = deepcopy(server)[3:], model[:3](x).detach()
            step(student, soft(student(z), server[cut:](model[:cut](x))))
            step(student, F.cross_entropy(student(z), y))
            students.append(student.state_dict())
        server[3:].load_state_dict({name: (students[0][name] + students[1][name]) / 2 for name in students[0]})
        for model, x, y, cut in clients:
            step(model[:cut], soft(server[cut:](model[:cut](x)), server[3:](model[:3](x))))
            step(model, F.cross_entropy(model(x), y))
            down += model(x).nbytes + sum(weight.nbytes for weight in server[cut:].parameters())
            down += (cut == 6) * sum(weight.nbytes for weight in model.parameters())   # the initial model
        assert result.metrics["bytes_down"] == down
    for i, model in enumerate(models):
        torch.testing.assert_close(run.model(client=i).state_dict(), model.state_dict())


@pytest.mark.parametrize("cuts", [(1, 2), (3,), (0,)])
def test_invalid_cuts(cuts):
    [problem] = setting().problems(method=fl.DeepToShallow(cuts=cuts))
    assert "local.cuts" in problem.paths


def test_by_default_layers_are_dropped_until_two_remain(tmp_path):
    e = setting().changed(rounds=3, schedule=fl.Synchronous(clients=(0,)))
    default, two, one = (
        fl.run(e.changed(method=fl.DeepToShallow(cuts=cuts, drop_every=1)), tmp_path / f"{i}", progress=False)
        .model(0)[1].weight for i, cuts in enumerate([None, (2,), (2, 1)]))
    assert torch.equal(default, two) and not torch.equal(default, one)
