"""device="mps": runs avoid float64 or say that they need it, dropout is seeded, and the lab offers the device."""

import numpy as np
import pytest
import torch
from torch import nn
from torch.utils.data import TensorDataset

import fedlab_widgets as fl
from fedlab_widgets.core.random.rng import seeded
from fedlab_widgets.engine.build_world import pick_device
from fedlab_widgets.widgets.state.run_options import RunOptions, device_options, short_options

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::UserWarning")]
X = np.random.default_rng(0).normal(size=(60, 3))   # float64, as users' arrays are
Y = (X[:, 0] > 0).astype(int)


@pytest.fixture
def on_mps(gpu, tmp_path):
    def run(e, name="run"):
        with gpu(kind="mps"):
            return fl.run(e, out=tmp_path / name, device="mps", progress=False)

    return run


def small(**fields):
    return fl.Experiment(**{"task": fl.from_arrays(X, Y), "partition": fl.IID(clients=2), "net": fl.Logistic(),
                            "local": fl.SGD(epochs=1), "rounds": 1} | fields)


@pytest.mark.parametrize("fields", [
    lambda: {"aggregate": fl.GeometricMedian(), "fairness": fl.TERM()},
    lambda: {"privatise": fl.LocalDP(mechanism="laplace", noise_multiplier=1.0, secret_noise=False),
             "local": fl.AdamW()},
    lambda: {"local": fl.PrivateSGD(batch=8, noise_multiplier=1.0, secret_noise=False),
             "encode": fl.SecureAggregation()},
    lambda: {"task": fl.from_datasets(TensorDataset(torch.tensor(X), torch.tensor(X[:, :1])), loss=nn.MSELoss()),
             "net": nn.Linear(3, 1).double()},
    lambda: {"task": fl.from_datasets([*zip(X, Y, strict=True)], loss=nn.CrossEntropyLoss(torch.tensor(X[0, :2] ** 2))),
             "net": nn.Sequential(nn.Linear(3, 4), nn.BatchNorm1d(4), nn.Linear(4, 2)).double()}],
    ids=["robust", "laplace", "dp-sgd", "float64 targets", "float64 class weights"])
def test_a_run_gives_the_cpus_model(on_mps, tmp_path, fields):
    e = small(**fields())
    expected = fl.run(e, out=tmp_path / "cpu", device="cpu", progress=False)
    torch.testing.assert_close(on_mps(e).tensor("model"), expected.tensor("model"), atol=1e-4, rtol=1e-4)


def test_what_needs_float64_is_refused(on_mps, refused, shortened):
    refused(lambda: on_mps(small(precision="float64")), "precision", "float32", "mps")
    refused(lambda: on_mps(shortened("private-bandits")), "float64", "device=cpu")


def test_float64_in_a_users_function_raises_torchs_own_error(on_mps):
    with pytest.raises(TypeError, match="float64"):
        on_mps(small(aggregate=lambda updates, weights: updates.double().mean(0)))


def test_dropout_is_seeded_and_the_callers_generator_is_restored(gpu):
    def mask(seed):
        with seeded(seed, torch.device("mps")) as scope:
            assert not scope.used_torch()
            drawn = nn.functional.dropout(torch.ones(64, device="mps")).tolist()
            assert scope.used_torch()
        return drawn

    with gpu(kind="mps"):
        before = torch.mps.get_rng_state()
        assert mask(1) == mask(1) != mask(2)
        assert torch.equal(torch.mps.get_rng_state(), before)


@pytest.mark.parametrize("options", [device_options, short_options])
def test_the_lab_offers_it_and_auto_stays_on_the_cpu(gpu, options):
    with gpu(kind="mps"):
        assert [device for _, device in options()] == ["auto", "cpu", "mps:0", "cluster"]
        assert RunOptions("mps").device == "mps:0" and "CPU" in options()[0][0] and pick_device("auto").type == "cpu"
