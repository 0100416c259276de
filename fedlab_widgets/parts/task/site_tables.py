"""The task of a study on real sites, as its server knows it: a schema and counts."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from itertools import zip_longest
from typing import Annotated, Any, ClassVar

import torch
from pydantic import Field, NonNegativeInt

from ...core.data.class_values import written_values
from ...core.data.client_data import Data, Shards
from ...core.data.favourable import unnamed_class
from ...core.data.metrics import Metric
from ...core.data.persons import NO_IDS
from ...core.data.public_sizes import Sizes, training_size
from ...core.data.withheld import Withheld
from ...core.errors import BadInput
from ...core.notes import Note
from ...core.spec.part import OMIT_DEFAULT, part
from ...core.spec.problem import Problem
from ...core.spec.spec_text import Call
from ...core.text import listed
from ...core.world import World
from ...readers.tables.declared_schema import Scale, Schema
from .base import Classification
from .noisy_evaluation import noise_notes, noise_problems
from .site_parts import unsupported
from .supervised import Supervised

MAX_SITES, MAX_SAMPLES = 100, 20_000_000
SITE_NAME = r"^\w[\w.-]{0,39}$"
Counts = tuple[tuple[NonNegativeInt, ...], ...]


@part
class SiteTables(Classification):
    """Tables that stay at real sites, one per client: the `task` of an `fl.Sites` study.

    It holds the schema and the counts that the sites reported. Its features [n, F] have a shape and no values.

    Raises BadInput for anything that reads samples, and for parts that sites do not run. Source: our own.
    """

    label = "Real sites"
    names_clients: ClassVar[bool] = True
    at_sites = True

    title: str = Field("sites", max_length=255, description="name of the study")
    sha256: str = Field("", description="fingerprint of the study")
    table: Schema | None = Field(None, title="schema", description="the columns that the sites agreed on")
    clients: tuple[Annotated[str, Field(pattern=SITE_NAME)], ...] = Field(
        (), max_length=MAX_SITES, description="names of the sites")
    counts: Counts = Field((), title="sample counts",
                           description="each site's training and validation samples by group and label")
    test_counts: Counts = Field((), title="test counts", description="each site's test samples by group and label")
    summaries: tuple[str, ...] = Field((), title="summaries", description="fingerprint of what each site reported")
    scales: tuple[Scale, ...] = Field((), title="scales",
                                      description="mean and standard deviation of the columns that declare none")
    noisy_counts: bool = Field(False, title="noisy counts", json_schema_extra=OMIT_DEFAULT,
                               description="whether sites add noise to the counts of each evaluation; needs DP-SGD")
    noisy_sites: tuple[str, ...] = Field((), title="noisy sites", json_schema_extra=OMIT_DEFAULT,
                                         description="the sites that have added noise to their sample counts too")
    validation_sizes: tuple[NonNegativeInt | None, ...] = Field(
        (), title="validation sizes", json_schema_extra=OMIT_DEFAULT,
        description="each site's number of validation samples; none for a site with an earlier version's split")
    persons: Counts = Field((), title="persons", json_schema_extra=OMIT_DEFAULT,
                            description="each site's numbers of IDs for training, validation and testing")
    left_out: tuple[Annotated[str, Field(pattern=SITE_NAME)], ...] = Field(
        (), title="absent sites", json_schema_extra=OMIT_DEFAULT, description="admitted sites that never replied")
    server_parts: tuple[str, ...] = Field((), title="server parts", json_schema_extra=OMIT_DEFAULT,
                                          description="for the sites, the names of custom parts that the server runs")
    assumes_second_label: bool = Field(True, title="assumes second label", json_schema_extra=OMIT_DEFAULT, description=(
        "whether the second of two labels is favourable and positive unless the schema names another, as up to 0.9"))

    @property
    def has_noisy_counts(self) -> bool:
        return self.noisy_counts

    @property
    def public_sizes(self) -> str:
        counts = "" if self.noisy_sites == self.clients else " any exact counts by group and label that it reported,"
        return f"the sizes of each site's training, validation and test sets,{counts} and the format of its file"

    @property
    def sites_split_by_rank(self) -> tuple[str, ...]:
        return tuple(name for name, size in zip_longest(self.clients, self.validation_sizes) if size is None)

    @property
    def _has_persons(self) -> bool:
        return bool(self.persons)

    def site_sizes(self, in_persons: bool = False) -> torch.Tensor:
        """The numbers [3, sites] of training, validation and test samples, or persons."""
        if in_persons:
            if not self.persons:
                raise BadInput("; ".join(NO_IDS))
            return torch.tensor(self.persons).T
        assert self.table is not None
        own, test = (torch.tensor(each).sum(1) for each in (self.counts, self.test_counts))
        validation = torch.tensor([validation_size(size, stated, self.table)
                                   for size, stated in zip_longest(own.tolist(), self.validation_sizes)])
        return torch.stack([own - validation, validation, test])

    @property
    def labels(self) -> tuple[str, ...]:
        """The names of the classes."""
        return self.table.labels if self.table else ()

    @property
    def target_mean(self) -> tuple[float, ...]:
        return self.stand_in().target_mean

    @property
    def target_std(self) -> tuple[float, ...]:
        return self.stand_in().target_std

    @property
    def by_cross_entropy(self) -> bool:
        return bool(self.labels)

    @property
    def favourable(self) -> int | None:
        return self.stand_in().favourable

    def _sizes(self, in_persons: bool = False) -> Sizes:
        if self.table is None:
            return Sizes()
        counts = self.persons if in_persons else (*self.counts, *self.test_counts)
        return Sizes(training_size(sum(map(sum, counts))), shape=(len(self.table.features),),
                     classes=max(len(self.labels), 2), clients=len(self.clients), is_scaled=True, adapts_epochs=True)

    def _as_call(self) -> Call:
        return Call(type(self).__name__, [f"title={self.title!r}", f"clients={self.clients!r}", "..."])

    def scoring(self, data: Data) -> tuple[Metric, ...]:
        return self.stand_in().scoring(data)

    def _class_values(self, labels: Sequence[str]) -> list[Any]:
        return written_values(labels)

    def table_schema(self) -> dict[str, Any] | None:
        return self.table.stored(self.scales) if self.table else None

    def load(self) -> Data:
        if (schema := self.table) is None or not self.clients:
            raise BadInput("task = SiteTables has no sites; use study.task, after fl.Sites.create or fl.Sites.local")
        if (total := sum(map(sum, (*self.counts, *self.test_counts)))) > MAX_SAMPLES:
            raise BadInput(f"the sites have {total:,} samples; use at most {MAX_SAMPLES:,}")
        labels, groups = schema.outputs, len(schema.groups)
        own, test = (torch.repeat_interleave(torch.tensor(each).flatten()) for each in (self.counts, self.test_counts))

        def samples(cells: torch.Tensor) -> tuple[Any, torch.Tensor, torch.Tensor]:
            y = cells % labels if schema.labels else torch.zeros(len(cells))
            return Withheld(torch.Size((len(cells), len(schema.features)))), y, cells // labels % groups

        client = own // (labels * groups)
        first = torch.searchsorted(client, client)
        position = torch.arange(len(own)) - first
        # Like the labels, these IDs are right only in their number.
        ids = first + position % self.site_sizes(in_persons=True)[0, client] if self.persons else None
        return Data(*samples(own), *samples(test), features=schema.features, client=client, ids=ids,
                    held_out=position >= self.site_sizes()[0, client], **self.stand_in().data_fields())

    def shards(self, seed: int) -> Shards:
        """The sites' training and validation samples, without features. The seed decides only their order."""
        data = self.load()
        assert data.client is not None
        return Shards.of(replace(data, x=torch.empty(len(data.y), 0)), data.client, len(self.clients), seed)

    def stand_in(self) -> StandIn:
        """A task of the same form with a few random samples, on which the model is built and tried."""
        if self.table is None:
            return StandIn(of=self)
        schema = self.table
        if self.assumes_second_label and len(self.labels) == 2:
            schema = schema.model_copy(update={name: getattr(schema, name) or self.labels[1]
                                               for name in ("favourable", "positive")})
        return StandIn(of=self, labels=self.labels, groups=schema.groups, clients=self.clients, **schema.task_fields())

    def placed(self, world: World) -> World:
        """The world of the stand-in, with the sites' true sizes and without samples."""
        data = replace(self.load(), activation=world.data.activation, probabilities=world.data.probabilities)
        return replace(world.with_task(AtSites(**dict(world.task)), same_loss=True), data=data, public=data,
                       shards=replace(self.shards(world.seed), x=data.x))

    def misfits(self, e: Any) -> Iterable[str]:
        return unsupported(e) if self.clients else ()

    def problems_with_data(self, plan: Any) -> Iterable[str]:
        yield from super().problems_with_data(plan)
        yield from unnamed_class(self.scoring(plan.world.data), plan.world.data)
        yield from self.noise_problems(plan.experiment)

    def noise_problems(self, e: Any) -> Iterable[Problem]:
        return noise_problems(e, bool(self.labels), bool(self.persons))

    def remarks(self, plan: Any) -> Iterable[str]:
        if plan.experiment.own_models:
            yield Note(
                "each personalised model is tested on its own site's test samples, not on all as in a simulation; "
                "compare the two by mean_client")
        if self.noisy_counts:
            yield from noise_notes(plan)
        if self.left_out:
            yield f"this run leaves out {listed(self.left_out)}, whose counts the study has never received"

    def phrase(self) -> str:
        return f"separate tables at the sites {listed(self.clients) if self.clients else 'of a study'}"


def validation_size(samples: int, stated: int | None, schema: Schema) -> int:
    """The number of a site's validation samples. Sites that split by rank state none, and round as `Shards.of` does."""
    return int(torch.tensor(samples) * schema.validation) if stated is None else stated


class StandIn(Supervised):
    name = "site_tables"

    of: SiteTables

    def load(self) -> Data:
        data, index = self.of.load(), torch.arange(64 * len(self.of.clients))
        x, group = torch.randn(len(index), data.x.shape[1]), index % len(data.groups)
        y = index % len(self.labels) if self.labels else torch.randn(len(index))
        return replace(data, x=x, y=y, group=group, test_x=x, test_y=y, test_group=group, client=index // 64,
                       held_out=None, ids=None if data.ids is None else index)

    def for_private_training(self, load: Callable[[Any], Data]) -> Supervised:
        return self   # the outcome's scale is declared


class AtSites(StandIn):
    """The task of a world on sites. It shares its loss and metrics with the simulation's."""

    at_sites = True

    def load(self) -> Data:
        return self.of.load()
