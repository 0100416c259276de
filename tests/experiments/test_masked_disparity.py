"""What the masked disparity on Adult depends on, in the training set-up of Hamman & Dutta's released code."""

import numpy as np
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.engine.build_world import world_of

# The released code without its parity penalty. Its split leaves 91% of the samples in their own half.
RELEASED = fl.Experiment(task=fl.AdultAllColumns(encoding="standardised", split="pooled"), rounds=50,
                         net=fl.Xavier(of=fl.MLP(hidden=(32, 32))), local=fl.Adam(lr=0.01, epochs=10, batch=1000),
                         partition=fl.Masked(clients=2, lam=0.907), evaluate=fl.Evaluation(validation=0, every=50))


def masked_by_round(e, folder):
    """The masked disparity on the clients' training samples after each round, in bits."""
    shards, found = world_of(e, "cpu").shards, []
    client = torch.arange(2).repeat_interleave(shards.rows)

    def measure(result):
        with torch.no_grad():
            predicted = result.model(shards.x).argmax(1)
        counts = np.bincount((shards.group * 2 + predicted) * 2 + client, minlength=8).reshape(2, 2, 2)
        found.append(fl.decompose(counts).masked)

    fl.run(e, folder, on_round=measure, progress=False)
    return found


@pytest.mark.release
def test_masked_disparity_depends_on_the_round_and_the_split(tmp_path):
    released = masked_by_round(RELEASED, tmp_path / "released")
    separated = masked_by_round(RELEASED.changed(rounds=5, **{"partition.lam": 1.0}), tmp_path / "separated")
    held_out = fl.run(RELEASED.changed(task=fl.Adult(withhold=False), **{"evaluate.validation": None,
                                                                         "partition.lam": 0.9}),
                      tmp_path / "held-out", progress=False).history.masked.iloc[-1]
    print(f"\nrounds 1, 10, 50: {released[0]:.4f}, {released[9]:.4f}, {released[-1]:.4f}; lam = 1, rounds 1 to 5: "
          f"{np.round(separated, 4)}; fl.Adult, on validation samples: {held_out:.4f}")
    # The authors' code gives 0.1157 bits after 50 rounds without its penalty; the tolerance is 30%.
    assert released[-1] == pytest.approx(0.1157, rel=0.3) and held_out == pytest.approx(0.1157, rel=0.3)
    assert separated[0] > released[0] > released[-1]
