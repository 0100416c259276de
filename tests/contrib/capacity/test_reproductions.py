"""The figures of the results page: MNIST with clients of five widths. Learning rates were chosen on seed 100."""

import pytest

import fedlab_widgets as fl
from tests.small_recipes import small_recipe

WIDTHS = (1, 1 / 2, 1 / 4, 1 / 8, 1 / 16)
SHARED = {"batch": 64, "clip": 1.0, "lr_decay": 0.95}
MNIST = fl.Experiment(
    task=fl.MNIST(), net=fl.MLP(hidden=(128, 128)), partition=fl.Dirichlet(clients=100, alpha=0.3, min_rows=10),
    schedule=fl.Synchronous(sampler=fl.UniformSampler(m=10)), local=fl.SGD(lr=1.0, schedule="exponential", **SHARED),
    rounds=40,
    evaluate=fl.Evaluation(every=40, readings=(fl.Accuracy(),)))
STRONG = {"schedule.clients": tuple(range(0, 100, len(WIDTHS)))}
HETEROFL = fl.SubModels(widths=WIDTHS, lr=1.0, scale=False, **SHARED)
FJORD = fl.OrderedDropout(widths=WIDTHS, lr=1.0, distil=True, **SHARED)
METHODS = {
    "full model for all": {},
    "strong clients, 10 per round": STRONG,
    "strong clients, 2 per round": STRONG | {"schedule.sampler.m": 2},
    "smallest model for all": {"net.hidden": (8, 8)},
    "heterofl": {"local": HETEROFL},
    "fedrolex": {"local": HETEROFL, "local.shift": 3},
    "heterofl with the scaler": {"local": HETEROFL, "local.lr": 0.3, "local.scale": True},
    "fjord": {"local": FJORD},
    "fjord by gradient norm": {"local": FJORD, "local.sampling": "gradient_norm"},
    # Two experts halve the effective learning rate.
    "mixture-of-supernets": {"local": FJORD, "local.lr": 2.0, "net": fl.SupernetMixture(of=MNIST.net)},
}


@pytest.mark.release
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_sub_models_against_dropping_weak_clients_and_the_smallest_model(tmp_path, seed):
    found = {}
    for name, changes in METHODS.items():
        history = fl.run(MNIST.changed(seed=seed, **changes), out=tmp_path / name, progress=False, workers=1).history
        found[name] = history.iloc[-1].filter(like="accuracy").mul(100).to_dict() | {"MB": history.bytes_up.sum() / 1e6}
        print(seed, name, {column: round(value, 1) for column, value in found[name].items()}, flush=True)
    for name in ("heterofl", "fjord"):
        assert found[name]["accuracy"] > found["smallest model for all"]["accuracy"]
        assert found[name]["MB"] < 0.45 * found["full model for all"]["MB"]


@pytest.mark.release
@pytest.mark.parametrize("seed", [11, 12, 13])
def test_fedrolex_against_heterofl_with_two_labels_per_client(tmp_path, seed):
    """The regime of the authors' example, on Digits."""
    e = small_recipe("fedrolex").changed(
        seed=seed, partition=fl.Shards(clients=20), schedule=fl.Synchronous(sampler=fl.UniformSampler(m=10)),
        rounds=192,
        evaluate=fl.Evaluation(every=192, readings=(fl.Accuracy(),)), **{"local.widths": WIDTHS, "local.steps": 2})
    rolling, *static = (fl.run(e.changed(**changes), out=tmp_path / str(i), progress=False).history.accuracy.iloc[-1]
                        for i, changes in enumerate(({}, {"local.shift": 0}, {"local.shift": 0, "local.scale": False})))
    print(f"seed {seed}: FedRolex {rolling:.1%}, HeteroFL {static[0]:.1%}, without its scaler {static[1]:.1%}")
    assert rolling > max(static)
