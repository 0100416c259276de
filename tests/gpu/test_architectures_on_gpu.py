"""Clients with different architectures, one with BatchNorm, train on a GPU as on the CPU."""

import pytest

import fedlab_widgets as fl

from ..contrib.distillation.test_shared_within_architectures import setting


@pytest.mark.release
@pytest.mark.filterwarnings("ignore")
def test_feddf_agrees(gpu, tmp_path):
    e = setting(method=fl.FedDF(server_steps=2, public_samples=8), rounds=1)[0]
    with gpu():
        found = fl.run(e, out=tmp_path / "gpu", device="cuda", progress=False).history.loss.tolist()
    assert found == pytest.approx(fl.run(e, out=tmp_path / "cpu", device="cpu", progress=False).history.loss.tolist())
