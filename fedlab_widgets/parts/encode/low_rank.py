import torch
from pydantic import Field

from ...core.random import seeds
from ...core.spec.part import part
from ...core.types import VALUES, ClientTable, PartState
from ..no_effect import no_saving
from ..shared_scenarios import lossy_compression
from .base import Encode
from .error_feedback import kept, residual


@part
class LowRank(Encode):
    """Approximate each weight matrix's update by two low-rank factors, with one power iteration per round (PowerSGD).

    Each tensor of the update is reshaped to a matrix M [n, m], where n is its first dimension. With the client's Q [m,
    r] from its previous round (initially random), it computes `P = orthonormalise(M Q)` and `Q = M^T P`. The server
    decodes `P Q^T`. Cost in float32: 4r(n + m) bytes per matrix. Biases and tensors that would not shrink are sent
    uncompressed. Client state: Q and, with `feedback`, the residual `M - P Q^T`.

    Raises BadInput if `rank` is out of range.

    Source: Vogels et al. (2019). Differs: there workers average P and then Q, in two exchanges per step, and the
    average has rank r. Here each client sends both of its own factors in one exchange, so the average of C clients has
    rank up to Cr. The upload size is the same.
    """

    label = "Low rank (PowerSGD)"
    tag = "low rank"
    scenario = lossy_compression(
        "Clients send two thin factors of each matrix: the upload shrinks, and the accuracy is a little lower.")

    takes, smooth = VALUES, False   # where a matrix has a lower rank, rounding chooses the other directions

    rank: int = Field(1, ge=1, le=256, description="rank of the approximation")
    feedback: bool = Field(True, description="error feedback: add the compression error to the client's next update")

    def matrices(self, space) -> list[tuple[int, int, int]]:
        """Return (offset, n, m) for every tensor of the update that two factors make smaller."""
        found, at = [], 0
        for block in space.blocks:
            inside = at
            for shape in block.shapes:
                n, size = shape[0] if shape else 1, torch.Size(shape).numel()
                m = size // max(n, 1)
                if self.rank * (n + m) < size:
                    found.append((inside, n, m))
                inside += size
            at += block.width
        return found

    def init(self, world, space):
        mine = residual(world, space) if self.feedback else PartState()
        wide = sum(m for _, _, m in self.matrices(space)) * self.rank
        if not wide:
            return mine
        basis = seeds.normals(world.keys("encode basis", 0, 0), wide).to(world.device, world.dtype)
        return mine | PartState({"basis": ClientTable(world.clients, basis)})

    def wire(self, space, dtype):
        found = self.matrices(space)
        rest = space.width - sum(n * m for _, n, m in found)
        return {"left": (self.rank * sum(n for _, n, _ in found), dtype),
                "right": (self.rank * sum(m for _, _, m in found), dtype), "rest": (rest, dtype)}

    def encode(self, rows, space, keys, mine):
        if self.feedback:
            rows = rows + mine.own["residual"]
        left, right, rest, at, done = [rows[:, :0]], [rows[:, :0]], [rows[:, :0]], 0, 0
        for first, n, m in self.matrices(space):
            rest.append(rows[:, done:first])
            whole = rows[:, first:first + n * m].reshape(len(rows), n, m)
            basis = mine.own["basis"][:, at:at + m * self.rank].view(len(rows), m, self.rank)
            p = torch.linalg.qr(whole @ basis).Q
            left.append(p.flatten(1))
            right.append((whole.transpose(1, 2) @ p).flatten(1))
            at, done = at + m * self.rank, first + n * m
        arrays = {"left": torch.cat(left, 1), "right": torch.cat(right, 1),
                  "rest": torch.cat([*rest, rows[:, done:]], 1)}
        if len(left) > 1:
            mine = PartState(mine.own | {"basis": arrays["right"]}, mine.shared)
        return arrays, kept(rows, self.decode(arrays, space), mine) if self.feedback else mine

    def decode(self, arrays, space):
        rows, left, right, rest, done = [], 0, 0, 0, 0
        for first, n, m in self.matrices(space):
            p = arrays["left"][:, left:left + n * self.rank].view(len(arrays["left"]), n, self.rank)
            q = arrays["right"][:, right:right + m * self.rank].view(len(arrays["right"]), m, self.rank)
            rows += [arrays["rest"][:, rest:rest + first - done], (p @ q.transpose(1, 2)).flatten(1)]
            left, right, rest = left + n * self.rank, right + m * self.rank, rest + first - done
            done = first + n * m
        return torch.cat([*rows, arrays["rest"][:, rest:]], 1)

    def remarks(self, plan):
        return no_saving(self, plan, "rank")

    def phrase(self):
        return (f"the updates of weight matrices were sent as rank-{self.rank} factorisations"
                + (", with error feedback" if self.feedback else "")
                + ", computed separately by each client (after PowerSGD, Vogels et al., 2019)")
