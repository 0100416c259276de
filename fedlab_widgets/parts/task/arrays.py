"""A task on the user's own arrays. The spec names and fingerprints them; the rows stay in this process (and, when that
is wanted and they are small, in the run folder)."""

from __future__ import annotations

import ast
import dataclasses
import hashlib
import warnings
from collections import deque
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Any, NamedTuple
from weakref import WeakValueDictionary, finalize

import numpy as np
import torch
from pydantic import Field, PrivateAttr

from ...core.data.client_data import Data, Unlabelled, held_out_together
from ...core.data.public_sizes import Sizes, training_size
from ...core.errors import BadInput
from ...core.identifiers import alike
from ...core.spec.keywords import keyword_hints
from ...core.spec.part import OMIT_DEFAULT, part
from ...core.spec.spec_text import Call
from ...readers import splits
from ...readers.client_names import CLIENT_NAMES, names_as_arrays, names_for_spec, names_in_arrays
from ...readers.dependent_samples import has_copies, has_windows, leak_note, split_keys
from ...readers.features import IMAGE_BACKBONE
from ...readers.held_out_clients import TEST_CLIENT, client_codes
from ...readers.images.photos import DIGESTS, PhotoSet, photo_inputs
from ...readers.report import REPORTS, Report
from ...readers.unlabelled import is_unlabelled, links, marker_notes
from . import array_fields, simulated_sites
from .array_fields import encoded, per_sample
from .base import NODE
from .held_out_arrays import HeldOutArrays, separate_set, validation_rows, with_validation_samples
from .noisy_evaluation import noise_notes
from .objective import Options
from .supervised import NO_TARGETS, Supervised


class Rows(dict):
    """The rows behind a task, by field name: they go with the last task that needs them, but for the last few."""

    title: str = ""
    # Each registers the rows that an earlier version made of the same input, and returns their fingerprint.
    read_as_earlier: tuple[Callable[[], str], ...] = ()
    earlier: dict[str, Rows] | None = None
    photos: PhotoSet | None = None   # if this process has read them from image files


_ROWS: WeakValueDictionary[str, Rows] = WeakValueDictionary()
_LAST: deque[Rows] = deque(maxlen=3)   # whoever makes a task anew in a later cell has them still
SCHEMAS: dict[str, dict] = {}   # of the tasks that were made from tables, by fingerprint; see `table_schema`
MOST_EARLIER = 7   # each holds on to its input, and a task may be made many times
SPLIT_KEYS = ("times", "ids", "held_out")
UNTITLED = "my data"
FAR = 100.0        # numbers of a feature beyond which steps are too long for the others


class TableFeatures(NamedTuple):
    """The `X` of a table, whose reader has scaled the features and checked the spelling of all values."""

    x: np.ndarray


@dataclasses.dataclass(frozen=True)
class _Own:
    """The schema of one task object. Tables with other names or units can have the same rows and fingerprint."""

    schema: dict | None = dataclasses.field(default=None, compare=False)


@part
class Arrays(Supervised):
    """Your own data, created by `fl.from_arrays`, `fl.from_frame`, `fl.from_file` or `fl.from_folder`.

    Do not construct it directly. Features are float32 [n, ...]; targets, groups and clients are used as given. Unless
    the data define a test set, a fifth of the samples, stratified by class, is split off. Images are stored as bytes
    and scaled from -1 (black) to 1 (white).

    Raises BadInput if the data with this fingerprint are neither in this process nor in the run folder. Source: the
    user.
    """

    label = "Your data"

    title: str = Field("my data", description="display name of the dataset")
    sha256: str = Field("", description="fingerprint of the data")
    split: str = Field("", pattern="^[0-9a-f]*$", description="seed of an earlier version's test split")
    appended: int = Field(0, ge=0, description="number of samples in a separate test set, which are stored last")
    used: str = Field("", repr=False, description="which rows of a frame became samples, if some were dropped")
    integer_inputs: bool = Field(False, description="whether the features were given as integers")
    keep_rows: bool = Field(True, description="save a copy of the data in run folders if it is under 50 MB")
    made_by: str = Field("fl.from_arrays with the same arrays", description="the call that recreates the task")
    ids_of_copies: bool = Field(False, title="IDs of copies", json_schema_extra=OMIT_DEFAULT,
                                description="whether the IDs mark only equal samples, as with split_by_id=True")
    noisy_counts: bool = Field(False, title="noisy counts", json_schema_extra=OMIT_DEFAULT,
                               description="for simulated sites: whether each evaluation gets the noise of real ones")

    image_bits: int = Field(0, ge=0, le=16, title="image bits", json_schema_extra=OMIT_DEFAULT,
                            description="the bits in use in 16-bit image files; 0 if there were none")
    memory_only: bool = Field(False, title="memory only", json_schema_extra=OMIT_DEFAULT,
                              description="for image files: whether not even their features may be written to disk")
    byte_texts: bool = Field(False, title="byte texts", json_schema_extra=OMIT_DEFAULT,
                             description="whether the features are the bytes of short texts")

    _own: _Own = PrivateAttr(_Own())

    def model_post_init(self, _context):
        hold(self)

    def model_copy(self, **how):
        return hold(super().model_copy(**how))

    @property
    def names_clients(self) -> bool:
        """Whether the data assign each sample to a client."""
        return bool(self.clients) or has_rows(self) and "client" in _ROWS[self.sha256]

    def _sizes(self, in_persons: bool = False) -> Sizes:
        if not self.shape:
            return Sizes()
        rows = _ROWS.get(self.sha256, {})
        ids, client = rows.get("ids"), rows.get("client")
        if in_persons and ids is not None:
            samples = training_size(len(np.unique(ids)))
        else:
            samples = training_size(self.shape[0], self.appended)
        return Sizes(samples, shape=() if self.byte_texts else self.shape[1:], classes=max(len(self.labels), 2),
                     clients=len(self.clients) if client is None else int(client.max()) + 1,
                     is_scaled=schema_of(self) is not None,
                     adapts_epochs=self.kind in ("classification", "regression", "multilabel"))

    @property
    def reader_arguments(self) -> dict[str, str]:
        try:
            call = ast.parse(self.made_by, mode="eval").body
        except SyntaxError:   # it describes a call that had only objects
            return {}
        keywords = call.keywords if isinstance(call, ast.Call) else []
        return {keyword.arg: ast.unparse(keyword.value) for keyword in keywords if keyword.arg}

    @property
    def outside_fingerprint(self) -> bytes | None:
        owners = _ROWS.get(self.sha256, {}).get(TEST_CLIENT)
        return None if owners is None else owners.tobytes()

    @property
    def _client_names(self) -> tuple[str, ...]:
        return self.clients or names_in_arrays(rows_of(self))

    def load(self):
        rows = rows_of(self)
        x, y, group = (torch.from_numpy(rows[name]) for name in ("x", "y", "group"))
        test = self._test_mask()
        y = self.scaled(y)
        y = y.float() if y.is_floating_point() else y
        client = torch.from_numpy(rows["client"])[~test] if "client" in rows else None
        given = splits.unpacked(self.used) if self.used else np.ones(len(y) - self.appended, dtype=bool)
        of_given = {"index": given.nonzero()[0]} | {name: rows[name] for name in SPLIT_KEYS if name in rows}
        trained = {name: torch.from_numpy(values)[~test[:len(values)]] for name, values in of_given.items()}
        unlabelled = None
        if "unlabelled_x" in rows:
            unlabelled = Unlabelled(*(torch.from_numpy(rows[f"unlabelled_{field.name}"])
                                      for field in dataclasses.fields(Unlabelled))).beside(~test)
        test_client = None if client is None else torch.from_numpy(rows.get(TEST_CLIENT, rows["client"][test.numpy()]))
        data = Data(_floats(x[~test]), y[~test], group[~test], _floats(x[test]), y[test], group[test], client=client,
                    source_size=len(given), integer_inputs=self.integer_inputs, **trained, unlabelled=unlabelled,
                    columns=tuple((schema_of(self) or {}).get("columns", ())), **self.data_fields(),
                    test_client=test_client,
                    test_index=None if self.appended else torch.from_numpy(of_given["index"])[test])
        held = {name.removeprefix("validation_"): torch.from_numpy(values) for name, values in rows.items()
                if name.startswith("validation_")}
        if not held:
            return data
        return with_validation_samples(data, held | {"x": _floats(held["x"]), "y": self.scaled(held["y"]).to(y.dtype)})

    @property
    def has_byte_texts(self) -> bool:
        return self.byte_texts

    @property
    def image_file_schema(self) -> dict[str, Any] | None:
        if len(self.shape) != 4 or not self.made_by.startswith("fl.from_folder"):
            return None
        return {"shape": [*self.shape[1:]], "bits": self.image_bits, "range": [-1, 1]}

    def backbone_inputs(self, data):
        rows = rows_of(self)
        if DIGESTS not in rows:
            return super().backbone_inputs(data)
        return photo_inputs(rows[DIGESTS], self._test_mask().numpy(), self.image_bits, lambda: rows.photos)

    @property
    def default_backbone(self) -> str:
        return IMAGE_BACKBONE if self.image_file_schema and self.labels else ""

    @property
    def caches_features(self) -> bool:
        return self.keep_rows or self.image_file_schema is not None and not self.memory_only

    def external_files(self) -> dict[str, str]:
        """The fingerprint of any original images. The task's own covers only the resized ones."""
        digests = _ROWS.get(self.sha256, {}).get(DIGESTS)
        return {} if digests is None else {f"an image of task = {self.title!r}": hashlib.sha256(digests).hexdigest()}

    def table_schema(self):
        return schema_of(self)

    @property
    def has_noisy_counts(self) -> bool:
        return self.noisy_counts

    @property
    def has_ids_of_copies(self) -> bool:
        return self.ids_of_copies

    def site_sizes(self, in_persons: bool = False) -> torch.Tensor:
        """For simulated sites, as `SiteTables.site_sizes`."""
        return simulated_sites.site_sizes(rows_of(self), in_persons)

    def problems_with_data(self, plan):
        yield from super().problems_with_data(plan)
        if self.noisy_counts:
            yield from simulated_sites.preview_problems(plan)

    def remarks(self, plan):
        yield from super().remarks(plan)
        if self.noisy_counts:
            yield from noise_notes(plan)

    def privacy_unit(self, load):
        if not self.made_by.startswith("fl.from_graph"):
            return super().privacy_unit(load)
        return NODE

    def _test_mask(self) -> torch.Tensor:
        rows = rows_of(self)
        if "test" in rows:
            return torch.from_numpy(rows["test"])
        if self.stratified:
            classes = rows["y"] if self.kind == "classification" else None
            return splits.random_mask(0, len(rows["y"]), self.test_share, classes)
        return splits.random_mask(int((self.split or self.sha256)[:15], 16), len(rows["y"]), self.test_share)

    def with_scaled_targets(self) -> Arrays:
        """The task that standardises its targets with the statistics of those outside the test set."""
        return self.model_copy(update=array_fields.scaling(rows_of(self)["y"][~self._test_mask().numpy()]))

    @property
    def report(self) -> Report | None:
        """What was left out of the source frame, file or folder, and why.

        None for arrays, and for a task that was created in another process.
        """
        return REPORTS.get(self.sha256)

    def _as_call(self) -> Call:
        reader = self.made_by.partition("(")[0].partition(" ")[0].removeprefix("fl.")
        settings = type(self).model_fields.keys() - Arrays.model_fields.keys()   # those of a subclass
        return self._reader_call(reader, self.title, *settings)

    def phrase(self):
        return f"the dataset “{self.title}” ({' × '.join(map(str, self.shape))}, SHA-256 {self.sha256[:12]}…)"


@keyword_hints()
def from_arrays(X, y=None, group=None, client=None, name: str = UNTITLED, favourable=None, keep_rows: bool = True, *,
                test: Any = None, validation: Any = 0.2, kind: str | None = None, loss: Any = None,
                metrics: Any = None, higher_is_better: bool | None = None, scale_targets: bool | None = None,
                output: Any = None, probabilities: bool | None = None, class_axis: int | None = None,
                unlabelled: Any = None, split_by_time: Any = None, split_by_id: Any = None,
                positive: Any = None) -> Arrays:
    """Create a task from arrays or tensors.

    Class labels, groups and clients may be numbers or strings. Their sorted values become their names; an ordered
    categorical keeps its order.

    In a split by time or ID, `test` and `validation` are rounded to whole times or IDs, so a client with only one has
    no validation samples. Times give one cutoff for the whole test set, and `split_by_time=True` one per client. In a
    table, rows without a time or ID are left out.

    Args:
        X: Features, shape [n, ...].
        y: Targets, shape [n, ...]; None for unlabelled data, which only a clustering can use.
        group: The sensitive attribute, shape [n]. It is not a feature unless X contains it too.
        client: The client of each sample, shape [n]. If given, these are the experiment's clients.
        name: Display name of the dataset. It affects no result.
        favourable: The class that fairness metrics count as positive; by default the second of two.
        keep_rows: Save a copy of the data in run folders if it is under 50 MB. Without a copy, resuming in another
            process needs the same arrays again. It does not change the fingerprint.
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
            the training, validation and test sets. False confirms that a random split is right.
        positive: The class that precision, recall and F1 score. Of two classes, by default `favourable`.

    Returns:
        The task, for `fl.Experiment(task=...)`.

    Raises:
        BadInput: For unequal lengths, missing values, fewer than 10 samples, a single class, or an unknown
            `favourable` or `positive`.

    Example:
        >>> import numpy as np
        >>> task = from_arrays(np.eye(20), np.arange(20) % 2, name="identity")
        >>> task.shape, task.labels
        ((20, 20), ('0', '1'))
    """
    options = Options(kind, loss, metrics, higher_is_better, output, probabilities, class_axis)
    x, integer = array_fields.features("X", X.x if isinstance(X, TableFeatures) else X)
    given = {"x": x, "y": np.zeros(len(x)) if y is None else per_sample("y", y, len(x), scalar=False),
             "group": np.zeros(len(x), int) if group is None else per_sample("group", group, len(x))}
    holder = None if client is None else per_sample("client", client, len(x))
    keys = split_keys(split_by_time, split_by_id, x)
    if split_by_id is True:   # numbered by position, since the order of their hashes changes with any feature
        hashed = keys["ids"]
        keys["ids"] = np.unique(hashed, return_index=True)[1].argsort().argsort()[hashed]
    every = given | keys | {"client": holder}
    entries = [field for field, values in (("y", y), ("group", group), ("client", client)) if values is not None]
    test_set = separate_set("test", test, given, entries, unlabelled)
    validation_set = separate_set("validation", validation, given, entries, unlabelled)
    labelled, validated = ~is_unlabelled(given["y"], unlabelled), np.zeros(len(x), dtype=bool)
    if validation_set is None and not splits.is_share(validation):
        validated = splits.mask_of(validation, len(x), "(X, y), ", "validation")
        validation_set = HeldOutArrays.of(**given, client=holder, index=np.arange(len(x))).only(validated & labelled)
    validation = 0 if validation_set else validation
    if not (used := labelled & ~validated).all():
        given = {field: values[used] for field, values in given.items()}
        x, holder = given["x"], None if holder is None else holder[used]
    if x.ndim < 2 or len(x) < 10:
        raise BadInput(f"X has shape {x.shape}; pass at least 10 samples, as [samples, features]")
    rows, names = {name: values[used] for name, values in keys.items()}, {}
    marks, notes = splits.marked(dict.fromkeys(holder.tolist() if holder is not None and test is None else ()), None)
    spare = ~labelled & ~validated
    if marks:
        rows["test"] = np.isin(holder, marks)
        spare &= ~np.isin(every["client"], marks)
    elif test_set:
        given = {field: np.concatenate([values, vars(test_set)[field]]) for field, values in given.items()}
        rows["test"] = np.arange(len(given["x"])) >= len(x)
    elif not splits.is_share(test):
        tested = splits.mask_of(test, len(used), "(X, y), ")
        splits.check_disjoint(tested, validated)
        rows["test"], spare = tested[used], spare & ~tested
    elif keys:
        rows["test"], notes = _drawn_by(rows, splits.share_of(test), holder, split_by_time is True)
    rows["x"] = given["x"]
    rows["y"], names["y"], fields = (given["y"], (), NO_TARGETS) if y is None else array_fields.targets(
        given["y"], options)
    rows["group"], names["group"] = encoded(given["group"])
    if client is not None:
        train = np.flatnonzero(~rows["test"]) if "test" in rows else slice(None)
        rows["client"] = np.full(len(rows["y"]), -1, dtype=np.int64)
        rows["client"][train], names["client"] = encoded(holder[train])
        notes += [] if test is None else splits.marked(names["client"], test)[1]
    if marks and all(map(splits.is_split, names["client"])):
        del rows["client"], names["client"]
    untidy = dict(rows), dict(names)
    for field, values in (("y", y), ("group", group), ("client", client)):
        if names.get(field):
            rows[field], names[field] = array_fields.tidied(rows[field], names[field], values)
    if "client" in rows and "test" in rows:
        owners = test_set.client if test_set else holder[rows["test"]]
        rows[TEST_CLIENT], unknown = client_codes(owners, names["client"], "test")
        notes += unknown if test_set else []   # within one column, a client that is only tested is no misspelling
    if len(names["y"]) == 1:
        raise BadInput(f"y contains only one class, {names['y'][0]}; a task needs at least two")
    if names["y"] and "test" in rows:
        array_fields.check_test_classes(rows["y"], rows["test"], names["y"])
    if not keys and (validation or "test" not in rows and splits.share_of(test)):
        if split_by_time is None and has_windows(x.reshape(len(x), -1).T):
            notes.append(leak_note("the samples are overlapping windows", "split_by_time"))
        if split_by_id is None and has_copies(x, rows["y"][:len(x)]):
            notes.append(leak_note("many samples are copies of others", "split_by_id"))
    notes = [*notes, *marker_notes(names["y"], unlabelled)]
    if not isinstance(X, TableFeatures):
        notes += [note for field, found in names.items() for note in alike(field, found)]
    for note in (*notes, *(splits.repeated(rows["x"], rows["y"], rows["test"]) if "test" in rows else ())):
        warnings.warn(f"{name}: {note}", stacklevel=3)
    if x.ndim == 2 and not isinstance(X, TableFeatures) and (far := float(max(x.max(), -x.min()))) > FAR:
        warnings.warn(f"{name}: X contains values up to {far:,.0f}, and unscaled features train poorly; standardise "
                      "them with X = (X - X.mean(0)) / X.std(0), or use fl.from_frame, which does so"
                      + " (token IDs need no scaling)" * integer, stacklevel=3)
    task = task_of(rows, names, name, keep_rows, groups=("all",) if group is None else names["group"],
                   **array_fields.named_classes(favourable, positive, names["y"]),
                   validation=validation, integer_inputs=integer, ids_of_copies=split_by_id is True,
                   test_share=splits.share_of(test), appended=len(rows["x"]) - len(x),
                   used="" if used.all() else splits.packed(used), stratified=True, **fields)
    if names != untidy[1]:
        earlier_read_as(task, lambda: task_of(*untidy, name, keep_rows).sha256)
    if marks:
        earlier_read_as(task, lambda: from_arrays(X, y, group, client, name, test=splits.TEST_SHARE, kind=kind,
                                                  loss=loss, metrics=metrics).sha256)
    if split_by_id is True:
        earlier_read_as(task, lambda: from_arrays(X, y, group, client, name, test=test, kind=kind, loss=loss,
                                                  metrics=metrics, unlabelled=unlabelled, split_by_id=hashed).sha256)
    if spare.any():
        task = with_unlabelled(task, every["x"][spare], links(used, spare, every, rows))
    if validation_set:
        task = with_validation(task, validation_set, names)
    if task.kind == "regression" and (loss is None if scale_targets is None else scale_targets):
        return task.with_scaled_targets().model_copy(update={"scaling_follows_model": scale_targets is None})
    return task


def with_unlabelled(task: Arrays, x: np.ndarray, linked: dict[str, np.ndarray]) -> Arrays:
    """The task that also holds these unlabelled samples, with their `links`. It splits the others in the same way."""
    extended = _extended(task, {f"unlabelled_{name}": values for name, values in {"x": x, **linked}.items()}, {})
    earlier_read_as(extended, lambda: task.sha256)
    return extended


def with_validation(task: Arrays, samples: HeldOutArrays, names: dict[str, tuple[str, ...]]) -> Arrays:
    """The task with the user's validation set. `names` are those that the task was made with, as in `task_of`."""
    more, new_groups, notes = validation_rows(samples, rows_of(task), names)
    if task.kind == "segmentation" and not task.channel_masks:
        counted = samples.y[samples.y != task.ignore_index]
        array_fields.check_classes(task.kind, counted.min(initial=0), counted.max(initial=0), task.outputs)
    for note in notes:
        warnings.warn(f"{task.title}: {note}", stacklevel=4)
    fields = {"validation": 0.0, "validation_samples": len(samples.x), "groups": (*task.groups, *new_groups)}
    return _extended(task, more, {"group": new_groups}).model_copy(update=fields)


def _extended(task: Arrays, more: dict[str, np.ndarray], names: dict[str, tuple[str, ...]]) -> Arrays:
    """The task with further arrays, and a fingerprint that covers them."""
    rows, fingerprint = rows_of(task), _fingerprint(more, names, task.sha256)
    if _LAST and _LAST[-1] is rows:   # one call of a reader takes one place
        _LAST.pop()
    _keep(fingerprint, rows | more).title = task.title
    return task.model_copy(update={"sha256": fingerprint})


def _drawn_by(keys: dict[str, np.ndarray], share: float, client: np.ndarray | None,
              per_client: bool) -> tuple[np.ndarray, list[str]]:
    """The mask of a test set that is split off by time or by ID, and a note on the clients that it takes whole."""
    (name, ranks), = keys.items()
    owner, names = encoded(np.zeros(len(ranks), int) if client is None else client)
    test = held_out_together(torch.from_numpy(owner * per_client), share, 0, **{name: torch.from_numpy(ranks)}).numpy()
    if share and not test.any():
        raise BadInput(f"split_by_{name[:-1]} leaves no test samples; it needs at least two distinct values")
    lost = [names[i] for i in np.setdiff1d(owner[test], owner[~test])]
    return test, [f"clients with only test samples do not train: {splits.some(lost)}"] if lost else []


def task_of(rows: dict[str, np.ndarray], names: dict[str, tuple[str, ...]], title: str, keep_rows: bool,
            favourable: int | None = None, groups: tuple[str, ...] = ("all",), **fields: Any) -> Arrays:
    """The task on rows whose labels, groups and clients are numbers, each the place of its name; see `Arrays.load`."""
    return Arrays(title=title, sha256=kept(rows, names, title), shape=rows["x"].shape, labels=names["y"], groups=groups,
                  clients=names_for_spec(names.get("client", ())), favourable=favourable, keep_rows=keep_rows, **fields)


def kept(rows: dict[str, np.ndarray], names: dict[str, tuple[str, ...]], title: str) -> str:
    """Register rows for the task that is about to be made of them, and return their fingerprint."""
    fingerprint = _fingerprint(rows, names, title)
    _keep(fingerprint, rows | names_as_arrays(names.get("client", ()))).title = title
    return fingerprint


def _fingerprint(rows: dict[str, np.ndarray], names: dict[str, tuple[str, ...]], title: str) -> str:
    digest = hashlib.sha256(repr((names, title)).encode())
    for field, values in sorted(rows.items()):
        if field == TEST_CLIENT:
            continue
        digest.update(f"{field}{values.shape}".encode())
        digest.update(values.reshape(-1))
    return digest.hexdigest()


def _floats(x: torch.Tensor) -> torch.Tensor:
    """Bytes from -1 to 1; other features as they are."""
    return x.float().div_(127.5).sub_(1) if x.dtype == torch.uint8 else x


def rows_of(task: Arrays) -> Rows:
    """The rows behind a task, by field name. Raises BadInput when this process does not have them."""
    if not has_rows(task):
        raise BadInput(f"task = {task.title!r}: the data with fingerprint {task.sha256[:12]}… are not loaded; call "
                       f"{task.made_by} first")
    return _ROWS[task.sha256]


def rows_behind(parts: Iterable[object]) -> list[tuple[Arrays, dict[str, np.ndarray]]]:
    """The arguments of `put_rows` that another process needs for these parts."""
    tasks = {task.sha256: task for task in parts if isinstance(task, Arrays)}
    return [(task, dict(rows_of(task))) for task in tasks.values()]


def schema_of(task: Arrays) -> dict | None:
    """The schema of the table that a task was made from; None for a task made otherwise or in another process."""
    return task._own.schema or SCHEMAS.get(task.sha256)


def put_schema(task: Arrays, schema: dict) -> None:
    """Attach a schema to a task and its future copies. A task that is rebuilt from its spec finds the latest."""
    task._own, SCHEMAS[task.sha256] = _Own(schema), schema


def hold(task: Arrays) -> Arrays:
    """The same task; as long as it lives, so do its rows, where they are here."""
    if task.sha256 in _ROWS:   # what a finaliser is given lives until it runs
        finalize(task, id, _ROWS[task.sha256]).atexit = False
    return task


def _keep(fingerprint: str, rows: dict[str, np.ndarray]) -> Rows:
    held = _ROWS.get(fingerprint)
    if held is None:
        _ROWS[fingerprint] = held = Rows(rows)
    elif TEST_CLIENT in rows and (rows[TEST_CLIENT] >= 0).any():   # the user may have corrected a client's name
        held[TEST_CLIENT] = rows[TEST_CLIENT]
    if CLIENT_NAMES in rows:   # the copy in an earlier release's run folder lacks them
        held[CLIENT_NAMES] = rows[CLIENT_NAMES]
    if DIGESTS in rows and held.photos is None:
        held[DIGESTS] = rows[DIGESTS]
    _LAST.append(held)
    return held


def has_rows(task: Any) -> bool:
    """Whether the data can be had: of one's own rows only in a process that has them."""
    if not isinstance(task, Arrays):
        return getattr(task, "available", True)
    return task.sha256 in _ROWS or any(task.sha256 in _earlier(rows) for rows in list(_ROWS.values())
                                       if rows.title == task.title)


def same_data(task: Any, fingerprint: str) -> bool:
    """Whether a stored run with this fingerprint was trained on the task's input, by this version or an earlier one."""
    return isinstance(task, Arrays) and (
        task.sha256 == fingerprint or task.sha256 in _ROWS and fingerprint in _earlier(_ROWS[task.sha256]))


def earlier_read_as(task: Arrays, read: Callable[[], str]) -> None:
    """Let stored runs find the rows that an earlier version made of this task's input. `read` makes them on demand."""
    rows = rows_of(task)
    rows.read_as_earlier = (*rows.read_as_earlier[1 - MOST_EARLIER:], read)


def _earlier(rows: Rows) -> dict[str, Rows]:
    """What earlier versions made of the input behind these rows, by fingerprint. It is made on first use."""
    rows.earlier = rows.earlier or {}
    while rows.read_as_earlier:
        read, rows.read_as_earlier = rows.read_as_earlier[0], rows.read_as_earlier[1:]
        with suppress(ValueError, OSError), warnings.catch_warnings(action="ignore"):   # then there is no such run
            if (found := _ROWS[fingerprint := read()]) is not rows:
                rows.earlier |= {fingerprint: found} | _earlier(found)
    return rows.earlier


def put_rows(task: Arrays, rows: dict[str, np.ndarray]) -> None:
    """Bring back rows that a run folder kept."""
    _keep(task.sha256, rows)
