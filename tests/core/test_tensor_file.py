"""Every kind of number that a part may remember comes back from a snapshot's format."""

import pytest
import torch
from safetensors.torch import load_file

from fedlab_widgets.core import tensor_file


@pytest.mark.parametrize("kind", tensor_file.KINDS, ids=str)
def test_goes_round(kind, tmp_path):
    kept = {"all": torch.tensor([0, 1, 1, 0]).to(kind), "one": torch.tensor(1).to(kind)}
    (tmp_path / "file").write_bytes(b"".join(tensor_file.pieces(kept, {"about": "it"})))
    found, about = tensor_file.read(tmp_path / "file")
    assert about == {"about": "it"} and load_file(tmp_path / "file").keys() == kept.keys()
    assert all(t.dtype == kind and t.tolist() == kept[name].tolist() for name, t in found.items())
