"""What the arguments of `from_datasets` amount to: the kind of task, and each sample's label, group and client."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import replace
from functools import cached_property, reduce
from numbers import Integral
from typing import Any

import numpy as np
import torch
from torch import Tensor

from ...core import large_tensors
from ...core.data.client_data import Unlabelled
from ...core.data.lazy_inputs import LazyInputs
from ...core.data.targets import evaluation_batch
from ...core.errors import BadInput
from ...core.identifiers import alike
from ...core.random.rng import seeded
from ...core.user_code.fingerprint import fingerprint
from ...readers import splits
from ...readers.client_names import names_for_spec
from ...readers.held_out_clients import client_codes
from ...readers.samples.leaks import has_windows, leak_note
from ...readers.samples.own_hashes import row_hashes
from ...readers.samples.sample_keys import with_keys
from ...readers.samples.sample_table import SampleTable, declared_order, gap_note, gaps_in
from ...readers.torch_data.batch_format import CannotBeBatched
from ...readers.torch_data.dataset_reader import Reader, is_hugging_face, positions_in
from ...readers.torch_data.dataset_source import DatasetSource
from ...readers.torch_data.sample_origins import origins
from ...readers.unlabelled import is_unlabelled, links, marker_notes
from ...readers.user_arrays import as_array
from . import array_fields
from .criteria import BINARY, CATEGORICAL
from .dataset_request import COLUMNS, Request
from .dataset_scan import HELD_OUT, Scan, spot_check
from .table_encoding import ungrouped_note

MAX_COPY = 2**30   # bytes of a TensorDataset that are copied for the fast paths
SMALL_SAMPLES, SMALL_BYTES = 10_000, 2**25   # data within both limits is read in full before each run
MAX_INFERRED_CLASSES = 1000   # unless there are more samples than classes


def _identifiers(field: str, values: np.ndarray, samples: int, given: Any,
                 keeps_gaps: bool) -> tuple[np.ndarray, tuple[str, ...]]:
    """Codes [samples] and names of groups or clients; as in tables, spellings that look identical are one value."""
    codes, names = array_fields.encoded(array_fields.per_sample(field, values, samples, gaps=keeps_gaps))
    return array_fields.tidied(codes, names, declared_order(values=given).get("values"))


class Contents:
    """The scanned datasets. `fields` are those of the task that follow from them, and `notes` are for the user."""

    def __init__(self, request: Request):
        self.request = request
        clients, tests = request.readers()
        train = list(clients.values())
        self.source = DatasetSource([*train, *tests])
        self.size = sum(reader.size for reader in train)
        self.positions = positions_in(train)
        self.held_out = {argument: [r for r in tests if r.name == argument] for argument in HELD_OUT}
        self.validation_start = len(self.source) - sum(map(len, self.held_out["validation"]))
        self.notes = [note for reader in self.source.readers for note in reader.notes]
        self.origin = torch.from_numpy(origins((reader.stored, reader.indices) for reader in self.source.readers))
        try:
            self.scan = self._scan()
        except CannotBeBatched:
            if (original := request.original_field(train[0])) is None:
                raise
            Contents.__init__(self, replace(request, original=original))
            return
        if (gaps := self._gaps(train)).any():
            Contents.__init__(self, replace(request, complete=(*request.complete, ~gaps)))
            return
        if request.unlabelled is not None and request.unlabelled is not False and request.labelled is None:
            self._set_unlabelled_apart(train)
            return
        self.unlabelled: Unlabelled | None = None
        # As the fingerprints and splits of stored runs have them.
        self.keys = {name: torch.from_numpy(ranks) for name, ranks in self._keyed(train, as_earlier=True).keys.items()}
        self.fields: dict[str, Any] = {"shape": (self.validation_start, *self.source.sample_shape),
                                       "validation_samples": len(self.source) - self.validation_start}
        self._find_targets()
        self._find_groups(train)
        self._find_clients(clients)
        self.samples = self._table(train)
        self.fields["originals"] = self._originals()
        if (is_validation := self.samples.is_validation) is not None:
            self.fields["validation_samples"] = int(is_validation.sum())
        for setting in ("batch_size", "drop_last"):
            values = Counter(getattr(reader, setting) for reader in train)
            self.fields[setting] = values.most_common(1)[0][0]
            if len(values) > 1:
                self.notes.append(f"The clients differ in {setting}; all will use {self.fields[setting]}.")
        self._add_notes()
        self.fields["sha256"] = fingerprint((
            self.scan.sha256, self.group, self.client, self.positions, self.kind, self.in_memory,
            self.source.format.inputs, self.source.format.target, [r.batch_size for r in self.source.readers],
            *self.keys.items()))
        if request.validation is not None:
            self.fields["sha256"] = fingerprint((
                self.fields["sha256"], self.validation_start, self.held_out_clients.get("validation")))
        if request.masks:
            self.fields["sha256"] = fingerprint((self.fields["sha256"], self.samples.is_test, is_validation))

    def _scan(self) -> Scan:
        request = self.request
        return Scan(self.source, request.inputs, request.target, request.columns, request.options.ignore_index)

    def _gaps(self, train: list[Reader]) -> np.ndarray:
        """The mask of the source's samples that lack a target, or in the training data a client, time or ID."""
        if self.scan.gaps.any() or self.request.keeps_gaps:
            return self.scan.gaps
        own = len(self.positions)
        named = [name for name in COLUMNS if not isinstance(getattr(self.request, name), bool | None)]
        gaps = {name: gaps_in([self._values(name, train)[:own]], own) for name in named}
        if "group" in gaps and not (self.request.needs_group or gaps["group"].all()):
            del gaps["group"]
        return np.pad(np.any([np.zeros(own, dtype=bool), *gaps.values()], axis=0), (0, len(self.source) - own))

    def _keyed(self, train: list[Reader], as_earlier: bool = False) -> SampleTable:
        """The training data with their times or IDs."""
        own = len(self.positions)
        by_time, by_id = (given if isinstance(given := getattr(self.request, name), bool | None)
                          else self._values(name, train)[:own] for name in ("split_by_time", "split_by_id"))
        return with_keys(SampleTable(self.origin[:own].numpy()), by_time, by_id, as_earlier)

    def _table(self, train: list[Reader]) -> SampleTable:
        """The table of the training data. Its inputs only mark equal samples, and its targets are any classes."""
        masks: dict[str, Any] = {f"is_{name}": splits.mask_of(mask, self.size, "a Dataset, ", name)[self.positions]
                                 for name, mask in self.request.masks.items()}
        target = self.y[:len(self.positions)].numpy() if self.kind == "classification" else None
        client = None if self.client is None else np.array(self.client_names)[self.client.numpy()]
        return replace(self._keyed(train), target=target, client=client, **masks)

    @cached_property
    def hashes(self) -> np.ndarray:
        """As `SampleTable.hash`. Without IDs it takes a pass over the training data."""
        if self.samples.hash is not None and self.request.split_by_id is not True:
            return self.samples.hash
        rows = np.arange(len(self.positions))
        with seeded(0):
            batches = (self.source.read(rows[some]) for some in self.source.batches(rows))
            found = np.concatenate([splits.sample_hashes(*map(as_array, batch)) for batch in batches])
        if self.request.split_by_id is True:
            return found
        contents = np.column_stack([found.view(np.int64), self.group.numpy()[rows]])
        return row_hashes(contents, owners=self.samples.client)

    @property
    def has_own_hashes(self) -> bool:
        """Whether a hash can be had that no other sample changes, as padding and seeded augmentation would."""
        if self.samples.id is not None and self.request.split_by_id is not True:
            return True
        is_plain = all(reader.collate is None for reader in self.source.readers) and bool(self.source.sample_shape)
        return is_plain and self.scan.repeatable and not self.scan.random

    def _set_unlabelled_apart(self, train: list[Reader]) -> None:
        """Scan the labelled samples alone, and keep the first scan's source to read the others."""
        source, scan, positions, count = self.source, self.scan, self.positions, len(self.positions)
        labels = np.concatenate(scan.targets or [np.empty((1, 0))])   # large targets are not kept, and refused
        labelled = ~is_unlabelled(labels, self.request.unlabelled)
        values = {"client": np.repeat(np.arange(len(train)), [*map(len, train)])}
        values |= {name: self._values(name, train)[:count] for name in ("group", "client")
                   if getattr(self.request, name) is not None}
        spare, notes = ~labelled[:count], []
        try:
            values |= self._keyed(train, as_earlier=True).keys
        except BadInput as error:   # the labelled samples may have all their times or IDs
            spare[:], notes = False, [f"No method can use the unlabelled samples: {error}."]
        Contents.__init__(self, replace(self.request, labelled=labelled))
        self.notes += notes
        self.fields["unlabelled_sha256"] = ""
        if spare.any():
            if scan.dtype is None:
                source.format = replace(self.source.format, class_names=array_fields.encoded(labels)[1])
            linked = links(labelled[:count], spare, values, {"client": self.client, "group": self.group})
            tensors = {name: torch.from_numpy(each) for name, each in (linked | {"index": positions[spare]}).items()}
            self.unlabelled = Unlabelled(LazyInputs(source, linked["index"]), **tensors)
            self.fields["unlabelled_sha256"] = fingerprint((scan.sha256, *tensors.values()))

    @property
    def in_memory(self) -> bool:
        """Whether the samples are plain (x, y) tensors, which the fast paths can use."""
        format = self.source.format
        return (all(reader.tensors and reader.tensors[0].is_floating_point() for reader in self.source.readers)
                and format.inputs == (0,) and bool(self.source.sample_shape) and self.scan.bytes <= MAX_COPY
                and not (self.fields["float_labels"] or self.fields["column_labels"]))

    def tensors(self, rows: Tensor) -> tuple[Tensor, Tensor]:
        """A copy of the inputs and targets of ascending rows, for data that is `in_memory`."""
        runs = np.split(rows.numpy(), rows.numpy().searchsorted(self.source.starts[1:-1]))
        used = [(reader, run) for reader, run in zip(self.source.readers, runs, strict=True) if len(run)]
        used = used or [(self.source.readers[0], np.array([0]))]
        dtype, sizes = reduce(torch.promote_types, (r.tensors[0].dtype for r, _ in used)), [len(run) for _, run in used]
        x, targets = large_tensors.empty((sum(sizes), *self.source.sample_shape), dtype, torch.device("cpu")), []
        for (_, run), place in zip(used, x.split(sizes), strict=True):   # all at once would take the memory twice
            batch: Any = self.source.read(run)
            place.copy_(batch[0])
            targets.append(batch[1])
        return x[:len(rows)], torch.cat(targets)[:len(rows)].cpu()

    def refreshed(self) -> Contents:
        """The contents as the datasets are now. Large ones are read again only if a spot check differs."""
        if len(self.source) > SMALL_SAMPLES or self.scan.bytes > SMALL_BYTES:
            clients, tests = self.request.readers()
            source = DatasetSource([*clients.values(), *tests])
            source.use(self.source.format, self.scan.ignore_index)
            if spot_check(source, self.scan.repeatable) == self.scan.spot_check:
                return self
        fresh = Contents(replace(self.request, labelled=None, complete=()))
        return self if fresh.fields == self.fields and fresh.origin.equal(self.origin) else fresh

    def _originals(self) -> str:
        """As the task's field."""
        if original := self.request.original:
            return "resized images" if original.kind == "images" else "texts"
        is_plain = len(self.source.format.inputs) == 1 and all(r.collate is None for r in self.source.readers)
        return "images" if is_plain and self.scan.are_pixels else ""

    def _find_targets(self) -> None:
        scan, source, options = self.scan, self.source, self.request.options
        y = None if scan.targets is None else np.concatenate(scan.targets)
        floating = scan.dtype is not None and scan.dtype.is_floating_point
        shape = (-1,) if scan.ignored and len(scan.shape) == 1 else scan.shape
        self.kind = kind = "other" if source.format.target is None else self._kind(y, shape, floating)
        array_fields.check_kind(kind, shape, scan.binary)
        classes, names = self._classes()
        if scan.dtype is None and y is not None:
            y, names = array_fields.encoded(y)
            if kind != "classification" or self.request.classes is not None:
                raise BadInput(f"The targets are strings such as {names[0]!r}, which become classes in sorted order. "
                               "Convert them to numbers to set kind or classes, or choose another target=.")
            self.notes += marker_notes(names, self.request.unlabelled)
            classes, source.format = len(names), replace(source.format, class_names=names)
        elif kind in ("classification", "segmentation"):
            array_fields.check_classes(kind, scan.lowest, scan.highest, classes)
        elif kind == "regression" and scan.ignored and source.default_collate.padded:
            raise BadInput("Regression targets vary in length, and padding would count as error. Pass collate_fn= and "
                           "a loss= that masks it, with kind=\"other\".")
        self.fields |= array_fields.outputs_for(kind, scan.shape, floating, max(scan.highest, 0), options)
        width = classes or self.fields["width"]
        single = kind == "classification"
        if single and y is not None:
            if (y % 1).any() or not (classes or options.kind) and width > max(MAX_INFERRED_CLASSES, len(y)):
                raise BadInput(f"The targets range up to {scan.highest:g} and do not look like class indices. Set "
                               "kind=\"regression\", or give classes=.")
            source.format = replace(source.format, label_dtype=scan.dtype, column_labels=bool(shape))
            self.y = torch.from_numpy(y).reshape(-1).long()
        elif y is not None and kind in ("regression", "multilabel"):
            self.y = torch.from_numpy(y).to(torch.float64 if kind == "regression" else torch.float32)
        else:
            self.y = torch.zeros(len(source), dtype=torch.int64)
        scan.targets = None
        source.batch_size = evaluation_batch(scan.input_size, scan.target_size * width)
        self.fields |= {"kind": kind, "width": width, "labels": names, "target_dims": 0 if single else len(shape),
                        "float_labels": single and floating, "column_labels": single and bool(shape),
                        "text_labels": bool(source.format.class_names)}

    def _kind(self, y: np.ndarray | None, shape: tuple[int, ...], floating: bool) -> str:
        """As for any reader, unless the dataset names its classes, or gives floats to a loss of the user's."""
        options, binary = self.request.options, self.scan.binary
        names = self._value_names(self.source.format.target), getattr(self.source.readers[0].dataset, "classes", None)
        if shape in ((), (1,)) and options.kind is None:
            if self.request.classes is not None or not floating and any(each is not None for each in names):
                return "classification"
            is_custom = options.loss is not None and not isinstance(options.loss, CATEGORICAL + BINARY)
            if floating and not binary and is_custom:
                return "regression"
        return options.kind_for(shape, floating, binary, y)

    @property
    def kind_in_0_9(self) -> str:
        """That version went by the dtype of one number per sample."""
        if self.kind not in ("classification", "regression") or self.scan.shape not in ((), (1,)):
            return self.kind
        is_floating = self.scan.dtype is not None and self.scan.dtype.is_floating_point and not self.scan.binary
        return "regression" if is_floating and not self.request.options.kind_of_columns else "classification"

    def _classes(self) -> tuple[int | None, tuple[str, ...]]:
        """The number and names of the classes, as far as the user or the dataset declares them."""
        given, dataset = self.request.classes, self.source.readers[0].dataset
        if isinstance(given, Integral) and int(given) >= 2:
            return int(given), ()
        if given is not None and (isinstance(given, str) or not hasattr(given, "__len__") or len(given) < 2):
            raise BadInput(f"classes = {given!r} must be a number of at least 2, or a list of names.")
        if given is None and self.kind == "classification":
            for reader in self.source.readers:
                ours, theirs = (getattr(d, "class_to_idx", None) or {} for d in (dataset, reader.dataset))
                if not getattr(reader.dataset, "target_transform", None) and not theirs.items() <= ours.items() and (
                        ours and not ours.items() <= theirs.items()):
                    raise BadInput(f"{reader.name} numbers its classes differently: {theirs!r:.60} against "
                                   f"{ours!r:.60}. Use one class_to_idx throughout, or confirm with classes=.")
            declared = self._value_names(self.source.format.target) or getattr(dataset, "classes", None)
            # Names no longer apply once labels have been merged or filtered.
            if isinstance(declared, (list, tuple)) and len(declared) == self.scan.highest + 1 > 1:
                given = declared
        return (None, ()) if given is None else (len(given), tuple(map(str, given)))

    def _value_names(self, key: Any) -> list[str] | None:
        dataset = self.source.readers[0].dataset
        return getattr(dataset.features.get(key), "names", None) if is_hugging_face(dataset) else None

    def _values(self, argument: str, readers: list[Reader]) -> np.ndarray:
        """One value per sample in use, from a field, a flat sequence, or one sequence per client."""
        given = getattr(self.request, argument)
        if argument in self.scan.collected:
            values, names = np.concatenate(self.scan.collected[argument]), self._value_names(given)
            if names is not None and (gaps := gaps_in([values], len(values))).any():
                return np.array([*names, None])[np.where(gaps, -1, values).astype(int)]
            return values if names is None else np.array(names)[values]
        owners = getattr(self.request, argument.removesuffix("_group") if argument.endswith("_group") else "data")
        if isinstance(given, Mapping) and isinstance(owners, Mapping) and given.keys() == owners.keys():
            given = [given[name] for name in owners]
        if isinstance(given, (list, tuple)) and given and as_array(given[0]).ndim:
            given = np.concatenate([*map(as_array, given)])
        values, sizes = as_array(given), [reader.size for reader in readers]
        if values.shape == (sum(sizes),):
            each = np.split(values, np.cumsum(sizes)[:-1])
            return np.concatenate([its[reader.positions] for its, reader in zip(each, readers, strict=True)])
        if len({id(reader.dataset) for reader in readers}) == 1 and values.shape == (len(readers[0].dataset),):
            return np.concatenate([values[reader.indices] for reader in readers])
        raise BadInput(f"{argument} has shape {values.shape}. Give one value for each of the {sum(sizes):,} samples.")

    def _find_groups(self, train: list[Reader]) -> None:
        values = np.full(len(self.source), "all") if self.request.group is None else self._values("group", train)
        for argument, readers in self.held_out.items():
            if readers and len(values) < len(self.source):
                if getattr(self.request, f"{argument}_group") is None:
                    raise BadInput(f"{argument}_group is missing. With group= as a sequence, give the {argument} "
                                   "samples' groups too.")
                values = np.concatenate([values, self._values(f"{argument}_group", readers)])
        codes, known = np.full(len(self.source), -1), np.ones(len(self.source), dtype=bool)
        if not self.request.needs_group and len(values) == len(codes) and (gaps := gaps_in([values], len(codes))).any():
            known, values = ~gaps, np.array(values[~gaps].tolist())
        codes[known], self.fields["groups"] = _identifiers("group", values, int(known.sum()), self.request.group,
                                                           self.request.keeps_gaps)
        self.group = torch.from_numpy(codes)

    def _find_clients(self, clients: dict[str, Reader]) -> None:
        self.client: Tensor | None = None
        names: tuple[str, ...] = ()
        if list(clients) != [""]:
            if self.request.client is not None:
                raise BadInput("client is given, but data has one dataset per client already. Leave it out.")
            self.client, names = torch.repeat_interleave(torch.tensor([*map(len, clients.values())])), tuple(clients)
        elif self.request.client is not None:
            values = self._values("client", [*clients.values()])
            codes, names = _identifiers("client", values, len(self.positions), self.request.client,
                                        self.request.keeps_gaps)
            self.client = torch.from_numpy(codes)
        self.client_names = names
        self.fields |= {"clients": names_for_spec(names), "names_clients": self.client is not None}
        self.held_out_clients = {argument: self._clients_in(argument) for argument, readers in self.held_out.items()
                                 if readers and self.client is not None}

    def _clients_in(self, argument: str) -> Tensor:
        """The client of each "test" or "validation" sample: by its field, or else by its dataset's key."""
        keys = [key for key, _ in self.request.held_out(argument, self.client_names)]
        owners = np.fromiter(keys, dtype=object).repeat([*map(len, self.held_out[argument])])
        names = self._value_names(self.scan.columns.get("client"))
        for i, value in enumerate(self.scan.held_out_clients[argument]):
            if value is not None:
                owners[i] = names[value] if names and value in range(len(names)) else value
        codes, notes = client_codes(owners, self.client_names, argument)
        self.notes += notes
        return torch.from_numpy(codes)

    def _add_notes(self) -> None:
        scan = self.scan
        trained = len(self.positions)
        own, tested, validated = self.origin.tensor_split([trained, self.validation_start])
        for argument, origin in zip(HELD_OUT, (tested, validated), strict=True):
            if both := int((origin < trained).sum()):
                self.notes.append(splits.overlap_note(both, len(origin), argument))
        self.fields["disjoint_test"] = not self.request.has_test_set and len(own.unique()) < trained
        is_open = self.request.draws_samples and not self.keys and self.request.split_by_time is None
        if is_open and self.source.sample_shape:
            with seeded(0):
                first: list[Any] = [self.source.read(rows)[0] for rows in self.source.batches(np.arange(trained)[:18])]
            if has_windows(as_array(torch.cat(first).unsqueeze(-1).flatten(1).float()).T):
                self.notes.append(leak_note("the samples are overlapping windows", "split_by_time"))
        named = {"target": self.fields["labels"], "group": self.fields["groups"], "client": self.client_names}
        self.notes += [note for field, names in named.items() for note in alike(field, names)]
        if self.request.complete:
            self.notes.append(gap_note(sum(int((~mask).sum()) for mask in self.request.complete)))
        if ungrouped := int((self.group < 0).sum()):
            self.notes.append(ungrouped_note(ungrouped))
        if scan.has_nan:
            self.notes.append("Some inputs are NaN, which makes most models diverge. Impute them in the Dataset.")
        if scan.unused:
            self.notes.append(f"Unused fields: {splits.some(scan.unused)}. inputs= chooses the model's inputs.")
        if not scan.repeatable:
            self.notes.append("Samples change between reads with the same seed, so runs cannot be reproduced. Draw "
                              "from the global generators of torch, numpy.random or random.")
        elif scan.random and self.request.test is None:
            self.notes.append("The test set is split off from randomly augmented data. To evaluate without "
                              "augmentation, pass test=.")
        if self.source.default_collate.padded:
            self.notes.append("Sequences vary in length and are padded with 0 on the right. To pad differently, pass "
                              "collate_fn=.")
