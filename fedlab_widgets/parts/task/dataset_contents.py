"""What the arguments of `from_datasets` amount to: the kind of task, and each sample's label, group and client."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from functools import reduce
from numbers import Integral
from typing import Any

import numpy as np
import torch
from torch import Tensor

from ...core import large_tensors
from ...core.data.client_data import Unlabelled, held_out_together
from ...core.data.lazy_inputs import LazyInputs
from ...core.data.stratify import stratified
from ...core.data.targets import evaluation_batch
from ...core.errors import BadInput
from ...core.identifiers import alike, clean
from ...core.random import seeds
from ...core.random.rng import seeded
from ...core.user_code.fingerprint import fingerprint
from ...readers import splits
from ...readers.client_names import names_for_spec
from ...readers.held_out_clients import client_codes, named_sets
from ...readers.samples.leaks import has_windows, leak_note
from ...readers.samples.sample_keys import with_keys
from ...readers.samples.sample_table import SampleTable, declared_order
from ...readers.samples.splitting import cut_within_classes
from ...readers.torch_data.dataset_reader import Reader, is_dataset, is_hugging_face
from ...readers.torch_data.dataset_source import DatasetSource
from ...readers.torch_data.sample_origins import origins
from ...readers.unlabelled import is_unlabelled, links, marker_notes
from . import array_fields
from .dataset_scan import HELD_OUT, Scan, spot_check
from .objective import Options

MAX_COPY = 2**30   # bytes of a TensorDataset that are copied for the fast paths
SMALL_SAMPLES, SMALL_BYTES = 10_000, 2**25   # data within both limits is read in full before each run
MAX_INFERRED_CLASSES = 1000   # unless there are more samples than classes


@dataclass(frozen=True)
class Request:
    """The arguments of `from_datasets` that determine the samples."""

    data: Any
    test: Any
    options: Options
    classes: Any
    inputs: Any
    target: Any
    group: Any
    test_group: Any
    client: Any
    collate: Callable | None
    split_by_time: Any = None
    split_by_id: Any = None
    unlabelled: Any = None
    validation: Any = None
    validation_group: Any = None
    draws_samples: bool = True   # whether a test or validation set is split off the training data
    follows_blocks: bool = True   # as in `Splitting`
    labelled: tuple[np.ndarray, ...] = ()   # for each of the `readers`, the mask of the samples that it keeps
    as_earlier: Callable[[], Any] | None = None   # makes the task of versions that took splits for clients

    def divided(self, found: splits.Division) -> Request:
        """The request for a dict of datasets in which some keys name the test set."""
        names = found.train if len(set(found.train.values())) == len(found.train) else {key: key for key in found.train}
        train = {name: self.data[key] for key, name in names.items()}
        request = replace(self, data=train if len(train) > 1 else train.popitem()[1],
                          test={key: self.data[key] for key in found.test})
        if isinstance(self.group, Mapping) and self.group.keys() == self.data.keys():
            return replace(request, group=[self.group[key] for key in names],
                           test_group=[self.group[key] for key in found.test])
        return request

    def held_out(self, argument: str, clients: tuple[str, ...] = ()) -> list[tuple[Any, Any]]:
        """The datasets in "test" or "validation", as `named_sets` returns them."""
        if (given := getattr(self, argument)) is None:
            return []
        return named_sets(given if _per_client(given) else [given], clients)

    def readers(self) -> tuple[dict[str, Reader], list[Reader]]:
        """The training data by client name ("" for a single dataset), and the test and then the validation data."""
        clients = _per_client(self.data)
        if clients and "train" in clients:
            raise BadInput(f"data has the splits {list(clients)}, which are not clients. Pass data[\"train\"], and the "
                           "test split as test=.")
        if isinstance(self.data, list) and self.data and not self.options.kind and all(map(_is_batch, self.data)):
            raise BadInput("data is a list of (X, y) pairs, which could be clients or sequences. For clients, wrap "
                           "each in a TensorDataset; for sequences, set kind.")
        train = {name: Reader(given, f"client {name!r}" if clients else "data", self.collate)
                 for name, given in (clients or {"": self.data}).items()}
        inherited = self.collate or next(iter(train.values())).collate
        tested = [Reader(each, argument, self.collate if hasattr(each, "batch_sampler") else inherited)
                  for argument in HELD_OUT for _, each in self.held_out(argument)]
        for reader, kept in zip([*train.values(), *tested], self.labelled, strict=False):
            if not kept.any():
                raise BadInput(f"{reader.name} has only samples with the label unlabelled = {self.unlabelled!r}.")
            reader.positions, reader.indices = reader.positions[kept], reader.indices[kept]
        return train, tested


def _is_batch(item: Any) -> bool:
    return (isinstance(item, tuple) and len(item) == 2 and getattr(item[1], "ndim", 0) == 1
            and getattr(item[0], "ndim", 0) in (2, 4) and len(item[0]) == len(item[1]) > 1)


def _per_client(data: Any) -> dict[str, Any] | None:
    if isinstance(data, Mapping):
        named = {clean(str(name)): given for name, given in data.items()}
        if len(named) < len(data):
            names = Counter(clean(str(name)) for name in data)
            same = [name for name in data if clean(str(name)) == max(names, key=names.__getitem__)]
            raise BadInput(f"The datasets {same[0]!a} and {same[1]!a} have names that look identical. Rename one, or "
                           "join them in a ConcatDataset.")
        return named
    if isinstance(data, (list, tuple)) and data and is_dataset(data[0]):
        return {str(i): given for i, given in enumerate(data)}
    return None


def _identifiers(field: str, values: np.ndarray, samples: int, given: Any) -> tuple[np.ndarray, tuple[str, ...]]:
    """Codes [samples] and names of groups or clients; as in tables, spellings that look identical are one value."""
    codes, names = array_fields.encoded(array_fields.per_sample(field, values, samples))
    return array_fields.tidied(codes, names, declared_order(values=given).get("values"))


class Contents:
    """The scanned datasets. `fields` are those of the task that follow from them, and `notes` are for the user."""

    def __init__(self, request: Request):
        self.request = request
        clients, tests = request.readers()
        train = list(clients.values())
        self.source = DatasetSource([*train, *tests])
        starts = np.cumsum([0, *(reader.size for reader in train)])
        self.size = int(starts[-1])
        self.positions = np.concatenate([start + r.positions for start, r in zip(starts, train, strict=False)])
        self.held_out = {argument: [r for r in tests if r.name == argument] for argument in HELD_OUT}
        self.validation_start = len(self.source) - sum(map(len, self.held_out["validation"]))
        self.notes = [note for reader in self.source.readers for note in reader.notes]
        self.origin = torch.from_numpy(origins((reader.stored, reader.indices) for reader in self.source.readers))
        columns = {name: key for name in ("group", "client", "split_by_time", "split_by_id")
                   if isinstance(key := getattr(request, name), (str, int)) and not isinstance(key, bool)}
        self.scan = Scan(self.source, request.inputs, request.target, columns, request.options.ignore_index)
        if request.unlabelled is not None and request.unlabelled is not False and not request.labelled:
            self._set_unlabelled_apart(train)
            return
        self.unlabelled: Unlabelled | None = None
        self.keys = {name: torch.from_numpy(ranks) for name, ranks in self._split_keys(train).items()}
        self.fields: dict[str, Any] = {"shape": (self.validation_start, *self.source.sample_shape),
                                       "validation_samples": len(self.source) - self.validation_start}
        self._find_targets()
        self._find_groups(train)
        self._find_clients(clients)
        self.is_cut_within_classes = self._follow_blocks()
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

    def _split_keys(self, train: list[Reader]) -> dict[str, np.ndarray]:
        by = [given if given is None or isinstance(given, bool) else self._values(name, train) for name, given in (
            ("split_by_time", self.request.split_by_time), ("split_by_id", self.request.split_by_id))]
        samples = SampleTable(self.origin[:len(self.positions)].numpy())
        samples = with_keys(samples, by[0], by[1], as_earlier=by[1] is True)   # as stored runs have numbered the copies
        self.notes += samples.notes
        return samples.keys

    def _follow_blocks(self) -> bool:
        """Let the times run within the classes, if these come in blocks. Returns whether they do."""
        request = self.request
        if "times" not in self.keys or self.kind != "classification" or request.test is not None:
            return False
        samples = SampleTable(self.positions, self.y[:len(self.positions)].numpy(), time=self.keys["times"].numpy())
        client = np.zeros(len(samples), int) if self.client is None else self.client.numpy()
        is_test = self.test_mask(splits.TEST_SHARE).numpy()
        if not request.follows_blocks or (recut := cut_within_classes(samples, client, is_test)) is None:
            return False
        self.keys["times"] = torch.from_numpy(recut.keys["times"])
        self.notes += recut.notes
        return True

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
            values |= self._split_keys(train)
        except BadInput as error:   # the labelled samples may have all their times or IDs
            spare[:], notes = False, [f"No method can use the unlabelled samples: {error}."]
        Contents.__init__(self, replace(self.request, labelled=tuple(np.split(labelled, source.starts[1:-1]))))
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

    def test_mask(self, share: float, by_class: bool = False) -> Tensor:
        """The given test set, else a share of each client. It depends on sizes and classes, not on the inputs."""
        n = self.validation_start
        if self.request.test is not None:
            return torch.arange(n) >= len(self.positions)
        client = torch.zeros(n, dtype=torch.int64) if self.client is None else self.client
        if self.keys:
            return held_out_together(client, share, 0, **self.keys)
        order = seeds.permutations(seeds.keys(0, "test rows", 0, 0), n)
        order, counts = order[client[order].argsort(stable=True)], client.bincount()
        taken = (counts.cumsum(0).double() * share).round().diff(prepend=torch.zeros(1)).minimum(counts - 1)
        if by_class and self.kind == "classification":
            chosen = stratified(client[order], self.y[order], taken.long(), seeds.keys(0, "test rows", 1, 0))
            return torch.zeros(n, dtype=torch.bool).index_put_((order,), chosen)
        limit = (counts.cumsum(0) - counts + taken)[client[order]]
        return torch.zeros(n, dtype=torch.bool).index_put_((order,), torch.arange(n) < limit)

    def split(self, share: float, disjoint: bool, by_class: bool = False) -> tuple[Tensor, Tensor]:
        """Masks of the training and test samples. `disjoint`: no repetition of a drawn test sample is trained on."""
        test = self.test_mask(share, by_class)
        if not disjoint:
            return ~test, test
        origin = self.origin[:self.validation_start]
        test &= origin == torch.arange(len(test))
        if self.client is not None:   # every client keeps something to train on
            emptied = ~torch.isin(self.client, self.client[~test[origin]])
            test[origin[emptied]] = False
        return ~test[origin], test

    def refreshed(self) -> Contents:
        """The contents as the datasets are now. Large ones are read again only if a spot check differs."""
        if len(self.source) > SMALL_SAMPLES or self.scan.bytes > SMALL_BYTES:
            clients, tests = self.request.readers()
            source = DatasetSource([*clients.values(), *tests])
            source.use(self.source.format, self.scan.ignore_index)
            if spot_check(source, self.scan.repeatable) == self.scan.spot_check:
                return self
        fresh = Contents(replace(self.request, labelled=()))
        return self if fresh.fields == self.fields and fresh.origin.equal(self.origin) else fresh

    def _find_targets(self) -> None:
        scan, source, options = self.scan, self.source, self.request.options
        y = None if scan.targets is None else np.concatenate(scan.targets)
        floating = scan.dtype is not None and scan.dtype.is_floating_point
        shape = (-1,) if scan.ignored and len(scan.shape) == 1 else scan.shape
        self.kind = kind = "other" if source.format.target is None else options.kind_for(shape, floating, scan.binary)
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
                        "float_labels": single and floating, "column_labels": single and bool(shape)}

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
            values, names = np.concatenate(self.scan.collected.pop(argument)), self._value_names(given)
            return values if names is None else np.array(names)[values]
        owners = getattr(self.request, argument.removesuffix("_group") if argument.endswith("_group") else "data")
        if isinstance(given, Mapping) and isinstance(owners, Mapping) and given.keys() == owners.keys():
            given = [given[name] for name in owners]
        if isinstance(given, (list, tuple)) and given and np.ndim(given[0]):
            given = np.concatenate([array_fields.as_array(values) for values in given])
        values, sizes = array_fields.as_array(given), [reader.size for reader in readers]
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
        codes, self.fields["groups"] = _identifiers("group", values, len(self.source), self.request.group)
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
            codes, names = _identifiers("client", values, len(self.positions), self.request.client)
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
        self.fields["disjoint_test"] = not len(tested) and len(own.unique()) < trained
        is_open = self.request.draws_samples and not self.keys and self.request.split_by_time is None
        if is_open and self.source.sample_shape:
            with seeded(0):
                first: list[Any] = [self.source.read(rows)[0] for rows in self.source.batches(np.arange(trained)[:18])]
            if has_windows(array_fields.as_array(torch.cat(first).unsqueeze(-1).flatten(1).float()).T):
                self.notes.append(leak_note("the samples are overlapping windows", "split_by_time"))
        named = {"target": self.fields["labels"], "group": self.fields["groups"], "client": self.client_names}
        self.notes += [note for field, names in named.items() for note in alike(field, names)]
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
