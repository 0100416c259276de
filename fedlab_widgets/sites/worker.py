"""The boundary of a site: it checks each request, and decides what leaves. It trusts neither Flower nor the server."""

from __future__ import annotations

import json
import traceback
from collections.abc import Callable
from datetime import datetime
from itertools import zip_longest
from pathlib import Path
from typing import Any

from safetensors.torch import save

from ..core.errors import BadInput
from ..core.files import write_whole
from ..core.spec.auto import AUTO
from ..core.spec.part import parts_in
from ..core.spec.problem import refuse
from ..core.threads import one_thread
from ..core.types import RunState
from ..core.user_code.user_objects import UserObject
from ..core.version import __version__
from ..engine.build_world import trains_privately
from ..engine.plan import Plan
from ..engine.site_counts.count_noise import noisy_evaluation
from ..engine.site_counts.named_tensors import Tensors, prefixed, under
from ..experiments.experiment import Experiment
from ..parts.net.model_file import ModelFile, read_source
from ..parts.task.site_parts import ALLOWED
from .client import SiteClient
from .costs import Costs, Reply
from .export import export
from .messages import Refusal, Request, Step, digest, experiment_id, pack, task_of, unpack
from .proposal import proposal
from .replies import Replies
from .site import Site, printable, summary_digest


def parsed(text: str) -> Experiment:
    """The experiment in a request. Names are checked before any part is constructed, since some open files."""
    def checked(fields: dict[str, Any]) -> dict[str, Any]:
        if "part" in fields and not any(fields["part"] in names for names in ALLOWED.values()):
            raise ValueError(f"the part {fields['part']!r:.60} is not on the list")
        return fields

    fields = json.loads(text, object_hook=checked)
    if fields["task"]["part"] not in ALLOWED["task"] or fields.keys() - {"schema", AUTO, *Experiment.model_fields}:
        raise ValueError("the experiment is not one for sites")
    e = Experiment.from_json(text, custom_parts=())   # the task checks each part in its slot
    if e.to_json() != text:
        raise ValueError("the experiment is not written out in full")
    refuse(task_of(e).noise_problems(e))
    return e


def _is_installed(file: Path) -> bool:
    """Whether a model's file has the hash that it is named after."""
    try:
        return read_source(file)[1] == file.stem
    except BadInput:
        return False


class Worker:
    """Answers one request at a time. `say` gets a line for the operator about each."""

    def __init__(self, site: Site, say: Callable[[str], object], approve_all: bool = False) -> None:
        self.site, self.table, self._say = site, site.table(), say
        self._client: SiteClient | None = None
        self._costs: Costs | None = None
        self._unexported: tuple[Plan, RunState] | None = None
        self._approve_all, self._last = approve_all, ""

    def __call__(self, message: bytes) -> bytes:
        with one_thread():
            try:
                return self._reply(message)
            except Refusal as refusal:
                reason, details = refusal.args[0], ": ".join(refusal.args)
            except Exception:
                reason, details = "error", traceback.format_exc()
            if details != self._last:
                self.log(details)
            if reason == "budget" and (budget := self.site.member.epsilon):
                return pack({"refused": reason, "remaining": self.site.ledger.remaining(budget)})
            return pack({"refused": reason})

    def export(self) -> None:
        """Export the model of the latest evaluation, if that is still to do. A failure does not end the run."""
        if self._unexported is None:
            return
        (plan, state), self._unexported = self._unexported, None
        folder = self.site.folder / "exports" / experiment_id(plan.experiment)
        try:
            with one_thread():
                export(plan, state, self.table, folder)
        except Exception as error:
            self.log(f"the model was not exported, and only its weights are in {self.site.folder / 'models'}: {error}")
        else:
            if state.round == plan.experiment.rounds:
                self.log(f"the run has finished; predict with: python {folder / 'new_rows.py'} new.csv")

    def log(self, text: str) -> None:
        """Tell the operator, on the screen and in `site.log`."""
        self._last, line = text, printable(f"{datetime.now():%Y-%m-%d %H:%M:%S} {text}")
        self._say(line)
        with (self.site.folder / "site.log").open("a", encoding="utf-8") as log:
            print(line, file=log)

    def _reply(self, message: bytes) -> bytes:
        try:
            header, received = unpack(message)
            if header["release"] != __version__:
                raise Refusal("release", f"the server has version {header['release']!r:.20}, not {__version__}")
            request = Request(**header)
            e = None if request.steps == ("describe",) else parsed(request.experiment)
        except (ValueError, LookupError, TypeError, RecursionError) as error:
            raise Refusal("unsupported", f"{error!r:.300}") from None
        if e is None:
            summary = self.site.member.summary(self.table)
            self.log(f"sent the values that were approved on joining: {summary}")
            return pack(summary)
        costs = self._accepted(e, request)
        if self._client is None:
            for file in self._model_files(e):   # only now is the operator's file run
                ModelFile.of(file)
            self._client = SiteClient(e, self.site.member.name, self.table)
        reply: Tensors = {}
        for step in (step for step in request.steps if step != "consent"):
            reply |= prefixed(step, self._step(self._client, costs, step, request, received))
        return pack({"epsilon": self.site.ledger.epsilon(delta=dict(e.local)["delta"])} if e.is_private else {}, reply)

    def _approval(self, costs: Costs) -> str:
        """The name of an approval. It holds for this site's data only, and for the cost that the operator saw."""
        return digest(__version__, self.table.sha256, costs.experiment.to_json())

    def _accepted(self, e: Experiment, request: Request) -> Costs:
        """The costs of an approved experiment. The operator is asked only about one that the site could finish."""
        self._require_own_data(e)
        if self._costs is None or self._costs.experiment != e:
            self._costs, self._client = Costs(e, self.site.member.name), None
        site, costs, name = self.site, self._costs, self._approval(self._costs)
        if site.member.epsilon and not trains_privately(e):
            raise Refusal("budget", "the experiment does not use DP-SGD")
        if site.member.epsilon and not costs.has_ledgers_unit:
            raise Refusal("unit", "the experiment protects samples, and the budget is per person")
        if missing := [file.stem for file in self._model_files(e) if not _is_installed(file)]:
            raise Refusal("model", f"no file with the SHA-256 {missing[0]} is installed (fedlab site join --model)")
        if site.approval(name, "declined").exists():
            raise Refusal("declined", f"experiment {experiment_id(e)}")
        approved = self._approve_all or site.approval(name, "approved").exists()
        if approved and "consent" not in request.steps:
            return costs
        replies = Replies(site.folder, self.table.sha256, e)
        replies.state_after(request.parent)   # refuses if that is lost
        paid, reached = replies.so_far()
        self._require_budget(costs, [each for each in costs.replies if each[1] > request.round and each not in paid])
        if not approved:
            text = proposal(site, self.table, costs, done=min(request.round, reached))
            write_whole(site.approval(name, "pending"), [printable(text).encode()])
            raise Refusal("pending", f"experiment {experiment_id(e)} awaits approval (fedlab site approve)")
        return costs

    def _require_own_data(self, e: Experiment) -> None:
        member, task, summary = self.site.member, task_of(e), self.site.member.summary(self.table)
        # Named twice, the site could be given another's size, and so evaluate the samples that it trains on.
        reported = zip_longest(task.clients, task.counts, task.validation_sizes, task.persons)
        own = [([*counts], validation, persons and [*persons])
               for name, counts, validation, persons in reported if name == member.name]
        if (task.table is None or (task.sha256, task.table.agreed) != (member.sha256, member.table.agreed)
                or own != [(summary["counts"], summary.get("validation"), summary.get("persons"))]
                or summary_digest(summary) not in task.summaries):
            raise Refusal("data", "the experiment describes another study, schema or file")
        if member.noisy_counts and not task.noisy_counts:
            raise Refusal("exact", "the experiment asks for exact counts")

    def _model_files(self, e: Experiment) -> list[Path]:
        return [self.site.model_file(part.sha256) for part in parts_in(e) if isinstance(part, UserObject)]

    def _require_budget(self, costs: Costs, replies: list[Reply]) -> None:
        budget, planned = self.site.member.epsilon, costs.of(*replies)
        if budget and planned and not (total := self.site.ledger.epsilon(*planned)) <= budget:
            raise Refusal("budget", f"this run would raise epsilon to {total:.4g}, above the budget of {budget:g}")

    def _step(self, client: SiteClient, costs: Costs, step: Step, request: Request, received: Tensors) -> Tensors:
        """One step's reply. It is stored with the client state after it, so that a fault can lose neither."""
        e, number = client.plan.experiment, request.round + (step not in ("evaluate", "final"))
        if (step, number) not in costs.replies:
            raise Refusal("unsupported", f"{step} in round {number} was not approved")
        replies = Replies(self.site.folder, self.table.sha256, e)
        file = replies.file(step, request.key(step, received))
        state = client.state(request.round, received, replies.state_after(request.parent))
        if is_new := not file.exists():
            if not (self._approve_all or self.site.use(self._approval(costs), f"{step} {number}")):
                self._accepted(e, request)
            if cost := costs.of((step, number)):   # paid in advance, and only if the rest of the run is affordable
                self._require_budget(costs, costs.replies[costs.replies.index((step, number)):])
                self.site.ledger.charge(*cost)
                for waiting in self.site.requests():   # they show the former total; a run that waits asks again
                    waiting.unlink(missing_ok=True)
            if step == "evaluate":
                reply, own = client.totals(state), Tensors()
                if task_of(e).noisy_counts:
                    reply = noisy_evaluation(reply, costs.count_noise(number))
            elif step == "train":
                reply, own = client.train(state, received, replies.local_statistics())
            else:
                reply, own = client.answer(step, state)
            replies.store(file, number, reply, own)
        self.log(f"experiment {experiment_id(e)}, round {number}: sent {file.relative_to(self.site.folder)}")
        if step == "evaluate" and (is_new or number == e.rounds):
            self._keep_model(client, costs, state)
        return under("reply", unpack(file.read_bytes())[1])

    def _keep_model(self, client: SiteClient, costs: Costs, state: RunState) -> None:
        e, self._unexported = costs.experiment, (client.plan, state)
        write_whole(self.site.folder / "models" / f"{self._approval(costs)}.safetensors", [save(client.weights(state))])
        if state.round == e.rounds or e.evaluate.monitored:   # otherwise it can wait until the reply has left
            self.export()
