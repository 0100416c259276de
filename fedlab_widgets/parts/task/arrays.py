"""A task on the user's own arrays. The spec names and fingerprints them; the rows stay in this process (and, with
`keep_rows=True`, in the run folder)."""

from __future__ import annotations

import ast
import dataclasses
import hashlib
from collections.abc import Callable, Iterable
from typing import Any, ClassVar
from weakref import finalize

import numpy as np
import torch
from pydantic import Field, PrivateAttr

from ...core.advice import advice
from ...core.data.client_data import Data, Unlabelled
from ...core.data.public_sizes import Sizes, training_size
from ...core.errors import BadInput
from ...core.spec.part import OMIT_DEFAULT, part
from ...core.spec.spec_text import Call
from ...readers import splits
from ...readers.client_names import names_for_spec, names_in_arrays
from ...readers.features import IMAGE_BACKBONE
from ...readers.held_out_clients import TEST_CLIENT
from ...readers.images.photos import DIGESTS, photo_inputs
from ...readers.report import REPORTS, Report
from ...readers.samples.own_hashes import HASHES, uniforms
from ...readers.samples.target_kind import TargetReport
from . import array_fields, array_store, simulated_sites
from .array_store import ROWS, Rows, kept
from .base import NODE
from .noisy_evaluation import noise_notes
from .supervised import Supervised

SCHEMAS: dict[str, dict] = {}   # of the tasks that were made from tables, by fingerprint; see `table_schema`
REREADERS: dict[str, Callable[[], None]] = {}   # by fingerprint, what reads the files of a stored run again
STORED_SCHEMAS: dict[str, Callable[[], dict | None]] = {}   # by fingerprint, what reads a stored run's schema
SPLIT_KEYS = ("times", "ids", "held_out", HASHES)
STORAGE = ("keep_rows", "memory_only", "text_labels")   # fields that change no result
NAMING = ("name", "test", "validation", "table", "encoding")   # arguments whose effect the rows and fields show
UNTITLED = "my data"


class NotLoaded(BadInput):
    """This process lacks a task's rows, and has no file to read them from."""

    @classmethod
    def of(cls, task: Arrays, fix: str, why: str = "") -> NotLoaded:
        return cls(f"task = {task.title!r}: the data with fingerprint {task.sha256[:12]}… are not loaded{why}; "
                   + advice("data", fix))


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
    _has_placeholders: ClassVar[bool] = True

    title: str = Field("my data", description="display name of the dataset")
    sha256: str = Field("", description="fingerprint of the data")
    split: str = Field("", pattern="^[0-9a-f]*$", description="seed of an earlier version's test split")
    appended: int = Field(0, ge=0, description="number of samples in a separate test set, which are stored last")
    used: str = Field("", repr=False, description="which rows of a frame became samples, if some were dropped")
    integer_inputs: bool = Field(False, description="whether the features were given as integers")
    keep_rows: bool | None = Field(None, description="True copies the data into run folders; False also "
                                                     "keeps a backbone's features off the disk")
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
    undeclared_scales: tuple[str, ...] | None = Field(
        None, title="undeclared scales", json_schema_extra=OMIT_DEFAULT,
        description="if there is a schema, the numeric columns whose scales were taken from the data")

    _own: _Own = PrivateAttr(_Own())

    def model_post_init(self, _context):
        hold(self)

    def model_copy(self, **how):
        return hold(super().model_copy(**how))

    @property
    def names_clients(self) -> bool:
        """Whether the data assign each sample to a client."""
        return bool(self.clients) or has_rows(self) and "client" in ROWS[self.sha256]

    def _sizes(self, in_persons: bool = False) -> Sizes:
        if not self.shape:
            return Sizes()
        rows = ROWS.get(self.sha256, {})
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
    def excluded_columns(self) -> list[str]:
        try:
            names = ast.literal_eval(self.reader_arguments.get("exclude", "()"))
            return [names] if isinstance(names, str) else [*map(str, names)]
        except (ValueError, TypeError):   # the spec may come from anyone
            return []

    @property
    def samples_key(self) -> str:
        if "outcome" not in (arguments := self.reader_arguments):
            return super().samples_key
        # A table's fingerprint and width follow from its columns. A comparison checks the test samples themselves.
        fields = self.model_dump_json(exclude={"objective", "made_by", "sha256", "shape", "undeclared_scales"})
        roles = [arguments.get(role) for role in ("outcome", "sensitive", "client")]
        return f"{fields} {self.shape[:1]} {roles}"

    @property
    def outside_fingerprint(self) -> bytes | None:
        owners = ROWS.get(self.sha256, {}).get(TEST_CLIENT)
        return None if owners is None else owners.tobytes()

    @property
    def _client_names(self) -> tuple[str, ...]:
        return self.clients or names_in_arrays(rows_of(self))

    @property
    def _has_schema(self) -> bool:
        return self.undeclared_scales is not None

    def _jointly_drawn_sets(self, validation: float | None) -> list[str]:
        if "held_out" in ROWS.get(self.sha256, {}):   # simulated sites have split their own files
            return ["validation"] if validation else []
        return super()._jointly_drawn_sets(validation)

    def _split_rows(self) -> dict[str, np.ndarray]:
        """The arrays, with the test set that the samples' own hashes give, if these decide."""
        rows = dict(rows_of(self))
        if not self._has_own_hashes:
            return {name: values for name, values in rows.items() if name != HASHES}
        if self.own_test_set:
            return rows
        test = (uniforms(rows[HASHES]) < self.test_share) & ~rows.get("validation", np.False_)
        if TEST_CLIENT in rows:   # of the test set that the reader drew
            rows["client"] = rows["client"].copy()
            rows["client"][rows["test"]] = rows.pop(TEST_CLIENT)
        return rows | {"test": test}

    def load(self):
        rows = self._split_rows()
        x, y, group = (torch.from_numpy(rows[name]) for name in ("x", "y", "group"))
        test = self._test_mask(rows)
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
                    test_ids=torch.from_numpy(rows["ids"])[test[:len(rows["ids"])]] if "ids" in rows else None,
                    test_index=None if self.appended else torch.from_numpy(of_given["index"])[test])
        data = data.with_grouped_test_set()
        held = {name.removeprefix("validation_"): torch.from_numpy(values) for name, values in rows.items()
                if name.startswith("validation_")}
        if not held:
            return data
        return _with_validation_samples(data, held | {"x": _floats(held["x"]), "y": self.scaled(held["y"]).to(y.dtype)})

    def _positions(self, data: Data) -> tuple[np.ndarray, np.ndarray] | None:
        if data.index is None or "join" in (schema_of(self) or ()):
            return None
        rows, index = rows_of(self), data.index.numpy().copy()
        if not rows.positions and (self.appended or (index < 0).any()):
            return None
        index[index < 0] = rows.positions.get("validation", -1)
        if data.test_index is not None:
            return index, data.test_index.numpy()
        return index, rows.positions["test"][rows["group"][-self.appended:] >= 0]

    def _placeholders(self) -> Data:
        """Data of this form that are all zeros, for a process that lacks the samples."""
        x, y = torch.zeros(2, *self.shape[1:]), torch.zeros(2, dtype=torch.int64)
        return Data(x, y, y, x, y, y, integer_inputs=self.integer_inputs, **self._fields_without_rows())

    @property
    def has_byte_texts(self) -> bool:
        return self.byte_texts

    @property
    def image_file_schema(self) -> dict[str, Any] | None:
        if len(self.shape) != 4 or not self.made_by.startswith("fl.from_folder"):
            return None
        return {"shape": [*self.shape[1:]], "bits": self.image_bits, "range": [-1, 1]}

    def _input_description(self, shape: list[int]) -> dict[str, Any]:
        images = self.image_file_schema   # the user has never seen their scaled pixels
        return {"input": "images", "images": images} if images else super()._input_description(shape)

    def backbone_inputs(self, data):
        rows = rows_of(self)
        if DIGESTS not in rows:
            return super().backbone_inputs(data)
        is_test = self._test_mask().numpy()
        unused = np.flatnonzero(is_test & (rows["group"] < 0))   # as in `load`
        return photo_inputs(np.delete(rows[DIGESTS], unused, 0), np.delete(is_test, unused), self.image_bits,
                            lambda: rows.photos)

    @property
    def default_backbone(self) -> str:
        return IMAGE_BACKBONE if self.image_file_schema and not self.lacks_targets else ""

    @property
    def caches_features(self) -> bool:
        return self.keep_rows is not False or self.image_file_schema is not None and not self.memory_only

    def external_files(self) -> dict[str, str]:
        """The fingerprints of what the task's own omits: any original images, and IDs whose hashes decide."""
        try:
            rows = rows_of(self)
        except NotLoaded:
            return {}
        found = {"an image": rows.get(DIGESTS), "an ID": rows.get(HASHES) if self._has_own_hashes else None}
        return {f"{what} of task = {self.title!r}": hashlib.sha256(values).hexdigest()
                for what, values in found.items() if values is not None}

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
        rows = rows_of(self)
        units = rows["ids"] if in_persons else np.arange(len(rows["y"]))
        sets = ~rows["held_out"] & ~rows["test"], rows["held_out"], rows["test"]
        sites = [rows["client"] == site for site in range(rows["client"].max() + 1)]
        return torch.tensor([[len(np.unique(units[each & site])) for site in sites] for each in sets])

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

    def _test_mask(self, rows: dict[str, np.ndarray] | None = None) -> torch.Tensor:
        rows = rows or self._split_rows()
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
    def report(self) -> Report:
        """What the target is read as, and what was left out of a frame, file or folder that this process has read."""
        return REPORTS.get(self.sha256) or TargetReport(self.kind, self.labels)

    def _as_call(self) -> Call:
        reader = self.made_by.partition("(")[0].partition(" ")[0].removeprefix("fl.")
        settings = type(self).model_fields.keys() - Arrays.model_fields.keys()   # those of a subclass
        return self._reader_call(reader, self.title, *settings)

    def phrase(self):
        return f"the dataset “{self.title}” ({' × '.join(map(str, self.shape))}, SHA-256 {self.sha256[:12]}…)"


def task_of(rows: dict[str, np.ndarray], names: dict[str, tuple[str, ...]], title: str, keep_rows: bool | None,
            favourable: int | None = None, groups: tuple[str, ...] = ("all",), **fields: Any) -> Arrays:
    """The task on rows whose labels, groups and clients are numbers, each the place of its name; see `Arrays.load`."""
    return Arrays(title=title, sha256=kept(rows, names, title), shape=rows["x"].shape, labels=names["y"], groups=groups,
                  clients=names_for_spec(names.get("client", ())), favourable=favourable, keep_rows=keep_rows, **fields)


def _with_validation_samples(data: Data, samples: dict[str, torch.Tensor]) -> Data:
    """The data with the user's validation set after the training samples."""
    joined: dict[str, Any] = {name: torch.cat([vars(data)[name], values]) for name, values in samples.items()}
    return dataclasses.replace(data, **joined).with_validation_set(len(samples["y"]))


def _floats(x: torch.Tensor) -> torch.Tensor:
    """Bytes from -1 to 1; other features as they are."""
    return x.float().div_(127.5).sub_(1) if x.dtype == torch.uint8 else x


def rows_of(task: Arrays) -> Rows:
    """The rows behind a task, by field name, which may be here under another title or in a stored run's files.

    Raises NotLoaded if they are not found, and BadInput if those files have changed.
    """
    if not has_rows(task):
        if not any(_serve(fingerprint, task) for fingerprint in [*ROWS]) and task.sha256 in REREADERS:
            REREADERS[task.sha256]()
        if not has_rows(hold(task)):
            raise NotLoaded.of(task, f"call {task.made_by} first")
    return ROWS[task.sha256]


def _serve(fingerprint: str, task: Arrays) -> bool:
    """Whether the rows with this fingerprint are the task's but for their title. It then finds them."""
    if not ROWS.get(fingerprint, Rows()).serve_as(task.sha256, task.title):
        return False
    if fingerprint in SCHEMAS:
        SCHEMAS.setdefault(task.sha256, SCHEMAS[fingerprint])
    hold(task)
    return True


def rows_behind(parts: Iterable[object]) -> list[tuple[Arrays, dict[str, np.ndarray]]]:
    """Each task among these parts with its rows, for another process."""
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
    if task.sha256 in ROWS:   # what a finaliser is given lives until it runs
        finalize(task, id, ROWS[task.sha256]).atexit = False
    return task


def has_rows(task: Any) -> bool:
    """Whether the data can be had: of one's own rows only in a process that has them."""
    if not isinstance(task, Arrays):
        return getattr(task, "available", True)
    if task.sha256 in ROWS:
        return True
    with array_store.keeping_the_last():
        return array_store.is_known(task.sha256, task.title) or any(
            table.rebuilds(task) for table in array_store.given_tables() if table.name == task.title)


def same_data(task: Any, fingerprint: str) -> bool:
    """Whether a stored run with this fingerprint was trained on the task's input, by this version or an earlier one."""
    return isinstance(task, Arrays) and (
        task.sha256 == fingerprint or task.sha256 in ROWS and fingerprint in ROWS[task.sha256].earlier())


def same_samples(task: Any, stored: Any) -> bool:
    """Whether a task's input gives the samples of a stored task, whatever their titles. That one then finds them."""
    if not (isinstance(task, Arrays) and isinstance(stored, Arrays)):
        return False
    if task.sha256 == stored.sha256 or _serve(task.sha256, stored):
        return True
    rows = ROWS.get(task.sha256, Rows())
    return (any(each == stored.sha256 or _serve(each, stored) for each in rows.earlier())
            or rows.table is not None and rows.table.rebuilds(stored))


def named_like(task: Any, stored: Any) -> Any:
    """The task under the title and file names of a stored one, if the same call has read the same rows."""
    def call(each: Arrays) -> tuple[str, dict[str, str]]:
        named = each.reader_arguments.items()
        return each.made_by.partition("(")[0], {key: value for key, value in named if key not in NAMING}

    if not (isinstance(task, Arrays) and isinstance(stored, Arrays)) or call(task) != call(stored):
        return task
    if task.sha256 != stored.sha256 and not _serve(task.sha256, stored):
        return task
    return task.model_copy(update={name: getattr(stored, name) for name in ("title", "sha256", "made_by")})


def kept_like(task: Any, other: Any) -> Any:
    """The task, but keeping its samples and features where another does, so that the two can be compared.

    Up to 0.9, the second of two classes was assumed. It gives way if the other task names it, or compares no groups.
    """
    if isinstance(task, Supervised) and isinstance(other, Supervised) and len(task.labels) == 2:
        is_same = (other.favourable, other.positive) == (1, 1) or other.favourable is None and len(other.groups) < 2
        if is_same and (task.favourable, task.positive) == (1, None):
            task = task.model_copy(update={"favourable": other.favourable, "positive": other.positive})
    if not (isinstance(task, Arrays) and isinstance(other, Arrays)):
        return task
    return task.model_copy(update={name: getattr(other, name) for name in STORAGE})


def earlier_read_as(task: Arrays, read: Callable[[], str]) -> None:
    """Let stored runs find the rows that an earlier version made of this task's input. `read` makes them on demand."""
    rows_of(task).add_earlier_reading(read)
