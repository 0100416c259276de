import pytest
import torch

import fedlab_widgets as fl


@pytest.mark.slow
@pytest.mark.parametrize("last", [2, 5])
def test_weight_averaging_ends_with_the_mean_of_the_last_models(last, tmp_path):
    e = fl.Experiment(task=fl.Digits(), rounds=3)
    models = [fl.run(e.changed(rounds=rounds), tmp_path / str(rounds)).tensor("model") for rounds in (1, 2, 3)]
    averaged = fl.run(e.changed(server=fl.WeightAveraging(last=last)), tmp_path / "averaged").tensor("model")
    torch.testing.assert_close(averaged, torch.stack(models[-last:]).mean(0))
