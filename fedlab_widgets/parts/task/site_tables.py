"""The task of a study on real sites, as its server knows it: a schema and counts."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import Annotated, Any

import torch
from pydantic import Field, NonNegativeInt

from ...core.data.client_data import Data, Shards
from ...core.data.withheld import Withheld
from ...core.errors import BadInput
from ...core.spec.part import part
from ...core.text import listed
from ...core.world import World
from ...readers.tables.declared_schema import Scale, Schema
from .base import Classification, epochs_for_table
from .site_parts import unsupported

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

    @property
    def names_clients(self) -> bool:
        return True

    @property
    def favourable(self) -> int | None:
        return self.table.favourable_index if self.table else None

    @property
    def default_epochs(self) -> int:
        return epochs_for_table(sum(map(sum, (*self.counts, *self.test_counts))))

    def table_schema(self) -> dict[str, Any] | None:
        return self.table.stored(self.scales) if self.table else None

    def load(self) -> Data:
        if (schema := self.table) is None or not self.clients:
            raise BadInput("task = site_tables has no sites; use study.task, after fl.Sites.create or fl.Sites.local")
        if (total := sum(map(sum, (*self.counts, *self.test_counts)))) > MAX_SAMPLES:
            raise BadInput(f"the sites have {total:,} samples; use at most {MAX_SAMPLES:,}")
        labels, groups = len(schema.labels), len(schema.groups)
        own, test = (torch.repeat_interleave(torch.tensor(each).flatten()) for each in (self.counts, self.test_counts))

        def samples(cells: torch.Tensor) -> tuple[Any, torch.Tensor, torch.Tensor]:
            return Withheld(torch.Size((len(cells), len(schema.features)))), cells % labels, cells // labels % groups

        return Data(*samples(own), *samples(test), schema.labels, schema.groups, schema.features,
                    own // (labels * groups), self.favourable, self.clients, validation=schema.validation,
                    times=torch.arange(len(own)))

    def stand_in(self) -> Classification:
        """A task of the same form with a few random samples, on which the model is built and tried."""
        return StandIn(of=self)

    def placed(self, world: World) -> World:
        """The world of the stand-in, with the sites' true sizes and without samples."""
        data = self.load()
        assert data.client is not None
        shards = Shards.of(replace(data, x=torch.empty(len(data.y), 0)), data.client, len(self.clients), world.seed)
        return replace(world.with_task(self, same_loss=True), data=data, public=data, shards=replace(shards, x=data.x))

    def misfits(self, e: Any) -> Iterable[str]:
        return unsupported(e) if self.clients else ()

    def remarks(self, plan: Any) -> Iterable[str]:
        if plan.experiment.own_models:
            yield ("each personalised model is tested on its own site's test samples, not on all as in a simulation; "
                   "compare the two by mean_client")

    def phrase(self) -> str:
        return f"separate tables at the sites {listed(self.clients) if self.clients else 'of a study'}"


class StandIn(Classification):
    name = "site_tables"

    of: SiteTables

    def load(self) -> Data:
        data, index = self.of.load(), torch.arange(64 * len(self.of.clients))
        x, y, group = torch.randn(len(index), data.x.shape[1]), index % len(data.labels), index % len(data.groups)
        return replace(data, x=x, y=y, group=group, test_x=x, test_y=y, test_group=group, client=index // 64,
                       times=None)
