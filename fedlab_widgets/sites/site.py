"""A site's folder: its membership, key, approvals, privacy ledger and every reply that it has sent."""

from __future__ import annotations

import json
import math
import secrets
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any

import torch
from filelock import FileLock, Timeout
from pydantic import Field, ValidationError, model_serializer

from ..core.accounting.budget import single_release
from ..core.data.persons import person_shares
from ..core.errors import BadInput
from ..core.files import write_whole
from ..core.spec.part import Spec
from ..engine.site_counts.count_noise import nearest_counts, noised
from ..parts.net.model_file import read_source
from ..parts.task.site_tables import SITE_NAME
from ..readers.samples.own_hashes import PUBLIC_KEY
from ..readers.tables.declared_schema import Schema, SiteTable
from .keys import node_keys
from .ledger import SiteLedger, Spending
from .messages import digest

REPEATS = 3   # of each round under one approval, since a fault can change the model that a round starts from
COUNTS_SHARE = 0.02   # of a budget's 1 / variance, for noisy sample counts; about 99% of its epsilon remains
ADDRESS = r"^([A-Za-z0-9][A-Za-z0-9.-]*):([0-9]{1,5})$"


class Study(Spec):
    """The public facts of a study."""

    address: str = Field(pattern=ADDRESS)
    certificate: str
    table: Schema

    @property
    def sha256(self) -> str:
        return digest(self.certificate, self.table.agreed.model_dump())


class Invitation(Study):
    name: str = Field(pattern=SITE_NAME)


class Membership(Invitation):
    data: str
    data_sha256: str
    epsilon: float | None = Field(None, gt=0)
    delta: float = Field(1e-5, gt=0, lt=1)
    far: tuple[str, ...] = ()   # the columns far from their declared scale that the operator agreed to name
    noisy_counts: dict[str, list[int]] | None = None   # the sample counts, if the site reports no exact counts
    split_key: str | None = Field(None, max_length=64, repr=False)   # see `SiteTable`

    @model_serializer(mode="wrap")
    def _without_unused(self, inner: Any) -> dict[str, Any]:
        """A site that uses none of them has the `site.json` of earlier releases."""
        return {name: value for name, value in inner(self).items()
                if value not in (None, [], ()) or name not in ("far", "noisy_counts", "split_key")}

    @property
    def samples(self) -> tuple[str, Schema]:
        """What decides the site's samples and their split."""
        return self.data_sha256, self.table.agreed

    def summary(self, table: SiteTable) -> dict[str, Any]:
        """All that the site reports before training."""
        return table.summary() | (self.noisy_counts or {}) | {"far": [*self.far], "noisy": bool(self.noisy_counts)}


def summary_digest(summary: Mapping[str, Any]) -> str:
    """By which a site recognises its data in a task."""
    return digest({name: summary[name] for name in ("counts", "test_counts", "moments")})


def read[S: Spec](kind: type[S], file: Path, fix: str) -> S:
    try:
        return kind.model_validate_json(file.read_text("utf-8-sig"))
    except OSError as error:
        raise BadInput(f"{file} cannot be read ({error.strerror}); {fix}") from None
    except (ValidationError, UnicodeError):
        raise BadInput(f"{file} is not a valid {kind.__name__.lower()}; {fix}") from None


def write(spec: Spec, file: Path) -> Path:
    write_whole(file, [spec.model_dump_json(indent=2).encode()])
    return file


def printable(text: str) -> str:
    """Text that cannot control the operator's terminal."""
    return "".join(c if c.isprintable() or c == "\n" else ascii(c)[1:-1] for c in text)


@contextmanager
def not_served(folder: Path) -> Iterator[None]:
    """Hold a site's folder, which only one process may serve or change."""
    with ExitStack() as stack:
        try:
            stack.enter_context(FileLock(folder / "lock", timeout=5))
        except Timeout:
            raise BadInput(f"{folder} is already being served; stop that fedlab site serve first") from None
        yield


class Site:
    """The folder that `join` created."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder.resolve()
        self.member = read(Membership, folder / "site.json", "run fedlab site join first, or pass its --folder")
        self.ledger = SiteLedger(self.folder / "ledger.json", self.member.delta)
        self.public_key = self.folder / f"{self.member.name}.pub"

    @classmethod
    def join(cls, invitation: Path, data: Path, folder: Path, confirm: Callable[[str], object],
             epsilon: float | None = None, delta: float | None = None, noisy_counts: bool = False,
             models: Sequence[str | Path] = ()) -> Site:
        """Check the data and create the folder, unless `confirm` raises.

        Joining again keeps the key, the ledger, the budget, the noise on counts and the installed models.
        """
        invited = read(Invitation, invitation, "ask the coordinator for the file from study.invite")
        before = cls(folder) if (folder / "site.json").exists() else None
        if not before and folder.exists() and (not folder.is_dir() or any(folder.iterdir())):
            raise BadInput(f"--folder {folder} holds other files; choose a new folder")
        if before and before.member.name != invited.name:
            raise BadInput(f"--folder {folder} belongs to the site {before.member.name}; choose a new folder")
        if before and before.member.table.id != invited.table.id and before.ledger.entries():
            raise BadInput(f"--folder {folder} has an epsilon for id = {before.member.table.id!r}, which says nothing "
                           f"about this study's id = {invited.table.id!r}; choose a new folder, which starts at 0")
        sources = {Path(file): read_source(file) for file in models}
        kept = before.member.model_dump(include={"epsilon", "delta", "noisy_counts"}) if before else {}
        kept |= {field: value for field, value in (("epsilon", epsilon), ("delta", delta)) if value is not None}
        earlier = before.member if before else None
        key, table = _split_table(data, invited, earlier, bool(kept.get("epsilon")), noisy_counts)
        member = Membership(**dict(invited), data=str(data.expanduser().resolve()), data_sha256=table.sha256, **kept,
                            split_key=key,
                            far=() if kept.get("epsilon") else (*table.far,))   # a budget would not cover them
        if member.epsilon and invited.table.unscaled:
            raise BadInput(f"--epsilon {member.epsilon:g} would not cover the exact mean and variance of column "
                           f"{invited.table.unscaled[0]!r}; ask the coordinator to declare its scale in the schema")
        changed = before is not None and before.member.samples != member.samples
        ledger, cost = SiteLedger(folder / "ledger.json", member.delta), list[Spending]()
        if (noisy_counts and not member.noisy_counts) or (member.noisy_counts and changed):
            member, cost = _with_noisy_counts(member, table)
        entries = [*(ledger.entries(split_anew=changed) if before else ()), *cost]
        if cost and (total := ledger.alone(*entries)) > (member.epsilon or 0):
            raise BadInput(f"--epsilon {member.epsilon:g} is too small: new noisy counts would raise the site's total "
                           f"to {total:.3g}; raise it")
        lines = [*_on_joining(member, table, ledger.alone(*cost)),
                 *(f"{file} (SHA-256 {sha256}) will run with access to your data; read it first."
                   for file, (_, sha256) in sources.items())]
        if changed and not member.noisy_counts and 0 < ledger.epsilon() < math.inf:
            lines.append("WARNING: the table or the schema has changed, so samples that DP-SGD trained on may now be "
                         "validation or test samples, whose exact counts epsilon does not cover.")
        confirm(printable("\n".join(lines)))
        if not before:
            _create(folder, member.name)
        if not before or member != before.member:
            with not_served(folder):   # a running worker would keep the former terms, and write the ledger too
                ledger.write([*ledger.entries(split_anew=changed), *cost])
                write(member, folder / "site.json")
        site = cls(folder)
        for source, sha256 in sources.values():
            site.model_file(sha256).parent.mkdir(exist_ok=True)
            write_whole(site.model_file(sha256), [source.encode()])
        return site

    def table(self) -> SiteTable:
        read = partial(SiteTable, self.member.data, self.member.table, split_key=self.member.split_key)
        for as_earlier in (False, True):
            with suppress(BadInput):   # up to 0.10, a site could join with a file that was not in Unicode
                if (table := read(as_earlier, encoding="cp1252")).sha256 == self.member.data_sha256:
                    return table
        read()   # raises if the file no longer fits the schema
        raise BadInput(f"{self.member.data} has changed since this site joined; restore it to continue a run, or run "
                       "fedlab site join again")

    def model_file(self, sha256: str) -> Path:
        """Where the copy of a model's file is, if the operator has installed it."""
        return self.folder / "code" / f"{sha256}.py"

    def approval(self, experiment: str, verdict: str) -> Path:
        """The file that exists while an experiment is "pending", "approved" or "declined"."""
        return self.folder / "approvals" / f"{experiment}.{verdict}"

    def requests(self, verdict: str = "pending") -> list[Path]:
        """Files with the text that the operator decides on."""
        return sorted((self.folder / "approvals").glob(f"*.{verdict}"))

    def decide(self, request: Path, approved: bool) -> None:
        request.with_suffix(".used").unlink(missing_ok=True)
        request.replace(request.with_suffix(".approved" if approved else ".declined"))

    def use(self, experiment: str, step: str) -> bool:
        """Count a reply against the approval. If that is used up, it lapses and the result is False."""
        file = self.approval(experiment, "used")
        used = json.loads(file.read_bytes()) if file.exists() else {}
        if used.get(step, 0) >= REPEATS:
            self.approval(experiment, "approved").unlink()
            return False
        write_whole(file, [json.dumps(used | {step: used.get(step, 0) + 1}).encode()])
        return True


def _split_table(data: Path, invited: Invitation, before: Membership | None, has_budget: bool,
                 noisy_counts: bool) -> tuple[str | None, SiteTable]:
    """The key of the split, and the table. A site keeps its split as long as the study's runs could resume on it."""
    if before:
        table = SiteTable(data, invited.table, split_key=before.split_key)
        is_same = (before.sha256, before.data_sha256) == (invited.sha256, table.sha256)
        if before.split_key or is_same and (before.noisy_counts or not noisy_counts):
            return before.split_key, table
    key = secrets.token_hex(32) if has_budget else PUBLIC_KEY
    return key, SiteTable(data, invited.table, split_key=key)


def _create(folder: Path, name: str) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    folder.chmod(0o700)
    write_whole(folder / ".gitignore", [b"*\n"])
    (folder / "approvals").mkdir()
    (folder / "models").mkdir()
    private, public = node_keys()
    for file, text in zip(("key", f"{name}.pub", "ledger.json"), (private, f"{public} {name}", "[]"), strict=True):
        write_whole(folder / file, [text.encode()])


def _with_noisy_counts(member: Membership, table: SiteTable) -> tuple[Membership, list[Spending]]:
    """The sample counts are drawn once, since several draws could be averaged. Their totals stay exact."""
    if not member.epsilon:
        raise BadInput("--noisy-counts needs a budget; add one, such as --epsilon 8")
    if not member.table.labels:
        raise BadInput("--noisy-counts does not cover the summed errors of a regression; leave it out")
    deviation, counts = single_release(member.epsilon, member.delta) / math.sqrt(COUNTS_SHARE), {}
    shares = None if table.persons is None else person_shares(torch.from_numpy(table.persons)).numpy()
    for name, exact in table.counts(shares).items():
        samples = int(table.counts()[name].sum())
        per_unit = samples / max(round(exact.sum()), 1)
        counts[name] = nearest_counts(per_unit * noised(torch.from_numpy(exact), deviation), samples).tolist()
    return member.model_copy(update={"noisy_counts": counts}), [Spending(1.0, deviation, 1, "all")]


def _on_joining(member: Membership, table: SiteTable, epsilon: float) -> Iterator[str]:
    schema, summary = member.table, member.summary(table)
    yield f"Join the study at {member.address} as {member.name}."
    yield f"Its fingerprint is {member.sha256}; confirm it with the coordinator."
    yield f"Outcome: {schema.outcome!r}. Sensitive column: {schema.sensitive!r}."
    if member.epsilon:
        yield (f"Budget: epsilon {member.epsilon:g} at delta {member.delta:g} per {'person' if schema.id else 'row'}. "
               "Costs add up roughly as squares.")
    yield f"\nCheck how your {len(table.y):,} rows were read. This stays here:"
    yield from _ranges(table)
    kind = f"noisy counts, which cost epsilon {epsilon:.2g}," if member.noisy_counts else "exact values"
    yield f"\nThese {kind} will leave, and the coordinator may pass them on to the other sites:"
    cells = [f"group {group!r}" for group in schema.groups]
    if schema.labels:
        cells = [f"{cell}, label {label!r}" for cell in cells for label in schema.labels]
    for cell, own, test in zip(cells, summary["counts"], summary["test_counts"], strict=True):
        yield f"  {cell}: {own} training and validation samples, {test} test samples"
    if table.validation is not None:
        yield f"  in all, exactly {table.validation} validation samples"
    if "persons" in summary:
        yield "  exactly {} persons for training, {} for validation and {} for testing".format(*summary["persons"])
    for name, (count, mean, variance) in table.moments.items():
        yield f"  column {name!r}: {count} values, mean {mean:.6g}, variance {variance:.6g}"
    yield from (f"  that column {name!r} is far from its declared scale" for name in member.far)
    yield "Only their totals are exact." if member.noisy_counts else "Small counts can identify people."
    yield "Apart from the connection's state and any remaining budget, no more leaves until you approve an experiment."
    yield from (f"WARNING: {sentence}." for sentence in table.far.values())


def _ranges(table: SiteTable) -> Iterator[str]:
    found = {name: f"{values.min():g} to {values.max():g}, mean {values.mean():g}" if len(values) else "no values"
             for name, values in table.numbers.items()}
    if table.schema.id and table.persons is not None:
        sizes = torch.from_numpy(table.persons).bincount()
        found[table.schema.id] = f"{len(sizes):,} persons, each with {int(sizes.min()):,} to {int(sizes.max()):,} rows"
    found |= {name: f"{values!r:.100}" for name, values in table.categories.items()}
    for name, text in found.items():
        missing = f"; {table.missing[name]:,} missing" if table.missing[name] else ""
        yield f"  {name!r}: {text}{missing}"
