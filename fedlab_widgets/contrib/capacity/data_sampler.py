import torch
from torch import Tensor, nn


class DataSampler:
    """Draws each epoch with replacement, by the gradient norms that the previous epoch measured at the logits (PA&DA).

    As in the authors' code, a sample that was not drawn has norm 0, and the loss is not reweighted. `norms` [n] are
    zeros before a client's first epoch, which is an ordinary shuffle. `progress` is their weight; the rest is uniform.
    """

    def __init__(self, norms: Tensor, progress: float, seed: int):
        self._earlier, self._progress = norms.cpu().double(), progress
        self._generator = torch.Generator().manual_seed(seed)
        self._order, self._measured = torch.empty(0), list[Tensor]()

    def draw(self) -> Tensor:
        """Begin an epoch, and return the positions [n] of its samples."""
        norms, self._measured = self.norms(), []
        if norms.any():
            chances = self._progress * norms / norms.sum() + (1 - self._progress) / len(norms)
            self._order = torch.multinomial(chances, len(norms), replacement=True, generator=self._generator)
        else:
            self._order = torch.randperm(len(norms), generator=self._generator)
        return self._order

    def record(self, logits: Tensor, y: Tensor) -> None:
        """Note the norms of the cross-entropy's gradient at the logits [B, K] of the epoch's next batch."""
        errors = logits.detach().softmax(1) - nn.functional.one_hot(y.long().flatten(), logits.shape[1])
        self._measured.append(errors.norm(dim=1).nan_to_num(0))

    def norms(self) -> Tensor:
        """Each sample's mean norm [n] in the last epoch."""
        if not self._measured:
            return self._earlier
        measured = torch.cat(self._measured).cpu().double()
        return torch.zeros_like(self._earlier).scatter_reduce(0, self._order[:len(measured)], measured, "mean",
                                                              include_self=False)
