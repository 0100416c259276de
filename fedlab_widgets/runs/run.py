"""A recorded run, read back from its folder."""

from __future__ import annotations

import json
import math
import warnings
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal, Never, overload

import numpy as np
import torch

from ..compat.privacy_corrections import warn_if_epsilon_was_wrong
from ..compat.revisions import Change, revision_of
from ..core.errors import BadInput
from ..core.events import (
    Branched,
    Evaluated,
    Event,
    Failed,
    RoundEnded,
    Started,
    Stopped,
    Warned,
    evaluated_until,
    evaluation_at_stop,
    views_in,
)
from ..core.net_kinds import named_for
from ..core.spec.keywords import refuse_unknown
from ..core.spec.part import parts_in
from ..core.types import Stop, View, never
from ..core.user_code.client_state import SERVER_STATE, decode
from ..core.user_code.cpu_only import cpu_only
from ..core.user_code.user_objects import UserObject, refreshed
from ..core.watched import finished
from ..disparity.predictions import Predictions
from ..engine.execution.executors import Executor
from ..engine.metrics.early_stopping import ON_VALIDATION, Monitor, selects_model
from ..engine.metrics.evaluation import accuracies
from ..engine.plan import begin
from ..engine.privacy.privacy_record import PrivacyRecord
from ..experiments.experiment import VALIDATION, Experiment
from .export.final_model import client_id, final_model
from .export.trained_model import trained_model
from .preparation import ready, reopened
from .quick_try import cut, cut_branch
from .replicates import run_seeds
from .stepping import OnRound, check_callback, run_to_end
from .store.about import About
from .store.extension import extended, is_finished
from .store.folder_lock import new_folder
from .store.folder_name import folder_for
from .store.lineage import branchings, experiment_in
from .store.run_folder import BEST, EVENTS, SNAPSHOT, SPEC, RunFolder
from .store.supplied_objects import check_slots, supplied

if TYPE_CHECKING:
    import pandas as pd

    from ..disparity.slices import Columns, Slices
    from .export.held_out import HeldOut
    from .privacy.privacy_report import PrivacyReport

MANIFEST = "sweep.json"   # in the folder of a sweep
COLUMNS = ("round time trips seconds accuracy loss mean_client worst_client best_client bytes_up bytes_down epsilon "
           "global_disparity local_disparity unique redundant masked unique_corrected redundant_corrected "
           "masked_corrected unique_lo unique_hi redundant_lo redundant_hi masked_lo masked_hi").split()


class Run:
    """The results of a run, read from its folder. `fl.run` and `fl.open_run` return one.

    Args:
        path: The run folder.
        replicates: Runs of the same experiment with further seeds.

    Example:
        >>> import fedlab_widgets as fl, tempfile
        >>> quick = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=2), rounds=2)
        >>> run = fl.run(quick, out=tempfile.mkdtemp() + "/first", progress=False)
        >>> run.status, len(run.history), int(run.history.bytes_up[0])
        ('finished', 2, 38480)
    """

    def __init__(self, path: str | Path, replicates: tuple | list = ()):
        self._folder = RunFolder.open(path)
        self.path, self.replicates = self._folder.path, tuple(replicates)

    def _holding(self, experiment: Experiment) -> Run:
        """This run, which from now on keeps the user's objects alive."""
        if any(isinstance(part, UserObject) for part in parts_in(experiment)):
            self.experiment = experiment
        return self

    def __repr__(self) -> str:
        done = sum(isinstance(event, RoundEnded) for event in self.events)
        selected = f", round {self.selected_round} selected" if self.selected_round else ""
        return f"<Run {self.path} {self.status}, {done} of {self.experiment.rounds} rounds{selected}>"

    def _repr_html_(self) -> str:
        """What a cell shows that ends with a run: what it came to, and its accuracy by round."""
        from .report.headline import html

        return html(self)

    @cached_property
    def experiment(self) -> Experiment:
        return self._folder.experiment()

    @property
    def about(self) -> About:
        """The run's metadata: `by`, `title` and `answers`."""
        return self._folder.about()

    def tell(self, **words) -> None:
        """Set the run's metadata. It is stored in the run folder and does not affect any result.

        Args:
            **words: The author `by`, a display `title`, or `answers`, a dict by question. Example: `run.tell(by="Ada",
                title="first try")`.

        Raises:
            BadInput: For an invalid name or title, or answers that are not a dict.
        """
        self._folder.tell(**words)

    @cached_property
    def events(self) -> list[Event]:
        return self._folder.events()

    @cached_property
    def status(self) -> str:
        """One of "finished", "stopped", "interrupted", "failed", or "incomplete" if it is running or was killed."""
        last = next((e for e in reversed(self.events) if isinstance(e, (Started, Stopped, Failed))), None)
        return "failed" if isinstance(last, Failed) else last.reason if isinstance(last, Stopped) else "incomplete"

    @property
    def reason(self) -> str | None:
        """Why the run failed or finished early, else None."""
        last = next((e for e in reversed(self.events) if isinstance(e, (Started, Stopped, Failed))), None)
        return last.text if isinstance(last, Failed) else getattr(last, "detail", None)

    @property
    def metric(self) -> str:
        """The task's primary metric: the name of a column of `history`."""
        return next((e.metric for e in self.events if isinstance(e, Started)), "accuracy")

    @property
    def higher_is_better(self) -> bool:
        """The direction of the primary metric."""
        return next((e.higher_is_better for e in self.events if isinstance(e, Started)), True)

    @property
    def best_round(self) -> int | None:
        """The round with the best value of `evaluate.monitor`."""
        return Monitor(self.experiment.evaluate, self.events, self.experiment).best_round

    @cached_property
    def selected_round(self) -> int | None:
        """`best_round` if `patience` or `keep_best` chose its model on validation samples, and otherwise None."""
        with suppress(BadInput):
            e = self.experiment
            return Monitor(e.evaluate, self.events, e).selected_round if selects_model(e.evaluate) else None
        with suppress(BadInput, OSError, ValueError, LookupError, TypeError):   # a custom part is not defined here
            if json.loads((self.path / SPEC).read_bytes())["evaluate"]["monitor"] in (*ON_VALIDATION, VALIDATION):
                return self._folder.checkpoint_round(BEST)
        return None

    @cached_property
    def reported(self) -> dict[str, Any]:
        """The entry of `rows` that summaries and tables report: of `selected_round`, or else of the last evaluation.

        It is empty before the first evaluation. Example: `run.reported["accuracy"]`.
        """
        events = (*self.events, evaluation_at_stop(self.events))
        last = max((event.round for event in events if isinstance(event, Evaluated)), default=None)
        return next((row for row in self.rows if row["round"] == (self.selected_round or last)), {})

    def _as_reported(self) -> Run:
        """The run without the evaluations after `selected_round`, for summaries that read the last one."""
        if self.selected_round is None:
            return self
        run = Run(self.path, [other._as_reported() for other in self.replicates])
        run.experiment, run.events = self.experiment, evaluated_until(self.events, self.selected_round)
        return run

    @cached_property
    def history(self):
        """A data frame with one row per round. Metrics are NaN in rounds without an evaluation.

        - `accuracy`, `loss`: on the test set, after the round. For personalised models, see
          `evaluate.test_personalised`.
        - `mean_client`, `worst_client`, `best_client`, gaps and disparities: on the clients' validation samples,
          unless `notes` names other samples for the gaps. Disparities are plug-in estimates in bits.
        - `bytes_up`, `bytes_down`: communication in that round.
        - `seconds`: wall-clock time on this machine; `simulated`: simulated client and network time, if there is a
        network.
        - `epsilon`: the privacy spent so far, by the first guarantee of `fl.privacy_guarantees` that covers training.
          `attrs["epsilon_caveats"]` names what qualifies it.
        """
        import pandas as pd

        table = pd.DataFrame(self.rows)
        with suppress(BadInput):   # a custom part that is not defined in this process
            e = self.experiment
            # Only `privatise` writes epsilon into the events.
            if len(table) and e.privatise is None and (guarantee := PrivacyRecord(e, self.events).of_training()):
                table["epsilon"] = [guarantee.epsilon_after(round) for round in table["round"]]
            if e.is_private:
                table.attrs["epsilon_caveats"] = dict(PrivacyRecord(e, self.events).caveats)
        extra = [c for c in table.columns if c not in COLUMNS]
        table = table.reindex(columns=[*COLUMNS, *extra])
        return table.astype({c: float for c in table.columns if table[c].dtype == object})

    @cached_property
    def rows(self) -> list[dict[str, Any]]:
        """The rows of `history` as dictionaries, without importing pandas."""
        rows: dict[int, dict] = {}
        for event in (*self.events, evaluation_at_stop(self.events)):
            if isinstance(event, RoundEnded):
                rows.setdefault(event.round, {}).update(event.columns())
            elif isinstance(event, Evaluated):
                rows.setdefault(event.round, {}).update(event.metrics)
        return [rows[r] for r in sorted(rows) if "time" in rows[r]]

    @cached_property
    def clients(self):
        """A data frame with one row per evaluation client. Its header says so if these are not all clients.

        It has the numbers of training (`train`) and validation (`held_out`) samples, the counts by label and group,
        whether the client is malicious (`liar`), its `name` if the data have one, the number of rounds in which it
        participated (`trips`), and its validation `accuracy`. With personalised models, `shared_accuracy` is that of
        the global model.

        If the test samples belong to clients, `test_samples` counts each client's, and `test_accuracy` (or the primary
        metric) is its result on them. All results are those of `selected_round`, or else of the last evaluation.
        """
        import pandas as pd

        start = next((e for e in reversed(self.events) if isinstance(e, Started)), None)   # a branch's attackers
        if start is None:
            return pd.DataFrame()
        trips: dict[int, int] = {}
        for event in self.events:
            for i in (event.cohort or ()) if isinstance(event, RoundEnded) else ():
                trips[i] = trips.get(i, 0) + 1
        rows = []
        for c in start.clients:
            rows.append({"client": c["client"], "train": c["train"], "held_out": c["held_out"], "liar": c["liar"],
                         **({"name": c["name"]} if c.get("name") else {}),
                         "trips": trips.get(0 if start.pooled else c["client"], 0),
                         **{key: c[key] for key in ("net", "weights") if key in c},
                         **dict(zip((f"label {n}" for n in start.labels), c["labels"], strict=True)),
                         **(dict(zip((f"group {n}" for n in start.groups), c["groups"], strict=True))
                            if len(start.groups) > 1 else {})})
        table = pd.DataFrame(rows).set_index("client")
        if any(isinstance(event, RoundEnded) and event.cohort is None for event in self.events):
            table["trips"] = np.nan   # the members of very large cohorts are not recorded
        federation = start.federation or {}
        if len(table) < federation.get("count", 0) and federation["form"] != "vertical":
            table.columns.name = f"{len(table):,} of {federation['count']:,}"
        evaluations = [e for e in reversed(self._table_events) if isinstance(e, Evaluated)]
        if (counts := self.counts()) is not None:
            table["accuracy"] = accuracies(counts)
        values = next((e.by_client for e in evaluations if e.by_client), None)
        shared = next((e.shared for e in evaluations if e.shared), None)
        if shared and (counts is not None or values):
            scored = table.held_out * pd.notna(values) if counts is None else counts.sum((1, 2, 3))
            table["shared_accuracy"] = np.array(shared) / np.where(scored > 0, scored, np.nan)
        if values is not None:
            table[self.metric] = np.array(values, dtype=float)
        for column, values in self._client_tests().items():
            table[column] = [np.nan if value is None else value for value in values]
        return table

    @property
    def _table_events(self) -> list[Event]:
        """The events behind `clients`, `groups` and `counts`, which describe the model of `reported`."""
        if self.selected_round is None:
            return self.events
        start = next(event for event in self.events if isinstance(event, Started))
        if not Change.TABLES_OF_SELECTED_MODEL.applies_to(revision_of(start.settings)):
            return self.events
        return evaluated_until(self.events, self.selected_round)

    def _client_tests(self) -> dict[str, list[Any]]:
        by_round = {e.round: e.client_tests for e in self.events
                    if isinstance(e, (Evaluated, Stopped)) and e.client_tests}
        return by_round.get(self.selected_round or len(self.rows), {}) if by_round else {}

    @cached_property
    def groups(self):
        """A data frame with each group's metrics on the held-out samples behind the gaps, in the round of `reported`.

        The first column is the primary metric. If `counts` were recorded, it also has `accuracy` and `samples`. With a
        favourable label, which is compared with all other labels, these rates follow. A rate among no samples is NaN.

        - `base_rate`: the fraction of samples that have this label, the actual positives.
        - `selection_rate`: the fraction for which it is predicted.
        - `tpr`, `fpr`: the true and false positive rates: that fraction among actual positives, and among the others.

        The frame's header names that label. To choose it, pass `favourable=` to the task.
        """
        from .report.group_table import group_table

        return group_table(self)

    @property
    def notes(self) -> list[str]:
        """Facts that help to interpret the run, such as what epsilon covers. They need no action, so none warns."""
        from .privacy.privacy_guarantees import guarantee_notes
        from .privacy.standing_notes import standing_notes  # which also finds those of earlier versions

        recorded = [event.text for event in self.events if isinstance(event, Warned) and event.note]
        return [*dict.fromkeys([*recorded, *standing_notes(self.events), *map(str, guarantee_notes(self))])]

    @cached_property
    def views(self) -> dict[str, list[tuple[int, View]]]:
        """What the run's parts show in `Part.views` or log, as lists of (round, View) by name."""
        found: dict[str, list] = {}
        for event in self.events:
            for name, reading in views_in(event):
                found.setdefault(name, []).append(reading)
        return found

    def counts(self, round: int | None = None) -> np.ndarray | None:
        """Count the clients' validation samples by true and predicted label.

        Args:
            round: An evaluated round; by default `selected_round`, or else the last one.

        Returns:
            An array [client, group, label, prediction], or None if it was not recorded. Example: `run.counts().sum((0,
            1))` is the confusion matrix.
        """
        for event in reversed(self._table_events if round is None else self.events):
            if isinstance(event, Evaluated) and event.counts is not None and round in (None, event.round):
                return np.array(event.counts).reshape(event.shape)
        return None

    def predictions(self) -> Predictions:
        """The validation counts of `counts()`, with the names of groups and labels, for fairness analysis.

        Returns:
            A `Predictions`. Example: `run.predictions().decomposition.unique`.

        Raises:
            BadInput: If the task has no groups or no favourable label, or the counts were not recorded.
        """
        return self._predictions

    @cached_property
    def _predictions(self) -> Predictions:
        from .report.predictions import of_run

        return of_run(self)

    def slices(self, by: Columns | None = None, *, exclude: Columns = (), attributes: pd.DataFrame | None = None,
               on: Literal["validation", "test"] | None = None, depth: int = 3, top: int = 5, min_size: int = 20,
               alpha: float = 0.05, seed: int = 0, **objects: Any) -> Slices:
        """Find the subgroups on which the trained model does worst, such as "age ≥ 60 and client = Bern".

        Candidates are searched in one random half of the samples, and tested in the other with Holm's correction. The
        error is the error rate, the absolute error for regression, or else the loss. No epsilon covers the result.

        Args:
            by: The attributes to search. By default the table's columns, the sensitive attribute and "client". The
                true "label" is searched on request, or if the samples are not rows of a table.
            exclude: Attributes to leave out.
            attributes: Further columns, such as the metadata of images: one row per sample of the data that the task
                was made from, in their order.
            on: The clients' "validation" samples (the default, if there are any), or the "test" set, without clients.
            depth: The largest number of conditions in a slice.
            top: The number of candidates to test. More candidates make each harder to confirm.
            min_size: The fewest samples in a slice.
            alpha: The bound on the probability of any false finding.
            seed: Chooses the halves. Trying seeds until a slice is confirmed voids that bound.
            **objects: After a kernel restart, your own `net`, `task`, `local` and `aggregate`.

        Returns:
            The confirmed slices, worst first, with sizes and confidence intervals. Example:
            `run.slices(["age", "sex", "client"]).to_frame()`.

        Raises:
            BadInput: For unknown attributes, arguments out of range, too few samples, or a run without a predictor.
        """
        from .sample_errors import slices_in_steps

        self._holding(supplied(self._folder, self.experiment, objects, strict=True, used=("net",)))
        return finished(slices_in_steps(self, on, attributes, by=by, exclude=exclude, depth=depth, top=top,
                                        min_size=min_size, alpha=alpha, seed=seed), "Searching for slices")

    def model(self, client: int | str | None = None, *, best: bool = False, strict: bool = True,
              **objects: Any) -> torch.nn.Module:
        """The trained model, as a new module on the CPU in eval mode.

        It takes prepared features and has no decision thresholds; `predict` and `save_model` add both.

        Args:
            client: The ID or name of the client whose personalised model is returned. Required if some layers stay
                local.
            best: Return the model of `best_round` instead of the last. Needs `evaluate.keep_best` or `patience`.
            strict: Whether an object that does not match the recorded one is an error or a warning.
            **objects: After a kernel restart, your own `net`, and for a personalised model your `task`. Later calls
                on this run use them too.

        Returns:
            The global model, or the client's. Example: `fl.open_run(path).model(net=MyModel())`.

        Raises:
            BadInput: If there is no such model or checkpoint, or an object is missing or does not match.
        """
        experiment = supplied(self._folder, self.experiment, objects, strict, used=("net",))
        checkpoint = self._checkpoint(best)
        events: list[Event] = []
        with suppress(BadInput):   # the weights do not depend on an intact event log
            events = self.events
        model = trained_model(self._folder, experiment, client_id(self, client), checkpoint, events)
        self._holding(experiment)
        return model

    def _checkpoint(self, best: bool) -> str:
        if best and self.experiment.evaluate.keeps_best:
            if (self.path / BEST).exists() or self.best_round or not self.reported:
                return BEST
            warnings.warn("best = True: the monitored metric was undefined in every evaluation, so the last model is "
                          "used; monitor another metric", stacklevel=3)
            return SNAPSHOT
        if best and (self.status != "finished" or self.best_round != len(self.rows)):
            raise BadInput(f"best = True: the model of round {self.best_round} was not saved; run with "
                           "evaluate=fl.Evaluation(keep_best=True)")
        return SNAPSHOT

    def submodel(self, width: float | tuple[float, ...], *, best: bool = False, **objects: Any) -> torch.nn.Module:
        """A narrower model from a run whose clients trained sub-models, as a new module on the CPU in eval mode.

        Args:
            width: The fraction of each hidden layer to keep, above 0 and at most 1; or a tuple with one for each.
            best: As in `model`.
            **objects: After a kernel restart, your own `net` and `task`.

        Returns:
            The model that the run evaluates at this width, with BatchNorm statistics of its own. Example:
            `run.submodel(0.25)`.

        Raises:
            BadInput: For other runs, for an invalid width, and as `model` does.
        """
        from ..contrib.capacity.submodel import submodel

        with cpu_only(self.events):
            return submodel(self, width, best, objects)

    @overload
    def predict(self, x: None = None, client: int | str | None = None, *, best: bool | None = None,
                thresholds: bool = True, on: Literal["validation", "test"] | None = None,
                **objects: Any) -> HeldOut: ...

    @overload
    def predict(self, x: Any, client: int | str | None = None, group: Any = None, *, best: bool = False,
                thresholds: bool = True, plugged_in: bool = False, **objects: Any) -> np.ndarray: ...

    def predict(self, x: Any = None, client: int | str | None = None, group: Any = None, *, best: bool | None = None,
                thresholds: bool = True, plugged_in: bool = False, on: Literal["validation", "test"] | None = None,
                **objects: Any) -> np.ndarray | HeldOut:
        """Predict with the model that the run evaluated, including its adapters and decision thresholds.

        Without `x`, it predicts the run's own held-out samples, from which the recorded metrics were computed.

        Args:
            x: A data frame or file with the columns of the training table, features in the task's form (arrays, a
                Dataset or a DataLoader), a list of texts, or image files, folders and PIL images. A folder's images
                are sorted by path. After a join, a list or dict of the tables. Scale arrays of pixels for a built-in
                dataset first, with its `normalise`.
            client: The ID or name of the client whose personalised model and thresholds are used.
            group: The name of each sample's group. Required with `fl.FairThresholds`, unless x has the sensitive
                column.
            best: Use the model of `best_round` instead of the last, as in `model`. Without `x`, the default is the
                model that tables report: that of `selected_round`, if there is one.
            thresholds: False ignores the thresholds of `fl.FairThresholds`.
            plugged_in: For `fl.Offsite`, use the owner's full model instead of the clients' emulator.
            on: Without `x`: the "test" set, or the clients' "validation" samples. The latter is the default with
                `client`, and if clients have their own models or thresholds; each of these predicts the whole test set.
            **objects: After a kernel restart, your own `net` and `task`.

        Returns:
            Class indices into the task's labels; for regression, values in the target's units; for a multi-label task,
            0 or 1 per label; for segmentation, masks. Example: `run.predict(new_patients, client="cleveland")`.
            Without `x`, an object with the arrays `targets`, `predictions`, `probabilities`, `groups` and `clients`.

        Raises:
            BadInput: If x does not match the training data, or a required client or group is missing or unknown.
        """
        from .export.held_out import held_out
        from .export.predict import predict

        if x is not None and on is not None:
            raise BadInput(f"on = {on!r:.40} chooses among the run's own samples; leave out either it or x")
        if x is None and (group is not None or plugged_in):
            raise BadInput("group and plugged_in apply to new samples; pass x, or leave them out")
        if best is None:
            best = x is None and self.selected_round is not None
        if objects or x is None:
            self._holding(supplied(self._folder, self.experiment, objects, strict=True, used=("net",)))
        with cpu_only(self.events):
            if x is None:
                return held_out(self, on, client_id(self, client), self._checkpoint(best), thresholds)
            return predict(final_model(self, client, best, thresholds, plugged_in), x, group)

    def threshold_choices(self, gap: str = "parity", **objects: Any) -> pd.DataFrame:
        """Compare the scopes of `fl.FairThresholds` on the model that the run reports, without training again.

        Thresholds are chosen on training samples, with any privacy noise. Every row is then scored on the validation
        samples of the evaluation clients. No epsilon covers the result.

        Args:
            gap: The fairness criterion: "parity", "opportunity" or "odds".
            **objects: After a kernel restart, your own `net` and `task`.

        Returns:
            A data frame with the rows "none", "global", "local" and "both", except those that the run's settings rule
            out. It has the `accuracy`, any other metric that the thresholds maximise, the `global_gap`, and the
            `local_gap`: the mean gap within a client, weighted by its samples.
            Example: `run.threshold_choices("odds")`.

        Raises:
            BadInput: Without groups, two classes or validation samples.
        """
        from .report.threshold_choices import threshold_choices

        self._holding(supplied(self._folder, self.experiment, objects, strict=True, used=("net",)))
        with cpu_only(self.events):
            table = threshold_choices(self, gap, self._checkpoint(self.selected_round is not None))
        for text in table.attrs["warnings"]:
            warnings.warn(text, stacklevel=2)
        return table

    def save_model(self, path: str | Path, client: int | str | None = None, *, best: bool = False,
                   thresholds: bool = True, plugged_in: bool = False) -> Path:
        """Export the model of `predict` to a new folder that works without FedLab Widgets.

        Use it with `python new_rows.py people.csv`, or load `model.pt2` with `torch.export.load`. The folder appears
        complete or not at all. It holds no samples, and nothing that is another client's own.

        Args:
            path: The folder to create.
            client: As in `predict`, like `best`, `thresholds` and `plugged_in`. An offsite export has the withheld
                blocks only with `plugged_in=True`.

        Returns:
            The folder. Example: `run.save_model("model", client="cleveland")`.

        Raises:
            BadInput: As `model` does, if the folder exists, or if `torch.export` cannot trace the model.
            DiskProblem: If the folder cannot be written.
        """
        from .export.save_model import save_model

        with cpu_only(self.events):
            return save_model(final_model(self, client, best, thresholds, plugged_in), Path(path).expanduser(), self)

    def synthetic(self):
        """The synthetic data of a run with `net=fl.SyntheticTable()`.

        Returns:
            A data frame with the task's columns, `outcome` and, if there are groups, `group`. Example:
            `fl.from_frame(run.synthetic(), "outcome", sensitive="group")`.

        Raises:
            BadInput: For other runs, or if the original data, which define the columns, are not available.
        """
        from ..contrib.synthetic_data.export import synthetic

        return synthetic(self)

    def tensors(self):
        """A data frame of the checkpoint's tensors: shape, dtype and bytes by name. Raises BadInput if there is none.
        """
        import pandas as pd

        return pd.DataFrame(self._folder.tensors()).set_index("name")

    def tensor(self, name: str, client: int | None = None) -> torch.Tensor:
        """Read one tensor of the checkpoint without loading the others.

        Args:
            name: A name from `tensors()`. "own/rows" holds client models and "memory/SLOT/own/NAME/rows" client state,
                for the clients in "…/ids". "memory/SLOT/shared/NAME" is a part's shared state.
            client: For per-client state, whose name ends in "/rows", the client to read.

        Returns:
            The tensor, on the CPU. Example: `run.tensor("model/1.weight")`.

        Raises:
            BadInput: For an unknown name or client, or a damaged checkpoint.
        """
        return self._folder.tensor(name, client)

    def state(self, client: int | None = None) -> dict:
        """Read the `server.state` of a `Method`, or a client's `client.state`, from the checkpoint.

        Args:
            client: A client's ID; by default the server.

        Returns:
            The dict, with its tensors on the CPU. Example: `run.state()["c"]`. With different architectures the
            server has a state for each, as in `run.state()[0]["c"]`.

        Raises:
            BadInput: If the run has no such state.
        """
        if not self.experiment.per_architecture:
            return self._state("local", client)
        places = [named_for("local", kind) for kind in range(len(self.experiment.net.client_nets))]
        if client is None:
            return {kind: self._state(place, None) for kind, place in enumerate(places)}
        return self._state(places[client % len(places)], client)

    def _state(self, place: str, client: int | None) -> dict:
        name = f"memory/{place}/shared/{SERVER_STATE}" if client is None else f"memory/{place}/own/state/rows"
        if name not in self.tensors().index:
            raise BadInput("this run has no such state, which needs local to be an fl.Method; run.tensors() lists the "
                           "state of other parts")
        return decode(self.tensor(name, client), torch.device("cpu"))

    def samples(self, rows: int = 1000, seed: int = 0, **how):
        """Generate samples from a trained diffusion model.

        Args:
            rows: The number of samples.
            seed: The random seed.
            **how: Fields of `fl.FlowNet` to override.

        Returns:
            The tensors `x` in the form of the task's features, the labels `y`, and the `client` whose expert took each
            sample's last step. Example: `run.samples(100, top=1)`.

        Raises:
            BadInput: For other runs.
        """
        from ..contrib.diffusion.export import samples

        return samples(self, seed, how | {"rows": rows})

    def prompt(self) -> str:
        """The prompt that a run of the recipe `dp-opt` has produced. Raises BadInput for other runs."""
        from ..contrib.prompts.export import prompt

        return prompt(self)

    def recommend(self, users: Any = None, k: int | None = None, *, history: Any = None, exclude: str = "all",
                  best: bool = False, **objects: Any) -> pd.DataFrame:
        """Recommend items to the users of a recommendation task, with the IDs of its table.

        Args:
            users: One user ID or several; by default all users.
            k: The number of items per user; by default the task's `k`.
            history: Instead of `users`, the item IDs of one new user. An empty list gives the most popular items.
            exclude: Which of a user's own items are left out: "all", "none", or "known" for all but the test items,
                as in the evaluation.
            best: Use the model of `best_round` instead of the last, as in `model`.
            **objects: After a kernel restart, your own `net`.

        Returns:
            A data frame with the columns `user`, `rank` (from 1), `item` and `score`. Example:
            `run.recommend("ada", 5)`.

        Raises:
            BadInput: For other tasks, an unknown item, or a user without interactions.
        """
        from ..contrib.recommendation.recommend import recommend

        return recommend(self, users, k, history, exclude, best, objects)

    def resume(self, *, rounds: int | None = None, on_round: OnRound | None = None, strict: bool = True,
               executor: Executor | None = None, here: bool = False, device: str | None = None,
               workers: int | None = None, chunk: int | None = None, progress: bool | None = None, stop: Stop = never,
               **objects: Any) -> Run:
        """Continue the run and its replicates from the last checkpoint, or extend a finished run.

        Rounds recorded after the checkpoint are recomputed, and on the CPU must be bit-identical. If they differ on a
        GPU, or another version, device or chunk size recorded them, they are kept as they are, with a warning.

        Args:
            rounds: A new total number of rounds. Epsilon keeps accumulating at the same noise level.
            on_round: As in `fl.run`, like `progress` and `stop`.
            strict: Whether an object that does not match the recorded one is an error or a warning.
            executor: Replaces the recorded setting, like `device`, `workers` and `chunk`.
            here: Continue on this machine a run that used a cluster. A recorded cluster address is contacted only if
                you have named it, here as `executor`, earlier in this process, or in RAY_ADDRESS.
            **objects: After a kernel restart, your own `net`, `task`, `local` and `aggregate`.

        Returns:
            The continued run. Example: `run = run.resume(rounds=50)`.

        Raises:
            BadInput: For a damaged folder, a missing or different object, a run that cannot be extended, or a run
                that another process or cell is writing.
            Mismatch: If a round that is recomputed on the CPU differs from the record, whatever `strict` is.
        """
        check_callback(on_round)
        check_slots(objects)
        for run in (self, *self.replicates):
            folder = RunFolder(run.path)   # not run._folder: the lock belongs to one call
            if is_finished(folder.events(), rounds):
                continue
            with folder.writing():
                known = folder.events()
                if is_finished(known, rounds):   # by the writer that has just left
                    continue
                recorded, experiment = run._to_resume(known, rounds, objects, strict)
                resumed = reopened(folder, known, executor, device, workers, chunk, here, experiment)
                if experiment is not recorded:
                    folder.write(SPEC, [experiment.to_json().encode()])
                run.experiment = experiment
                try:
                    run_to_end(folder, *resumed, stop, progress, known, on_round)
                finally:
                    if rounds is not None:
                        run._forget_record()
        return self._reread()

    def branch(self, round: int | None = None, *, out: str | Path | None = None, on_round: OnRound | None = None,
               executor: Executor | None = None, here: bool = False, device: str | None = None,
               workers: int | None = None, chunk: int | None = None, progress: bool | None = None, stop: Stop = never,
               by: str | None = None, **changes: Any) -> Run:
        """Continue from an earlier round with other settings, as a new run. This run is not modified.

        The branch's history begins with this run's first rounds. They are recomputed unless a checkpoint precedes
        `round`. Parts keep their state where it still fits. Of several seeds, only the first is branched.
        If recomputed rounds differ, as on a GPU, the record is kept, with a warning. Changes that this run made after
        `round` are not inherited.

        Args:
            round: The last round that both runs share; by default the last recorded one.
            out: As in `fl.run`, like `on_round`, `progress`, `stop` and `by`.
            executor: As in `resume`, like `here`, `device`, `workers` and `chunk`.
            **changes: As in `Experiment.changed`, applied to the settings with which this run continued after
                `round`. After a kernel restart, also your own `net`, `task`, `local` and `aggregate`, as in `resume`.

        Returns:
            The branch. Example: `run.branch(round=10, attack=fl.SignFlip(liars=(3,)))`.

        Raises:
            BadInput: For a round that was not recorded, and for a change that needs a new run: another model, task,
                partition or seed, or anything that epsilon depends on.
        """
        from .branching import create, warn, with_changes

        check_callback(on_round)
        round = cut_branch(len(Run(self.path).rows) if round is None else round, self.experiment)
        lineage, experiment = with_changes(self, round, changes, device)
        folder, plan, state, settled = create(lineage, int(round), cut(experiment), out, by, executor=executor,
                                              device=device, workers=workers, chunk=chunk, here=here)
        warn(known := folder.events())
        run_to_end(folder, plan, state, settled, stop, progress, known, on_round)
        return Run(folder.path)._holding(plan.experiment)

    @property
    def branch_points(self) -> list[Branched]:
        """For a branch, where its settings changed: events with the `round`, the `changes` and the `parent`'s name."""
        return branchings(self.events)

    def experiment_at(self, round: int) -> Experiment:
        """The settings with which a round is trained. They differ from `experiment` only in a branch's early rounds.

        Args:
            round: A round, from 1.

        Returns:
            The experiment. Example: `branch.experiment_at(1)` is that of the original run.
        """
        return experiment_in(round, self.experiment, self.events)

    def _to_resume(self, known: list[Event], rounds: int | None, objects: dict[str, Any],
                   strict: bool) -> tuple[Experiment, Experiment]:
        """The recorded experiment with the user's objects, and the one to run: the same object unless extended."""
        stored = self._folder.experiment()   # another object may have extended the run
        recorded = supplied(self._folder, self.experiment if self.experiment == stored else stored, objects, strict)
        experiment = recorded if rounds is None else cut(extended(recorded, rounds, known))
        if experiment.rounds <= recorded.rounds:
            experiment = recorded
        for part in parts_in(experiment):
            if isinstance(part, UserObject):
                part.require()
        return recorded, experiment

    def _reread(self) -> Run:
        run = Run(self.path, [other._reread() for other in self.replicates])
        return run._holding(self.experiment) if "experiment" in vars(self) else run

    def _forget_record(self) -> None:
        for name, member in vars(Run).items():
            if isinstance(member, cached_property) and name != "experiment":
                vars(self).pop(name, None)

    def figure(self, name: str, x: str = "rounds", round: int | None = None):
        """Draw a static figure, which displays itself in a notebook.

        The plane of "round" comes from a PCA of the updates at unit length, with extra weight on the attackers' offset
        from the honest mean, and is rotated to match the previous round's. Under client-level DP, arrows have their
        true lengths. Beyond 64 clients it shows a sample, with weights only for a mean. "path" shows the first 12
        clients in up to 40 rounds, from a random sketch of 64 numbers, so its lengths are approximate.

        Args:
            name: "convergence", "disparity", "communication", "communication_by_kind", "accuracy_per_mb", "epsilon",
                "partition", "clients", "hull", "gains", "remedy" (the effect and cost of a fairness mitigation,
                compared with the run without it in the same folder), "round" (the clients' updates as arrows), "path"
                (the global model's path, with the clients' endpoints), "confusion" and "roc" (of the samples of
                `predict()`, with the model of `selected_round` if there is one), "clipping" (the gradients that DP-SGD
                clips, by class and group), or a key of `views`.
            x: For figures over rounds: "rounds", "MB", "seconds" or "time" (virtual).
            round: For "round" and "path": the round to show. Defaults to the last one.

        Returns:
            A figure. Its `data` are the plotted values, and `save` writes PDF, SVG, PNG or HTML with a CSV beside it.
            Example: `run.figure("convergence").save("accuracy.pdf", width="column")`.

        Raises:
            BadInput: For an unknown name, or if the run lacks the data for the figure.
        """
        from .figures.run_figures import figure

        return figure(self, name, x, round)

    def panel(self, name: str):
        """Show one panel of the lab for this run.

        Args:
            name: "convergence", "disparity", "communication", "fairness", "what_if", "clients" or "inside".

        Returns:
            The panel, which displays itself in a notebook. Example: `run.panel("fairness")`.

        Raises:
            BadInput: For an unknown name, or if the run lacks the data for the panel.
        """
        from ..widgets.lab.run_panels import panel

        return panel(self, name)

    def save_page(self, path: str | Path, title: str = "") -> Path:
        """Save the run as one offline HTML file with the lab's plots and round slider. It holds no samples.

        Args:
            path: A file ending in .html. An existing one is replaced.
            title: The page's heading; by default the run's title, if it has one.

        Returns:
            The path. Example: `run.save_page("run.html")`.

        Raises:
            BadInput: If the file cannot be written, or for more than 200 seeds or 50 MB of event logs.
        """
        from ..widgets.share.page import save_runs

        return save_runs(path, [self], title=title or self.about.title)

    def methods_text(self) -> str:
        """Draft a paper's methods section from the run's settings and results.

        Returns:
            A few paragraphs; with several seeds they give mean ± standard deviation. Example:
            `print(run.methods_text())`.
        """
        from .report.methods_text import methods_text

        return methods_text(self)

    def privacy_report(self) -> PrivacyReport:
        """List what left each client, who sees it, and whether epsilon covers it, preprocessing included.

        Returns:
            A report that prints as text and displays as a table. Example: `run.privacy_report().to_frame()`.
        """
        from .privacy.privacy_report import privacy_report

        return privacy_report(self)

    def code(self) -> str:
        """The shortest Python code that creates and runs this experiment, with its branches if it has any."""
        from ..experiments.python_code import as_python

        rounds = [point.round for point in self.branch_points]
        return as_python(self.experiment_at(1), [(round, self.experiment_at(round + 1)) for round in rounds])

    def spread(self):
        """The mean and standard deviation of `history` over the seeds, by round, as a frame with two column levels."""
        import pandas as pd

        table = pd.concat([r.history for r in (self, *self.replicates)])
        return table.groupby("round").agg(["mean", "std"])

    @property
    def majority(self) -> float:
        """The majority-class baseline: the accuracy of always predicting the most frequent test label."""
        return next((e.majority for e in self.events if isinstance(e, Started)), math.nan)


def open_run(path: str | Path) -> Run:
    """Open a run, finished or not.

    Besides `spec.json`, `events.jsonl` and the checkpoint `snapshot.safetensors`, its folder may hold:

    - `best.safetensors`: the best round's checkpoint, with `evaluate.keep_best` or `patience`.
    - `initial.safetensors`: the initial trainable weights and buffers of your own module.
    - `data.safetensors`: your arrays and graphs up to 50 MB; tables and images only with `keep_rows=True`.
    - `columns.json`: the schema of a training table.
    - `parent.jsonl`: in a branch, its parent's later results.
    - `about.json`: the author, title and answers.
    - `sources.json`: the source of your own parts. It is never executed, so define them again before resuming.
    - `external.json`: fingerprints of language models and text files, which are not copied.
    - `.writer.lock`: present during training, and after a kill.

    Each event's `crc32` is the checksum of its line without that field. Other line endings, a byte order mark and
    UTF-16 are accepted. A `seed-N` folder that is a link can be read, but not resumed or renamed. Older runs describe
    only their evaluation clients, mean bytes, and the weights and links of up to 64 clients.

    Args:
        path: A folder written by `fl.run`, the lab or `fedlab run`.

    Returns:
        The `Run`. If the folder has several seeds, the others are its `replicates`.

    Raises:
        BadInput: If the folder contains no run.

    Example:
        >>> import fedlab_widgets as fl
        >>> fl.open_run("runs/baseline").history  # doctest: +SKIP
    """
    path = Path(path).expanduser()
    seeds = sorted((p for p in path.glob("seed-*") if p.name[5:].isdecimal()), key=lambda p: int(p.name[5:]))
    if not seeds and not (path / SPEC).exists() and any(
            any(path.glob(sign)) for sign in (MANIFEST, f"*/seed-*/{SPEC}", f"*/*/seed-*/{SPEC}")):
        raise BadInput(f"{str(path)!r} contains no run of its own, but a sweep or several runs; open it with "
                       "fl.open_sweep or fedlab show. To resume a sweep, repeat its call")
    run = Run(seeds[0], [Run(p) for p in seeds[1:]]) if seeds and not (path / EVENTS).exists() else Run(path)
    warn_if_epsilon_was_wrong(run)
    return run


def run(experiment: Experiment, out: str | Path | None = None, executor: Executor | None = None,
        device: str | None = None, seeds: int = 1, *, progress: bool | None = None, stop: Stop = never,
        by: str | None = None, workers: int | None = None, chunk: int | None = None,
        on_round: OnRound | None = None, **unknown: Never) -> Run:
    """Train an experiment and record it in a new folder.

    The model, data, method and number of rounds are settings of the `Experiment`.

    Args:
        experiment: What to train, from `fl.Experiment` or `fl.recipe`.
        out: The folder to create; by default `./runs/<time>-<name>`. It is prepared as a hidden `.draft-…` folder and
            then renamed, so it must not exist, even as an empty folder. A later run removes abandoned drafts.
        executor: `fl.Stacked()`, `fl.OneByOne()` or `fl.Ray()`. By default it is chosen to suit the model.
        device: "auto", "cpu", "cuda:0", ….
        seeds: The number of runs, with seeds seed, seed + 1, …, each in a subfolder of `out`.
        progress: Show a progress bar; by default in a terminal or notebook.
        stop: A function that is polled between chunks of clients and every few steps. Returning True stops the run.
        by: The author, for `fl.collect`. By default the name given to `fl.student`, or else the environment variable
            FEDLAB_BY. It does not affect results.
        workers: The number of clients, or of seeds, that train at once, overriding the executor's. Seeds, training
            functions, lazy Datasets and several GPUs then use worker processes; by default only a long run does.
        chunk: The number of clients that each worker trains together, overriding the executor's.
        on_round: Called with a `RoundResult` after each round. Returning True stops the run.

    Returns:
        The `Run` of the first seed, with the others as its `replicates`. If training diverges or runs out of memory,
        its `status` is "failed" and a warning gives the reason.

    Raises:
        BadInput: For invalid arguments, or if `out` exists.
        DiskProblem: If the folder cannot be written.

    Example:
        >>> import fedlab_widgets as fl, tempfile
        >>> experiment = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=2), rounds=1)
        >>> fl.run(experiment, out=tempfile.mkdtemp() + "/run", progress=False).status
        'finished'
    """
    refuse_unknown(run, unknown)
    if not isinstance(seeds, int) or not 1 <= seeds <= 1000:
        raise BadInput(f"seeds = {seeds!r} is not allowed: expected an integer from 1 to 1000")
    check_callback(on_round)
    experiment = refreshed(cut(experiment))
    plan, settled = ready(experiment, executor, device, workers, chunk)
    base = folder_for(experiment, out)
    each = [experiment.changed(seed=experiment.seed + i) for i in range(seeds)] if seeds > 1 else [experiment]
    if seeds == 1:
        folders = [RunFolder.create(base, experiment, by, numbered=out is None)]
        base = folders[0].path
    else:
        due = {f"seed-{e.seed}": e for e in each}   # all at once, so that a resume knows what is due
        base = new_folder(base, out is None,
                          lambda draft: [RunFolder(draft / n).fill(e, by, share=draft) for n, e in due.items()])
        folders = [RunFolder(base / name) for name in due]
    try:
        if seeds == 1:
            run_to_end(folders[0], plan, begin(plan), settled, stop, progress, [], on_round)
        else:
            del plan   # a GPU holds one seed's data at a time
            run_seeds(folders, each, executor, device, workers, chunk, stop, progress, on_round)
    except KeyboardInterrupt as interrupt:
        way = f"fedlab resume {base}"
        if settled.remote:
            way = f"fl.open_run({str(base)!r}).resume(executor=study.executor())"
        interrupt.add_note(f"completed rounds are saved; continue with {way}")
        raise
    others = [Run(folder.path)._holding(e) for folder, e in zip(folders[1:], each[1:], strict=True)]
    return Run(folders[0].path, others)._holding(experiment)


def resume(path: str | Path, **how: Any) -> Run:
    """Continue the run in a folder; see `Run.resume`."""
    return open_run(path).resume(**how)
