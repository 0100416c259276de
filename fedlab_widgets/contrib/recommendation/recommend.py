"""Top-k recommendations from a recorded run, with the IDs of the user's table."""

from __future__ import annotations

from collections.abc import Iterable
from numbers import Integral
from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor

from ...core.errors import BadInput
from ...core.identifiers import matcher
from ...core.threads import one_thread
from ...core.types import RunState
from ...core.user_code.cpu_only import cpu_only
from ...engine.plan import Plan
from ...parts.task.ranking_metrics import top_items
from ...parts.task.recommendation import Recommendation, Split
from ...readers.user_arrays import without_tensors
from ...runs.store.run_folder import BEST, SNAPSHOT, RunFolder
from ...runs.store.stored_run import StoredRun
from ...runs.store.supplied_objects import supplied
from ...runs.store.trained_model import restored

if TYPE_CHECKING:
    import pandas as pd

EXCLUDED: dict[str, tuple[Split, ...]] = {"all": ("train", "validation", "test"), "known": ("train", "validation"),
                                          "none": ()}


def recommend(run: StoredRun, users: Any, k: int | None, history: Any, exclude: str, best: bool,
              objects: dict[str, Any]) -> pd.DataFrame:
    """See `Run.recommend`."""
    import pandas as pd

    task = run.experiment.task
    if not isinstance(task, Recommendation):
        raise BadInput(f"task = {task._title} of this run has no items to recommend; use run.predict, or run the "
                       "recipe 'federated-mf'")
    k = task.k if k is None else k
    if isinstance(k, bool) or not isinstance(k, Integral) or k < 1:
        raise BadInput(f"k = {k!r} must be a positive integer")
    if exclude not in list(EXCLUDED):
        raise BadInput(f"exclude = {exclude!r} must be one of {', '.join(map(repr, EXCLUDED))}")
    if users is not None and history is not None:
        raise BadInput("users and history are both given; pass users of the training table, or one new user's history")
    pairs = task.pairs()
    user_ids, item_ids = pd.Index(pairs.users), pd.Index(pairs.items)

    def ranked(scores: Tensor, excluded: Tensor, who: Tensor | None) -> pd.DataFrame:
        top = top_items(scores, excluded, int(k))
        row, rank = (top >= 0).nonzero(as_tuple=True)
        return pd.DataFrame(({} if who is None else {"user": user_ids[who[row].numpy()]}) | {
            "rank": rank.numpy() + 1, "item": item_ids[top[row, rank].numpy()],
            "score": scores[row, top[row, rank]].double().numpy()})

    with one_thread(), cpu_only(run.events):
        if history is not None:
            items = _indices(history, pairs.items, "history contains the item {}, which is not in the training table; "
                                                   "leave it out")
            scores = _for_history(*_trained(run, best, objects), items)
            excluded = torch.isin(torch.arange(len(scores)), items) & (exclude != "none")
            return ranked(scores[None], excluded[None], None)
        chosen = torch.arange(len(user_ids)) if users is None else _indices(
            users, pairs.users, "user {} has no interactions in the training table; pass the items of a new user as "
                                "history=[...], or history=[] for the most popular items")
        if not len(chosen):
            raise BadInput("users is empty; pass user IDs, or leave it out for all users")
        plan, state = _trained(run, best, objects)
        return pd.concat([ranked(task.scores(plan, state, some), task.mask(plan.world, some, EXCLUDED[exclude]), some)
                          for some in task.blocks(plan.world, chosen)], ignore_index=True)


def _indices(given: Any, ids: list[Any], unknown: str) -> Tensor:
    """The distinct indices of one ID or several, in the given order. `unknown` is the error for any other value."""
    given = without_tensors(given)
    given = given.tolist() if hasattr(given, "tolist") else given
    values = given if isinstance(given, Iterable) and not isinstance(given, str) else [given]
    index = {str(name): i for i, name in enumerate(ids)}
    find, found = matcher(index), {}
    for value in values:
        if (name := find(value)) is None:
            raise BadInput(unknown.format(f"{value!r:.60}"))
        found[name] = index[name]
    return torch.tensor(list(found.values()), dtype=torch.int64)


def _for_history(plan: Plan, state: RunState, items: Tensor) -> Tensor:
    local = plan.experiment.local
    if not len(items):
        return Recommendation.popularity(plan.world)
    scores = local.history_scores(plan, state, items) if hasattr(local, "history_scores") else None
    if scores is None:
        raise BadInput(f"local = {local._title} ranks only for users of the training table; pass history=[] for the "
                       "most popular items, or run the recipe 'federated-mf'")
    return scores


def _trained(run: StoredRun, best: bool, objects: dict[str, Any]) -> tuple[Plan, RunState]:
    folder = RunFolder.open(run.path)
    e = supplied(folder, run.experiment, objects, strict=True, used=("net",))
    if best and not e.evaluate.keeps_best:
        raise BadInput("best = True, but the best round's model was not saved; run with "
                       "evaluate=fl.Evaluation(keep_best=True)")
    return restored(folder, e, BEST if best else SNAPSHOT)
