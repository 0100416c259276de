"""What a partition must do."""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Callable
from typing import TYPE_CHECKING, Annotated, Any, ClassVar

from pydantic import Field
from torch import Tensor

from ...core.data.client_data import Data, Shards, Unlabelled
from ...core.data.lazy_inputs import input_blocks
from ...core.errors import BadInput
from ...core.flower.wrapped import inherits
from ...core.spec.auto import auto_validator
from ...core.spec.part import Part, parts_in, slot

if TYPE_CHECKING:
    from ..task.base import Task


class Partition(Part):
    """Base class of partitions, which assign the training samples to clients once, before training."""

    slot = "partition"
    lead = "by "
    splits_columns: ClassVar[bool] = False   # whether clients hold the same samples; see `ByColumns`
    relabels: ClassVar[bool] = False         # whether `seen` may change labels or groups, which a preview must show
    skews: ClassVar[str] = ""                # "labels" or "groups", if it makes that mix differ between clients
    pools: ClassVar[bool] = False            # whether it merges the clients of `of` once their samples are split
    _assigns_persons: ClassVar[bool] = False   # whether `assign` may be given one sample of each person instead
    menu_groups: ClassVar[dict[str, str]] = {   # of the menu, in its order, and when to use each
        "alike": "as a baseline: IID data are the easiest case for federated learning",
        "other labels": "to test a method under label skew, the most common non-IID benchmark",
        "other groups": "to study fairness: how groups are spread over clients decides where disparity appears",
        "other features": "to simulate feature skew, such as clients with different instruments",
        "other sizes": "when a few clients have most of the samples and aggregation weights matter",
        "imperfect labels": "to test a method when training labels are wrong or missing",
        "changing data": "to test how a method adapts to new data, and what it forgets",
        "as the data name them": "when the data already assign each sample to a client",
        "very many": "to simulate thousands of clients",
    }

    _with_auto = auto_validator()

    @classmethod
    def coerce(cls, value: Any) -> Part | None:
        """The partition that index lists or a Flower partitioner stand for; None for other values."""
        from .flower_partitioner import FlowerPartitioner
        from .indices import Indices

        if inherits(value, "flwr_datasets", "Partitioner"):
            return FlowerPartitioner.holding(value)
        listed = isinstance(value, (list, tuple)) and len(value) > 0 or getattr(value, "ndim", 0) > 0
        by_name = isinstance(value, dict) and "part" not in value and any(
            hasattr(item, "__len__") and not isinstance(item, (str, dict)) for item in value.values())
        return Indices(indices=value) if listed or by_name else None

    @abstractmethod
    def count(self, data: Data) -> int:
        """Return the number of clients, N."""

    @property
    def _stated_count(self) -> int | None:
        """The same number, if its own settings state it."""
        clients = dict(self).get("clients")
        return clients if isinstance(clients, int) else None

    @abstractmethod
    def assign(self, data: Data, key: Tensor) -> Tensor:
        """Assign each training sample to a client.

        Args:
            data: The task's data, with n training samples.
            key: Scalar key for random draws.

        Returns:
            Client indices, int64 [n]. If clients share data, the indices of the shards (see `holdings`).
        """

    def _assigns_alone(self, task: Task, protects_persons: bool) -> bool:
        """Whether adding or removing a sample, or else a person, leaves all others at their clients."""
        return False

    def assign_unlabelled(self, data: Data, unlabelled: Unlabelled) -> Tensor | None:
        """Return the clients [m] of the user's unlabelled samples; None lets each follow a random labelled sample."""
        return None

    def assign_test(self, data: Data) -> Tensor | None:
        """Return the clients [T] of the test samples, with -1 for none; None if the clients have no test samples."""
        return None

    def without_groups(self) -> Partition:
        """Return the partition that this one amounts to on data without groups, for the methods text."""
        return self.model_copy(update={name: of.without_groups() for name, of in self if isinstance(of, Partition)})

    def without_skew(self, groups: int) -> dict[str, float]:
        """For data with so many groups, a field's value at which all clients are alike, if that is not at an end."""
        return {}

    def can_wrap(self, count: Callable[[], int | None]) -> bool:
        """Whether the settings allow an inner partition with `count()` clients. Counting may load the data."""
        return True

    def seen(self, data: Data, owner: Tensor, key: Tensor) -> Data:
        """Return the data as the clients see them: unchanged, unless the partition transforms features or labels."""
        return data

    @property
    def changes_over_rounds(self) -> bool:
        """Whether the clients' data depend on the round."""
        return any(inner.changes_over_rounds for inner in nested(self)[:-1])

    def with_training_labels(self, shards: Shards, data: Data, seed: int) -> Shards:
        """Corrupt or hide labels once the validation samples are known. It is called for inner partitions too."""
        return shards

    def holdings(self, data: Data) -> int:
        """Return the number of distinct data shards, K: one per client, or fewer, in which case client i uses shard i
        mod K.
        """
        return self.count(data)


def nested(partition: Partition) -> list[Partition]:
    """A partition and those inside it, the innermost first."""
    return [part for part in (partition, *parts_in(partition)) if isinstance(part, Partition)][::-1]


def skewed_mix(partition: Partition) -> str:
    """The `skews` of the outermost partition that states any."""
    return next((each.skews for each in reversed(nested(partition)) if each.skews), "")


def unpooled(partition: Partition) -> Partition:
    """The partition into the clients that there are before any pooling."""
    return unpooled(dict(partition)["of"]) if partition.pools else partition


Inner: Any = Annotated[slot(Partition), Field(description="the inner partition, which assigns samples to clients")]


class FixedCount(Partition):
    """Base class of partitions that divide the samples, or whole persons, among a given number of `clients`."""

    _assigns_persons = True

    if TYPE_CHECKING:   # each part has it as a field, with a range of its own
        clients: int

    def count(self, data: Data) -> int:
        return self.clients


class Wrapper(Partition):
    """Base class of partitions that keep the clients of the inner partition `of`, and change their data."""

    if TYPE_CHECKING:   # each part has it as a field, with a default of its own
        of: Partition

    def count(self, data: Data) -> int:
        return self.of.count(data)

    def holdings(self, data: Data) -> int:
        return self.of.holdings(data)

    def assign(self, data: Data, key: Tensor) -> Tensor:
        return self.of.assign(data, key)

    def assign_test(self, data: Data) -> Tensor | None:
        return self.of.assign_test(data)

    def seen(self, data: Data, owner: Tensor, key: Tensor) -> Data:
        return self.of.seen(data, owner, key)


class OtherFeatures(Wrapper):
    """Base class of feature skew: `seen` transforms the samples per client."""

    tag = "other features"

    def darkest_plus_lightest(self, data: Data, of: str = "training") -> Tensor:
        """The sum of the smallest and largest input value: an image is inverted by subtracting it from this.

        With `of="test"` they are those of the test set, if there is one, so that no client's image changes another.
        """
        images = data.test_x if of == "test" and len(data.test_x) else data.x
        lows, highs = zip(*(block.aminmax() for block in input_blocks(images)), strict=True)
        return min(lows) + max(highs)

    def need_square_images(self, data: Data, dims: int = 3) -> None:
        """Raise BadInput unless the inputs are square images [n, ..., H, H] with at least `dims` dimensions."""
        if data.kind == "segmentation":
            raise BadInput(f"partition = {self._title} would rotate images without their masks. Choose "
                           "partition=noisy, or transform both in each client's Dataset.")
        if data.x.dim() < dims or data.x.shape[-1] != data.x.shape[-2]:
            raise BadInput(f"partition = {self._title} needs square images, but the samples have shape "
                           f"{list(data.x.shape[1:])}; choose partition=noisy, or an image task (digits, mnist)")
