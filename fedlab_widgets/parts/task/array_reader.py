"""Fills the table of samples from arrays or tensors."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any

import numpy as np

from ...core.data.class_values import has_text_labels
from ...core.errors import BadInput
from ...core.identifiers import alike
from ...core.spec.keywords import keyword_hints
from ...readers import splits
from ...readers.report import warn_user
from ...readers.samples.sample_table import SampleTable, declared_order, one_group_each
from ...readers.samples.splitting import Splitting, without_gaps
from ...readers.unlabelled import is_unlabelled
from ...readers.user_arrays import without_tensors
from .array_fields import features, per_sample
from .arrays import UNTITLED, Arrays, earlier_read_as
from .objective import Options
from .table_task import Arguments, TableTask, table_task

FAR = 100.0  # values of a feature beyond which steps are too long for the others


@keyword_hints()
def from_arrays(
    X: Any,
    y: Any = None,
    group: Any = None,
    client: Any = None,
    name: str = UNTITLED,
    favourable: Any = None,
    keep_rows: bool | None = None,
    *,
    test: Any = None,
    validation: Any = 0.2,
    kind: str | None = None,
    loss: Any = None,
    metrics: Any = None,
    higher_is_better: bool | None = None,
    scale_targets: bool | None = None,
    output: Any = None,
    probabilities: bool | None = None,
    class_axis: int | None = None,
    unlabelled: Any = None,
    split_by_time: Any = None,
    split_by_id: Any = None,
    positive: Any = None,
) -> Arrays:
    """Create a task from arrays or tensors.

    Class labels, groups and clients may be numbers or strings. Their sorted values become their names; an ordered
    categorical keeps its order. Samples without a target, client, time or ID are left out, with a warning. Those
    without a group train, but count in no metric or mitigation.

    In a split by time or ID, `test` and `validation` are rounded to whole times or IDs, so a client with only one has
    no validation samples. Times give one cutoff for the whole test set, and `split_by_time=True` one per client. If the
    classes come in long blocks, so that a class would be on only one side, each client's classes are cut separately.

    Args:
        X: Features, shape [n, ...].
        y: Targets, shape [n, ...]; None for unlabelled data, which only a clustering can use.
        group: The sensitive attribute, shape [n], or [n, k] for the combinations of several. It is not a feature
            unless X contains it too.
        client: The client of each sample, shape [n]. If given, these are the experiment's clients.
        name: Display name of the dataset. It affects no result.
        favourable: The class that is good to get, which gaps and mitigations need; by default only 1, True or yes.
        keep_rows: True saves a copy of the data in run folders. By default none is saved, so
            resuming in another process needs the same arrays again. False also keeps the features of `fl.Pretrained`
            out of your cache folder.
        test: `(X, y)`, `(X, y, group)`, X if there is no y, a boolean mask, or the fraction to split off (default 0.2).
            For results by client, end the tuple with each sample's client, or give `{client: (X, y)}`.
        validation: The fraction of each client's samples that is held out (may be 0), or samples as for `test`.
        scale_targets: Train on standardised regression targets; metrics and `run.predict` stay in the target's units.
            On by default unless `loss` is given or the model's outputs are bounded, as by a sigmoid.
        kind: The type of target, as in `from_datasets`.
        loss: The training loss, as in `from_datasets`.
        metrics: The metrics to record, as in `from_datasets`.
        higher_is_better: The direction of the primary metric, if its name does not imply it.
        output: Selects the prediction among a model's outputs, as in `from_datasets`.
        probabilities: Whether the model returns probabilities instead of logits.
        class_axis: The class axis of per-token outputs, 1 or -1, if their shape is ambiguous.
        unlabelled: The label of samples that have none, such as -1. Only semi-supervised methods get them. By default
            every label is a class, with a warning for -1 beside two or more others; False confirms that it is one.
        split_by_time: The time of each sample, or True for their order within each client. The latest samples become
            the test set and each client's validation samples. False confirms that a random split is right.
        split_by_id: The ID of each sample, such as its patient, or True for equal features. Each ID is in only one of
            the training, validation and test sets, and at one simulated client. False confirms a random split.
        positive: The class that precision, recall and F1 score. Of two classes, by default `favourable`.

    Returns:
        The task, for `fl.Experiment(task=...)`.

    Raises:
        BadInput: For unequal lengths, missing features, fewer than 10 samples, a single class, or an unknown
            `favourable` or `positive`.

    Example:
        >>> import numpy as np
        >>> task = from_arrays(np.eye(20), np.arange(20) % 2, name="identity")
        >>> task.shape, task.labels
        ((20, 20), ('0', '1'))
    """
    test, validation, split_by_time, split_by_id = map(without_tensors, (test, validation, split_by_time, split_by_id))
    options = Options(kind, loss, metrics, higher_is_better, output, probabilities, class_axis, positive)
    x, integer_inputs = features("X", X)
    group = one_group_each(group)
    table = SampleTable(
        x,
        target=None if y is None else per_sample("y", y, len(x), scalar=False, gaps=True),
        group=None if group is None else per_sample("group", group, len(x), gaps=True),
        client=None if client is None else per_sample("client", client, len(x), gaps=True),
        order=declared_order(target=y, group=group, client=client),
    )
    splitting = Splitting(
        _held_out("test", test, table, unlabelled),
        _held_out("validation", validation, table, unlabelled),
        split_by_time,
        split_by_id,
        unlabelled,
        other_form="(X, y), ",
    )
    arguments = Arguments(name, keep_rows, splitting, options, favourable, scale_targets)

    def read(complete: SampleTable, of_complete: Splitting, options: Options = options) -> TableTask:
        return table_task(complete, replace(arguments, splitting=of_complete, options=options))

    complete, of_complete = without_gaps(table, splitting)
    made = read(complete, of_complete)
    if complete is not table:
        earlier_read_as(made.task, lambda: read(*without_gaps(table, splitting, needs_group=True)).task.sha256)
        # Still earlier versions took "" and NaN among strings for names.
        earlier_read_as(made.task, lambda: table_task(table, arguments).task.sha256)
    if options.kind is None and made.task.kind == "regression":  # 0.9 read most numbers as classes
        as_classes = options.with_kind("classification")
        earlier_read_as(made.task, lambda: read(*without_gaps(table, splitting, True), as_classes).task.sha256)
    spellings = [note for column, names in made.names.items() for note in alike(column, names)]
    warn_user(name, [*made.notes, *spellings, *_scale_notes(x, integer_inputs)])
    text_labels = has_text_labels(made.task.labels, complete.target)
    return made.task.model_copy(update={"integer_inputs": integer_inputs, "text_labels": text_labels})


def _scale_notes(x: np.ndarray, integer_inputs: bool) -> Iterator[str]:
    if x.ndim == 2 and (largest := float(max(x.max(), -x.min()))) > FAR:
        yield (
            f"X contains values up to {largest:,.0f}, and unscaled features train poorly; standardise them with "
            "X = (X - X.mean(0)) / X.std(0), or use fl.from_frame, which does so"
            + " (token IDs need no scaling)"
            * integer_inputs
        )


def _held_out(argument: str, given: Any, train: SampleTable, unlabelled: Any) -> Any:
    """`test=` or `validation=` as a table of its labelled samples. A fraction or a mask stays as it is."""
    if isinstance(given, Mapping) and given:
        tables = [_separate_set(f"{argument}[{name!r}]", each, train, name) for name, each in given.items()]
    elif splits.is_pair(given) or train.target is None and getattr(given, "ndim", 0) > 1:
        tables = [_separate_set(argument, given, train)]
    else:
        return given
    samples = SampleTable.joined(tables).numbered()
    samples = samples.only(~is_unlabelled(samples.columns["target"], unlabelled))
    if not len(samples):
        raise BadInput(f"{argument} x has shape {samples.input.shape}. Give at least one labelled sample.")
    return samples if train.target is not None else replace(samples, target=None)


def _separate_set(argument: str, given: Any, train: SampleTable, client: Any = None) -> SampleTable:
    if not splits.is_pair(given):
        given = (given, np.zeros(len(given))) if train.target is None else (given,)
    needed = 2 if train.group is None else 3
    names_clients = train.client is not None and len(given) == needed + 1
    if len(given) != needed and not names_clients:
        raise BadInput(
            f"{argument} has {len(given)} entries. Give (X, y, group) if the task has groups, else (X, y). If it "
            "has clients, the samples' clients may follow."
        )
    x = features(f"{argument} X", given[0])[0]
    y = per_sample(f"{argument} y", given[1], len(x), scalar=False)
    targets = (len(train),) if train.target is None else train.target.shape
    for name, shape, trained in (("x", x.shape, train.input.shape), ("y", y.shape, targets)):
        if shape[1:] != trained[1:]:
            raise BadInput(
                f"{argument} {name} has shape {shape}, but the training data have {trained}. Give at least one "
                "labelled sample, prepared in the same way."
            )
    group = None if train.group is None else per_sample(f"{argument} group", one_group_each(given[2]), len(x))
    if names_clients:
        client = per_sample(f"{argument} client", given[-1], len(x))
    return SampleTable(x, y, group=group).of_client(client)
