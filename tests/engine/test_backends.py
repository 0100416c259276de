"""What the backends add to a round."""

import torch

from fedlab_widgets.engine.backends import architectures
from fedlab_widgets.engine.client_side import ClientResults


def test_the_losses_of_several_architectures_return_to_cohort_order():
    """The round's summary pairs them with the cohort's sizes, to leave out clients without samples."""
    ids_by_group = [torch.tensor([0, 2, 4]), torch.tensor([1, 3])]
    results = [ClientResults(None, [], None, loss=10.0 * ids) for ids in ids_by_group]
    ordered = architectures._with_ordered_losses(results, torch.cat(ids_by_group))
    assert torch.cat([result.loss for result in ordered]).tolist() == [0, 10, 20, 30, 40]
