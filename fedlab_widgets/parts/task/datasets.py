"""A task on PyTorch Datasets and DataLoaders, or Hugging Face Datasets."""

from __future__ import annotations

import warnings
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any, ClassVar, Literal, Self

import numpy as np
import torch
from pydantic import Field
from torch import Tensor

from ...core.data.client_data import Data
from ...core.data.lazy_inputs import LazyInputs
from ...core.data.public_sizes import Sizes, training_size
from ...core.errors import BadInput
from ...core.spec.keywords import keyword_hints
from ...core.spec.part import OMIT_DEFAULT, part
from ...core.spec.problem import Problem
from ...core.spec.spec_text import Call
from ...core.user_code.user_objects import UserObject
from ...readers import splits
from ...readers.client_names import meaningful_names
from ...readers.features import raw_inputs
from ...readers.features.raw_inputs import RawInputs
from ...readers.report import Report
from ...readers.samples.sample_table import one_group_each
from ...readers.samples.target_kind import TargetReport
from ...readers.torch_data.dataset_reader import positions_in
from ...readers.torch_data.originals import image_format
from ...readers.user_arrays import without_tensors
from .array_fields import LARGE_TARGET, named_classes, scaling
from .base import Batching
from .dataset_contents import Contents
from .dataset_request import Request
from .dataset_split import sets_of
from .objective import Options
from .supervised import NO_TARGETS, Supervised


@part
class Datasets(UserObject, Supervised):
    """Your own Datasets or DataLoaders, created by `fl.from_datasets`.

    Do not construct it directly. Inputs [n, ...] are read batch by batch; the tensors of a plain TensorDataset are used
    directly.

    Raises BadInput if the datasets are not loaded in this process. Source: the user.
    """

    label = "Your datasets"
    allows_extra_outputs = True
    _outside_contracts: ClassVar[tuple[str, ...]] = ("originals",)   # it describes the samples

    names_clients: bool = Field(False, description="whether the data assign each sample to a client")
    batch_size: int | None = Field(None, ge=1, description="batch size of the DataLoaders")
    drop_last: bool = Field(False, description="whether the DataLoaders drop an incomplete last batch")
    disjoint_test: bool = Field(False, description="whether repetitions of a test sample are removed from training")
    unlabelled_sha256: str = Field("", json_schema_extra=OMIT_DEFAULT,
                                   description="fingerprint of the unlabelled samples, if any are used")
    shared_split: bool = Field(False, title="shared split", json_schema_extra=OMIT_DEFAULT,
                               description="whether it is split as all readers' samples are; not in earlier versions")
    originals: Literal["", "images", "resized images", "texts"] = Field(
        "", title="originals", json_schema_extra=OMIT_DEFAULT, description="what a named backbone reads of a sample")
    keep_rows: bool = Field(False, json_schema_extra=OMIT_DEFAULT,
                            description="whether parts may record some samples in run folders")

    def _as_call(self) -> Call:
        return self._reader_call("from_datasets", self.title)

    @property
    def batching(self) -> Batching:
        """The number of workers is not a field: it changes no result, so a run may resume with another."""
        return super().batching._replace(workers=self.value.source.workers if self.available else 0)

    def _sizes(self, in_persons: bool = False) -> Sizes:
        """It keeps one epoch, since each may read and transform every sample again."""
        if not self.shape or not self.available:
            return Sizes()
        ids, client = self.value.keys.get("ids"), self.value.client
        if in_persons and ids is not None:
            samples = training_size(len(ids.unique()))
        else:
            samples = training_size(self.shape[0], separate_test=self.shape[0] - len(self.value.positions))
        return Sizes(samples, shape=self.shape[1:], classes=max(len(self.labels), 2),
                     clients=0 if client is None else int(client.max()) + 1)

    @property
    def captured(self) -> str:
        return self.sha256 + self.unlabelled_sha256   # of the samples themselves, whatever code and values made them

    @property
    def _has_full_fingerprint(self) -> bool:
        return self.value.scan.repeatable

    @property
    def _other_values(self) -> str:
        return f"other samples of task = {self.title}"

    @property
    def _client_names(self) -> tuple[str, ...]:
        return self.clients or meaningful_names(self.value.client_names)

    @property
    def has_ids_of_copies(self) -> bool:
        return self.available and self.value.request.split_by_id is True

    @property
    def report(self) -> Report:
        """Whether the target is read as classes or as numbers."""
        return TargetReport(self.kind, self.labels or range(self.outputs))

    @property
    def has_byte_texts(self) -> bool:
        return self.originals == "texts"

    @property
    def image_file_schema(self) -> dict[str, Any] | None:
        """Only if the reader has resized them: the Dataset's own transform is unknown."""
        return image_format(self.shape[1:]) if self.originals == "resized images" else None

    @property
    def _original_images(self) -> dict[str, Any] | None:
        return image_format(self.shape[1:]) if self.originals.endswith("images") else None

    def _input_description(self, shape: list[int]) -> dict[str, Any]:
        if self.has_byte_texts:
            return {"input": "short texts", "shape": shape, "tidy": False}
        return super()._input_description(shape) if self.image_file_schema else {"input": "dataset", "shape": shape}

    def _class_values(self, labels: Sequence[str]) -> list[Any]:
        """A Dataset's targets are class indices, whatever names these have, unless they are strings."""
        return [*labels] if self.text_labels else [*range(len(labels))]

    def backbone_inputs(self, data: Data) -> RawInputs | None:
        if self.originals and (self.value.scan.random or not self.value.scan.repeatable):
            raise BadInput(raw_inputs.AUGMENTED)
        return raw_inputs.of_originals(data) if self.originals else None

    def misfits(self, e: Any) -> Iterable[str]:
        yield from super().misfits(e)
        if self.originals == "texts" and not (e.net.cached_backbone and e.net.cached_backbone.path):
            yield Problem(f"net = {e.net._title} cannot read the raw texts of task = {self.title!r}",
                          "choose net=fl.Pretrained(name), or tokenise them in the Dataset or with fl.from_texts",
                          "net")

    def load(self) -> Data:
        contents: Contents = self.value
        train, validation, test, keys, _ = sets_of(contents, self)
        held, own = torch.cat([train, validation]), len(contents.positions)
        origin = torch.cat([contents.origin[train], validation])
        index = torch.nn.functional.pad(torch.from_numpy(contents.positions), (0, len(contents.source) - own), value=-1)
        fields: dict[str, Any] = self.data_fields() | keys
        if contents.client is not None:
            client = torch.cat([contents.client, *contents.held_out_clients.values()])
            fields |= {"client": client[held], "test_client": client[test]}
        for prefix, rows in (("", held), ("test_", test)):
            x: Any = LazyInputs(contents.source, rows.numpy())
            if self.target_std:
                x = x.transformed(lambda y, _: self.scaled(y), targets=True)
            x, y = contents.tensors(rows) if contents.in_memory else (x, contents.y[rows])
            fields |= {f"{prefix}x": x, f"{prefix}y": self.scaled(y), f"{prefix}group": contents.group[rows]}
        if contents.unlabelled and self.unlabelled_sha256:
            fields["unlabelled"] = contents.unlabelled.beside(torch.isin(torch.arange(own), train))
        data = Data(origin=origin if len(origin.unique()) < len(origin) else None, index=index[held],
                    source_size=contents.size, test_index=index[test] if contents.request.test is None else None,
                    **fields)
        return data.with_validation_set(len(validation)) if len(validation) else data

    def _positions(self, data: Data) -> tuple[np.ndarray, np.ndarray]:
        contents: Contents = self.value
        train, validation, test, _, _ = sets_of(contents, self)
        positions = np.concatenate([contents.positions, *map(positions_in, contents.held_out.values())])
        return positions[torch.cat([train, validation]).numpy()], positions[test.numpy()]

    def refreshed(self) -> Self:
        contents, task = self.value.refreshed(), self
        if contents is not self.value:
            task = self.holding(contents, **dict(self) | contents.fields)
        objective = self.objective and self.objective.refreshed()
        return task if objective is self.objective else task.model_copy(update={"objective": objective})

    def _as_read_for(self, sha256: str) -> Datasets:
        if sha256 != self.sha256 and self.available and (read := self.value.request.as_earlier):
            with suppress(BadInput), warnings.catch_warnings(action="ignore"):
                if (earlier := read()._as_read_for(sha256)).sha256 == sha256:
                    return earlier
        return self

    def restored(self, given: Any, strict: bool = True) -> Self:
        if not isinstance(given, Datasets):
            raise BadInput(f"task is a {type(given).__name__}. Pass the result of fl.from_datasets(...), called as it "
                           "was for this run.")
        given = given._as_read_for(self.sha256)
        # A run keeps the rules that it began with.
        kept = ["disjoint_test", "stratified", "scaling_follows_model", "whole_persons", "keep_rows", "text_labels"]
        if not self.shared_split:
            kept += ["shared_split", "own_test_set", "own_hashes", "originals"]
            kept += ["target_mean", "target_std"] if self.target_std and given.target_std else []
        if given.favourable is None or self.positive is None:   # up to 0.9, the second of two classes was assumed
            kept += ["favourable", "positive"]
        if not self.stratified:
            kept += ["positive", "unlabelled_sha256"]
        given = given.model_copy(update={name: getattr(self, name) for name in kept})
        differing = [name for name, value in self if name not in ("title", "code_sha256", "objective")
                     and value != getattr(given, name)] + ["loss"] * (not self.objective and bool(given.objective))
        if differing:
            problem = (f"task = {given.title!r} does not match the task of this run. They differ in: "
                       f"{', '.join(differing).replace('sha256', 'samples')}.")
            if strict:
                raise BadInput(f"{problem} Make it as before (seed any random_split), or pass strict=False.")
            warnings.warn(problem, stacklevel=2)
        task = super().restored(given.model_copy(update={"sha256": self.sha256}), strict)
        return task.model_copy(update={"objective": self.objective and self.objective.restored(given, strict)})

    def phrase(self) -> str:
        return f"the dataset “{self.title}” ({' × '.join(map(str, self.shape))}, SHA-256 {self.sha256[:12]}…)"


@keyword_hints()
def from_datasets(data: Any, test: Any = None, *, validation: Any = 0.2, kind: str | None = None,
                  loss: Callable | None = None, metrics: Any = None, higher_is_better: bool | None = None,
                  output: int | str | Callable | None = None, probabilities: bool | None = None,
                  class_axis: int | None = None, classes: int | Sequence[str] | None = None, inputs: Any = None,
                  target: int | str | None = None, group: Any = None, test_group: Any = None, client: Any = None,
                  favourable: Any = None, collate_fn: Callable | None = None, scale_targets: bool | None = None,
                  name: str = "my data", unlabelled: Any = None, split_by_time: Any = None,
                  split_by_id: Any = None, positive: Any = None, validation_group: Any = None,
                  keep_rows: bool = False) -> Datasets:
    """Create a task from one Dataset, or from one Dataset or DataLoader per client.

    Samples are `x`, `(x, y)`, `(x1, x2, y)` or dicts. They are read once now, for labels and a fingerprint, and then
    in batches, so augmentation is redrawn each epoch and the data need not fit in memory. A sample that several
    Datasets hold is never both trained on and drawn into the test set.

    PIL and Hugging Face images are scaled to [0, 1], and resized as in `from_folder` unless they can be batched. A
    named `fl.Pretrained` reads their originals, images in [0, 1] as `ToTensor` gives them, or a field of raw texts.

    On a GPU, `num_workers` processes (at most one per core) read ahead without affecting results. Each copies the
    Dataset when the run starts, and `worker_init_fn` is not called. Evaluation there takes up to 8,192 samples at once,
    but augmentation, padding, and a loss or model that depends on its batch still see the CPU's small batches. With
    `drop_last=True`, a model that fails on a short evaluation batch gets it filled with repeated samples.

    Args:
        data: A Dataset (PyTorch or Hugging Face) or DataLoader for the experiment's partition to divide, or a list or
            dict of them, one per client. Keys such as "train" and "test" are splits. A DataLoader's collate_fn,
            batch_size, drop_last, subset of samples and, on a GPU, num_workers are kept; its order and sampling
            weights are not.
        test: A Dataset or DataLoader, a list or dict of them by client, a boolean mask, or the fraction to split off
            (default 0.2).
        validation: The fraction of each client's samples that is held out (may be 0), or data as for `test`, which
            keep their own transforms.
        kind: "classification", "regression", "multilabel", "segmentation" (per pixel or token) or "other". By default
            it is inferred from the targets, loss and metrics.
        loss: A criterion or a function `loss(outputs, targets)`. By default (binary) cross-entropy or squared error.
        metrics: scikit-learn names, auc, rmse, mae, dice, iou, functions, or a dict of them by column name. The first
            is the primary metric. Functions are `f(outputs, targets)` on tensors, or `f(y_true, y_pred)` or
            `f(y_true, y_score)` on arrays, as the names of their parameters say.
        higher_is_better: The direction of the primary metric, if its name does not imply it.
        output: The position or key of the prediction among a model's outputs, or a function that extracts it.
        probabilities: Whether the model returns probabilities instead of logits. True by default for `nn.BCELoss`.
        class_axis: 1 or -1, if the shape of per-token outputs leaves the class axis ambiguous.
        classes: Their number or names. By default from the dataset, or the largest label.
        inputs: The keys or positions that go to the model. By default all numeric fields but the target.
        target: The key or position of the target. By default labels, label, targets, target, y, mask or the last one.
            False for unlabelled data with several fields.
        group: The field that holds the sensitive attribute, or one value per sample. Values [n, k] are combined.
            Samples without one train, but count in no metric or mitigation.
        test_group: One value per sample of `test`, if `group` is not a field.
        validation_group: Likewise for `validation`.
        client: For a single Dataset: the field that names the client, or one value per sample.
        favourable: The class that is good to get, which gaps and mitigations need; by default only 1, True or yes.
        collate_fn: For data without one. By default, sequences are padded with 0 and their targets with -100.
        scale_targets: Train on standardised regression targets; metrics and `run.predict` stay in the target's
            units. By default only if no loss is given and targets exceed 10 in magnitude.
        name: Display name of the dataset. It affects no result.
        unlabelled: The label of samples that have none, such as -1, as in `from_arrays`.
        split_by_time: As in `from_arrays`, or a field.
        split_by_id: As in `from_arrays`, or a field.
        positive: The class that precision, recall and F1 score. Of two classes, by default `favourable`.
        keep_rows: Let run folders hold the samples that a probe shows or `fl.Replay` keeps. Datasets are never copied.

    Returns:
        The task, for `fl.Experiment(task=...)`.

    Raises:
        BadInput: For an empty client, samples that cannot be batched, invalid targets and unknown metrics.

    Example:
        >>> from torch.utils.data import TensorDataset
        >>> sites = {name: TensorDataset(torch.zeros(20, 3), torch.arange(20) % 2) for name in ("north", "south")}
        >>> task = from_datasets(sites, metrics=["f1", "auc"])
        >>> task.kind, task.clients, task.shape
        ('classification', ('north', 'south'), (40, 3))
    """
    options = Options(kind, loss, metrics, higher_is_better, output, probabilities, class_axis, positive)
    classes, held_out = without_tensors(classes), without_tensors({"test": test, "validation": validation})
    group, test_group, validation_group = map(one_group_each, (group, test_group, validation_group))
    masks = {name: given for name, given in held_out.items() if splits.is_mask(given)}
    validation_set = None
    if "validation" in masks:
        validation = 0
    elif not splits.is_share(validation):
        validation_set, validation = validation, 0
        if isinstance(data, Mapping) and len(kept := splits.without_validation(data, validation_set)) < len(data):
            data = kept if len(kept) > 1 else kept.popitem()[1]
    # These are checked before the slow pass over the samples.
    settings = Datasets(title=name, validation=validation, test_share=splits.share_of(test), stratified=True,
                        shared_split=True, keep_rows=keep_rows)
    test_set = None if splits.is_share(test) or "test" in masks else test
    request = Request(data, test_set, options, classes, inputs, target, group, test_group, client, collate_fn,
                      split_by_time, split_by_id, unlabelled, validation_set, validation_group, masks=masks,
                      draws_samples=bool(validation or splits.is_share(test) and settings.test_share))
    notes: list[str] = []
    if isinstance(data, Mapping) and test is None and (found := splits.divide({key: str(key) for key in data})).test:
        earlier = partial(_task, request, settings, splits.TEST_SHARE, favourable, scale_targets)
        request, notes = replace(request.divided(found), as_earlier=earlier), found.notes
    return _task(request, settings, test, favourable, scale_targets, notes)


def _task(request: Request, settings: Datasets, test: Any, favourable: Any, scale_targets: bool | None,
          notes: Sequence[str] = ()) -> Datasets:
    contents, options = Contents(request), request.options
    lacks_groups = bool((contents.group < 0).any())
    if lacks_groups or contents.request.complete and request.as_earlier is None and not request.keeps_gaps:
        then = replace(request, needs_group=True, keeps_gaps=not lacks_groups)
        earlier = partial(_task, then, settings, test, favourable, scale_targets)
        contents.request = replace(contents.request, as_earlier=earlier)
    if options.kind is None and contents.kind_in_0_9 != contents.kind:
        then = replace(request, options=options.with_kind(contents.kind_in_0_9))
        earlier = partial(_task, then, settings, test, favourable, scale_targets)
        contents.request = replace(contents.request, as_earlier=earlier)
    marks, doubts = splits.marked(contents.client_names, test if request.test is None else request.test)
    if marks:
        raise BadInput(f"client has the value {marks[0]!r}, which names a split. Pass these samples as test=, or set "
                       "test=0.2 to train on them.")
    fields = dict(settings) | contents.fields | (NO_TARGETS if contents.source.format.target is None else
                                                 options.fields(contents.kind, contents.fields["target_dims"]))
    labels = fields["labels"] or tuple(map(str, range(fields["width"])))
    fields |= named_classes(favourable, options.positive, labels if contents.kind == "classification" else ())
    fields["whole_persons"] = "ids" in contents.keys and request.split_by_id is not True
    fields["own_test_set"] = request.has_test_set
    is_cut_by_time = contents.samples.time is not None and request.draws_samples
    fields["own_hashes"] = "if secret" if contents.has_own_hashes and not is_cut_by_time else "never"
    sets = sets_of(contents, Datasets(**fields))
    if contents.kind == "regression":
        fields |= _scaling(contents, sets.train, scale_targets)
        fields["scaling_follows_model"] = scale_targets is None and bool(fields["target_std"])
    for note in dict.fromkeys([*(notes or doubts), *contents.notes, *sets.notes]):
        warnings.warn(f"{settings.title}: {note}", stacklevel=4)
    return Datasets.holding(contents, **fields)


def _scaling(contents: Contents, train: Tensor, wanted: bool | None) -> dict[str, Any]:
    """The fields that standardise regression targets, if that is wanted or needed."""
    largest, kept = max(-contents.scan.lowest, contents.scan.highest), contents.y.is_floating_point()
    if wanted is None and largest > LARGE_TARGET and kept:
        wanted = contents.request.options.loss is None
        contents.notes.append(f"Targets reach {largest:,.0f}. " + (
            "The model is trained on standardised targets; scale_targets=False turns that off." if wanted else
            "If training diverges, set scale_targets=True."))
    if wanted and not kept:
        raise BadInput("scale_targets = True needs one number or a short vector per sample. Scale larger targets in "
                       "the Dataset.")
    return scaling(contents.y[train].numpy()) if wanted else {}
