import torch
from pydantic import Field

from ...core.spec.part import part
from ...core.stages import Point, Stage, Upload
from ...core.types import PartState
from ..aggregate.row_math import finite, products
from .colluding import Colluding


@part
class Mimic(Colluding):
    """Malicious clients copy one honest client, which biases the aggregate without any unusual update.

    Access: all honest updates. They send the honest update x_i [D] with the largest `|z · x_i|`, where z is the
    direction of greatest variance among honest updates. This is harmful on non-IID data if the aggregator then discards
    the other clients. With `keep_victim`, the client chosen in the first attacked round is copied in all later ones;
    in a round without it, another is chosen for that round.

    Raises BadInput if all clients are malicious.

    Source: Karimireddy et al. (2022). Differs: there z is estimated by power iteration in the first rounds; here it is
    exact, from one round's updates.
    """

    keep_victim: bool = Field(False, description="copy the same client in every round instead of choosing anew")

    def stages(self, e):
        if self.keep_victim:   # attackers act before the server clips, so privacy is unaffected
            yield Stage(Point.RECEIVE, self._copy_victim, dp_safe=True,
                        init=lambda plan: PartState(shared={"victim": torch.tensor(-1)}))

    def _copy_victim(self, uploads, ctx):
        ids, received = ctx.cohort.ids, [upload.updates for upload in uploads]
        if not received:
            return
        updates, bad = torch.cat(received), ctx.plan.lying(ids)
        if bad.any() and not bad.all():
            victim, honest = int(ctx.state["victim"]), (~bad).nonzero()[:, 0]
            present = (ids == victim).nonzero()[:, 0]
            place = int(present if len(present) else honest[self._most_extreme(updates[honest.to(updates.device)])])
            if victim < 0:
                ctx.state["victim"] = ids[place]
            updates[bad.to(updates.device)] = updates[place].clone()
        yield Upload.of(updates)

    def lie(self, rows, bad, keys, space=None):
        return rows if self.keep_victim else super().lie(rows, bad, keys, space)

    def craft(self, honest, count):
        return honest[self._most_extreme(honest)]

    def _most_extreme(self, honest):
        honest = finite(honest)   # eigh raises for a client that has diverged
        mean = honest.mean(0)
        every = products(torch.cat([honest - mean, mean[None]]))   # z is a sum of the differences: no [D, D] is needed
        gram, along = every[:-1, :-1], every[:-1, -1]
        weights = torch.linalg.eigh(gram).eigenvectors[:, -1]      # z = sum_i weights_i (x_i - mean), up to its length
        return int((gram @ weights + along @ weights).abs().argmax())

    def phrase(self):
        return ("copied the honest update furthest along the direction of greatest variance, chosen "
                f"{'once' if self.keep_victim else 'in every round'} (after Karimireddy et al., 2022)")
