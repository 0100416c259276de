from pydantic import Field, field_validator

from ...core.errors import BadInput
from ...core.spec.auto import auto_field
from ...core.spec.part import part, slot
from .base import Partition
from .iid import IID


@part
class Reuse(Partition):
    """Let many clients share the samples of a few, to simulate more clients than the dataset allows.

    The inner partition splits the samples into K shards, and `assign` returns shard indices [n]. Client i uses shard i
    mod K, shuffled in its own order. Each sample then belongs to about N / K clients, so per-client results such as
    epsilon or accuracy apply to the simulated client, not to the people behind its samples.

    Raises BadInput if there are fewer clients than shards, or if the inner partition is also a Reuse. Source:
    simulators that create more clients than a dataset defines, such as the artificial federated datasets of
    pfl-research, Granqvist et al. (2024).
    """

    label = "Shared shards"
    tag = "very many"

    clients: int = Field(100, ge=1, le=1_000_000, description="number of clients")
    of: slot(Partition) = auto_field(IID(clients=10),
                                     description="the inner partition, which splits the samples into the shared shards")

    @field_validator("of")
    @classmethod
    def _once(cls, of):
        if isinstance(of, Reuse):
            raise ValueError("already shares samples; choose a partition that assigns each sample to one client")
        return of

    def can_wrap(self, count):
        return (clients := count()) is not None and clients <= self.clients

    def count(self, data):
        K = self.of.count(data)
        if self.clients < K:
            raise BadInput(f"partition.clients = {self.clients} would leave samples unused: partition.of = "
                           f"{self.of._title} creates {K} shards; use at least {K} clients, or choose "
                           f"partition={self.of._title} alone")
        return self.clients

    def assign(self, data, key):
        return self.of.assign(data, key)

    def seen(self, data, owner, key):
        return self.of.seen(data, owner, key)

    def holdings(self, data):
        return self.of.count(data)

    def phrase(self):
        few = getattr(self.of, "clients", None)   # the data know how many, where they name the clients
        return f"that shared {f'{few:,}' if few else 'fewer'} shards, partitioned {self.of.phrase()}"
