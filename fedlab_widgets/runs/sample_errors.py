"""The error of a run's model on each held-out sample, beside the sample's attributes."""

from __future__ import annotations

from collections.abc import Generator
from typing import TYPE_CHECKING, Any

import numpy as np
import torch
from torch import Tensor

from ..core.data.client_data import Data, load_batch
from ..core.data.lazy_inputs import LazyInputs
from ..core.data.scores import unscaled
from ..core.data.targets import class_scores, evaluation_batch
from ..core.data.thresholds import with_thresholds
from ..core.errors import BadInput
from ..core.threads import one_thread
from ..core.user_code.cpu_only import cpu_only
from ..core.world import World
from ..disparity.slices import NOT_PRIVATE, SampleErrors, Slices, discover
from ..engine.build_world import rows_of, split_task
from ..engine.plan import Plan
from ..parts.task.recommendation import Recommendation
from ..readers.tables.original_columns import original_columns
from .report.headline_metric import headline_of
from .store.stored_run import StoredRun
from .store.trained_model import restored

if TYPE_CHECKING:
    import pandas as pd

METRICS = {"classification": "error rate", "regression": "mean absolute error"}


def slices_in_steps(run: StoredRun, on: str | None = None, attributes: pd.DataFrame | None = None,
                    **search: Any) -> Generator[float, None, Slices]:
    """`Run.slices`, which yields the fraction done of predicting and then of searching."""
    run._supply({})
    return (yield from discover((yield from sample_errors(run, on, attributes)), **search))


def sample_errors(run: StoredRun, on: str | None,
                  attributes: pd.DataFrame | None) -> Generator[float, None, SampleErrors]:
    """Evaluate the last checkpoint as the run does: with each client's own model and thresholds."""
    e = run.experiment
    if on not in (None, "validation", "test"):
        raise BadInput(f"on = {on!r:.40} must be 'validation' or 'test'")
    if isinstance(e.task, Recommendation):
        raise BadInput("this run ranks items, so its samples have no errors to compare; see run.clients for the recall "
                       "of each user")
    if not headline_of(e, run.events).predicts:
        raise BadInput(f"the result of {e.name} is not a predictor, so its samples have no errors to compare; see "
                       "run.history")
    on_cpu = cpu_only(run.events)
    with one_thread(), on_cpu:
        plan, state = restored(run._folder, e)
        offsets = plan.logit_offsets(state)
    world, data, shards = plan.world, plan.world.data, plan.world.shards
    personal = e.own_models or offsets is not None and bool((offsets != offsets[0]).any())
    shared_model = world, state.model[None]
    if world.pooled_panel is not None:
        with one_thread(), on_cpu, torch.no_grad():
            personal, shared_model = False, plan.predictors(state, plan.panel)
    rows, clients = _validation_samples(plan, personal)
    on = on or ("validation" if len(rows) else "test")
    if on == "test":
        if personal:
            raise BadInput("on = 'test' needs one model for all clients, but this run has personalised models or "
                           "thresholds; use on='validation', with a task that has validation samples")
        rows = torch.arange(len(data.test_y))
    if not len(rows):
        raise BadInput(f"this run has no {on} samples; create the task with {on}=0.2")
    x, y, group = (data.test_x, data.test_y, data.test_group) if on == "test" else (shards.x, shards.y, shards.group)
    frame, optional = _attributes(run, plan, rows, clients if on == "validation" else None, attributes)

    errors: list[Tensor] = []
    done = 0
    ids, counts = clients.unique_consecutive(return_counts=True)
    for client, own in zip(ids.split(1), rows.split(counts.tolist()), strict=True) if personal else [(None, rows)]:
        with one_thread(), on_cpu, torch.no_grad():
            reader, (model,) = shared_model if client is None else plan.predictors(state, client)
        place = 0 if client is None else int(torch.searchsorted(plan.panel, client))
        for batch in _batches(world, x, y, own):
            yield done / len(rows)
            with one_thread(), on_cpu, torch.no_grad(), world.seeded("evaluation", state.round, len(errors)):
                errors.append(_errors(reader, model, x, y, batch,
                                      None if offsets is None else offsets[place, group[batch]]))
            done += len(batch)
    found = torch.cat(errors).numpy()
    if not np.isfinite(found).all():
        raise BadInput(f"the model's error is not finite on {(~np.isfinite(found)).sum():,} samples; lower local.lr "
                       "and train again")
    return SampleErrors(frame, found, METRICS.get(data.kind, "mean loss"), f"{on} samples", optional, NOT_PRIVATE)


def _validation_samples(plan: Plan, personal: bool) -> tuple[Tensor, Tensor]:
    """Rows of the shards, and the client of each. Clients that share their samples are counted once."""
    shards = plan.world.shards.before_pooling
    ids = plan.panel[plan.scored_clients] if personal else torch.arange(shards.clients)
    ids = ids[shards.rows[ids] > shards.train[ids]]
    ids = ids[torch.as_tensor(np.sort(np.unique(shards.offsets[ids].numpy(), return_index=True)[1]))]
    rows, place = plan.world.shards.held_out_before_pooling(ids)
    return rows, ids[place]


def _batches(world: World, x: Tensor | LazyInputs, y: Tensor, rows: Tensor) -> list[Tensor]:
    if isinstance(x, LazyInputs):
        return [rows[positions] for positions in x[rows].batches()]
    outputs = y.shape[1:].numel() * len(world.data.labels)
    return [*rows.split(evaluation_batch(x.shape[1:].numel(), outputs, x.dim() > 2 or world.reads_tokens))]


def _errors(world: World, model: Tensor, x: Tensor | LazyInputs, y: Tensor, rows: Tensor,
            offsets: Tensor | None) -> Tensor:
    """Of each sample: whether it is misclassified, its absolute error in the target's units, or else its loss."""
    data, count = world.data, len(rows)
    inputs, targets = load_batch(x, y, rows.repeat(2) if count < world.min_batch else rows)
    outputs = world.read(model, inputs)
    if data.kind == "classification":
        scores = class_scores(outputs, len(data.labels), data.probabilities)[:count]
        return with_thresholds(scores, offsets).argmax(1) != targets[:count].flatten()
    if data.kind == "regression" and outputs.numel() == targets.numel():
        errors = (outputs.reshape(targets.shape) - targets).abs()
        errors = unscaled(errors, [0.0], data.target_std) if data.target_std else errors
    else:
        errors = world.losses(outputs[None], targets[None])[0]
    return errors.double().reshape(len(targets), -1).mean(1)[:count]


def _attributes(run: StoredRun, plan: Plan, rows: Tensor, clients: Tensor | None,
                given: pd.DataFrame | None) -> tuple[pd.DataFrame, tuple[str, ...]]:
    """The table of the samples, and its optional columns. Test samples have no `clients`."""
    import pandas as pd

    e, world = plan.experiment, plan.world
    data = rows_of(split_task(e))   # before the partition has transformed any features
    if clients is None:
        x, y, group, index = data.test_x, data.test_y, data.test_group, rows
    else:
        assert world.shards.source is not None
        x, y, group, rows = data.x, data.y, data.group, world.shards.source[rows]
        index = rows if data.index is None else data.index[rows]
        if (index < 0).any():   # a separate validation set, whose samples are numbered as the test set's are
            index = rows - len(data.training_rows)
    frame = pd.DataFrame(index=range(len(rows))) if world.reads_tokens else original_columns(data, x, rows)
    is_table, roles = bool(frame.shape[1]), (run._folder.schema() or {}).get("roles", {})
    if given is not None:
        for name, column in _given(given, data, clients is None).iloc[index.numpy()].items():
            frame[name] = column.array

    def add(name: str, values: Any, codes: Tensor) -> str:
        frame[name] = pd.Series(np.array(values, dtype=object)[codes.long().numpy()], dtype="category")
        return name

    def free(name: str) -> str:
        return name if name not in frame else free(f"{name} (run)")

    sensitive = roles.get("sensitive") or str(getattr(e.task, "sensitive", "") or free("group"))
    sensitive = sensitive if isinstance(sensitive, str) else ", ".join(sensitive)
    if len(data.groups) > 1 and sensitive not in frame:
        add(sensitive, (*data.groups, None), group[rows])
    if clients is not None:
        ids, codes = clients.unique(return_inverse=True)
        names = plan.client_names
        add(free("client"), [names[i] if names else str(i) for i in ids.tolist()], codes)
    # In a table, "the rare class" would be the first finding and hide those that describe people.
    label = [add(free("label"), data.labels, y[rows].flatten())] if data.kind == "classification" else []
    return frame.set_axis(pd.Index(index.numpy(), name="sample")), tuple(label * is_table)


def _given(attributes: Any, data: Data, on_test_set: bool) -> pd.DataFrame:
    import pandas as pd

    size = data.source_size or len(data.y)
    if not isinstance(attributes, pd.DataFrame) or len(attributes) != size:
        found = f"has {len(attributes):,} rows" if isinstance(attributes, pd.DataFrame) else "is not a DataFrame"
        raise BadInput(f"attributes {found}; pass a DataFrame with one row for each of the {size:,} samples that the "
                       "task was made from, in their order")
    if data.index is not None and (data.index < 0).any():
        raise BadInput("attributes describes the training data, and the task has a separate validation set; leave it "
                       "out, or give validation= as a mask")
    if on_test_set:
        raise BadInput("attributes describes the clients' samples, not the test set; use on='validation', with a task "
                       "that has validation samples")
    return attributes
