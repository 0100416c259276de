"""Two synthetic benchmarks whose generators also define the clients."""

from __future__ import annotations

from typing import ClassVar

import torch
from pydantic import Field

from ....core.data.client_data import Data
from ....core.data.public_sizes import Sizes
from ....core.random import seeds
from ....core.spec.part import part
from .client_samples import federated_data, positions
from .named_dataset import NamedDataset

FEATURES, CLASSES = 60, 10
CUBE_CLIENTS, PER_CLIENT = 4, 1000


@part
class SyntheticClients(NamedDataset):
    """Synthetic(alpha, beta): clients with their own linear models and feature distributions, and unequal sizes.

    Client k draws u from N(0, alpha²) and B from N(0, beta²), then weights [60, 10] and biases from N(u, 1) and a
    feature mean from N(B, 1). Features [n, 60] are normal with variances j^-1.2, and the label is the largest logit. A
    client has 50 + LogNormal(4, 2) samples, of which the last tenth is in the test set. As in the source, u shifts all
    logits equally, so alpha changes no label.

    Raises BadInput for fields out of range. Source: `generate_synthetic.py` in the released code of Li et al. (2020b);
    the random numbers differ from theirs.
    """

    in_menu = "first"
    label = "Synthetic(α, β)"
    names_clients: ClassVar[bool] = True

    alpha: float = Field(1.0, ge=0, le=100, description="standard deviation of the mean of a client's true weights")
    beta: float = Field(1.0, ge=0, le=100, description="standard deviation of the mean of a client's features")
    clients: int = Field(30, ge=1, le=1000, description="number of clients")
    seed: int = Field(0, ge=0, le=2**53 - 1, description="seed of the generated data, independent of the experiment's")

    def _sizes(self, in_persons: bool = False) -> Sizes:
        return Sizes(230 * self.clients, shape=(60,), classes=10, clients=self.clients)

    def load(self) -> Data:
        xs, ys = zip(*map(self._client, range(self.clients)), strict=True)
        client = torch.arange(self.clients).repeat_interleave(torch.tensor([len(y) for y in ys])).numpy()
        x, (position, count) = torch.cat(xs).numpy(), positions(client)
        train = position < count * 9 // 10
        return federated_data(lambda mask: x[mask], torch.cat(ys).numpy(), train, ~train, client,
                              [f"Client {k}" for k in range(self.clients)], labels=tuple(map(str, range(CLASSES))),
                              features=tuple(f"x{j + 1}" for j in range(FEATURES)))

    def _client(self, k: int) -> tuple[torch.Tensor, torch.Tensor]:
        key = seeds.keys(self.seed, "synthetic clients", 0, k)

        def normal(stream: int, *shape: int) -> torch.Tensor:
            return seeds.normals(seeds.fold(key, stream), torch.Size(shape).numel(), torch.float64).view(shape)

        size, u, shift = normal(0, 3).tolist()
        count = 50 + int(torch.tensor(4 + 2 * size).exp())
        model = self.alpha * u + normal(1, FEATURES + 1, CLASSES)
        std = torch.arange(1, FEATURES + 1, dtype=torch.float64) ** -0.6
        x = self.beta * shift + normal(2, FEATURES) + std * normal(3, count, FEATURES)
        return x, (x @ model[1:] + model[0]).argmax(1)

    def phrase(self) -> str:
        return f"Synthetic({self.alpha:g}, {self.beta:g}) with {self.clients:,} clients (Li et al., 2020b)"


@part
class Cube(NamedDataset):
    """FCUBE: points in a cube, of which each of four clients holds two opposite octants.

    Features [n, 3] are uniform in [-1, 1], and the label is 1 where the first is negative. Clients have 1,000 points
    and balanced labels, so only their features differ. The 1,000 test points fill the whole cube.

    Raises BadInput for a seed out of range. Source: the "generated" dataset in the released code of Li et al. (2022a);
    the random numbers differ from theirs.
    """

    label = "FCUBE"
    names_clients: ClassVar[bool] = True

    seed: int = Field(0, ge=0, le=2**53 - 1, description="seed of the generated data, independent of the experiment's")

    def _sizes(self, in_persons: bool = False) -> Sizes:
        return Sizes(3200, shape=(3,), clients=4)

    def load(self) -> Data:
        index = torch.arange((CUBE_CLIENTS + 1) * PER_CLIENT)
        client, draws = index // PER_CLIENT, seeds.uniforms(seeds.keys(self.seed, "cube", 0, 0), 3 * len(index))
        train, draws = client < CUBE_CLIENTS, draws.view(-1, 3)
        flipped = (torch.stack([client * 0, client // 2, client], dim=1) + index[:, None]) % 2
        x = torch.where(train[:, None], (1 - draws) * (1 - 2 * flipped), 2 * draws - 1).numpy()
        return federated_data(lambda mask: x[mask], x[:, 0] < 0, train.numpy(), ~train.numpy(), client.numpy(),
                              [f"Client {k}" for k in range(CUBE_CLIENTS)], labels=("0", "1"),
                              features=("x1", "x2", "x3"))

    def phrase(self) -> str:
        return "FCUBE, points in a cube whose octants are divided among four clients (Li et al., 2022a)"
