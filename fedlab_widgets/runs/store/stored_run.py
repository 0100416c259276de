"""The stored record of a run: its folder, spec, events and checkpoints, and what is read from them.

Reports, comparisons, figures and exports take a `StoredRun`, and this module imports none of them. `Run`, the class
that users see, extends it with a method for each. Users therefore see this class's public members too, and what only
the package needs begins with an underscore.
"""

from __future__ import annotations

import json
import math
from collections.abc import Mapping
from contextlib import suppress
from functools import cached_property
from numbers import Integral
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self

import numpy as np
import torch

from ...core.errors import BadInput
from ...core.events import (
    Branched,
    Evaluated,
    Event,
    Failed,
    Started,
    Stopped,
    evaluated_until,
    evaluation_at_stop,
    views_in,
)
from ...core.identifiers import match
from ...core.net_kinds import named_for
from ...core.spec.part import parts_in
from ...core.spec.plain_signature import with_plain_signature
from ...core.types import View
from ...core.user_code.client_state import SERVER_STATE, decode
from ...core.user_code.user_objects import UserObject, code_versions
from ...core.version import revision_of
from ...engine.build_world import rows_of
from ...engine.metrics.early_stopping import ON_VALIDATION, Monitor, selects_model
from ...experiments.experiment import VALIDATION, Experiment
from ...parts.net.torch_module import TRAINED_ON
from ...parts.partition.natural import client_names
from ...parts.task.arrays import has_rows
from ...stored.revisions import Change
from .about import About
from .lineage import branchings, experiment_in
from .placement import last_settings
from .run_folder import BEST, SNAPSHOT, SPEC, RunFolder
from .supplied_objects import supplied
from .tables import add_privacy, add_validation_results, client_table, history_rows, with_standard_columns

if TYPE_CHECKING:
    import pandas as pd

    from ...disparity.predictions import Predictions


@with_plain_signature
class StoredRun:
    """What a run folder holds. The spec and the events are read on first use, and then kept.

    Args:
        path: The run folder.
        replicates: Runs of the same experiment with further seeds.
    """

    _predictions: Predictions | None = None  # once `report.predictions.of_run` has read them
    _code_for_reading: list[str] | None = None  # of an edited model that may predict, but not train

    def __init__(self, path: str | Path, replicates: tuple | list = ()):
        self._folder = RunFolder.open(path)
        self.path = self._folder.path
        self.replicates = tuple(replicates)

    # Settings and metadata

    @cached_property
    def experiment(self) -> Experiment:
        return self._folder.experiment()

    def experiment_at(self, round: int) -> Experiment:
        """The settings with which a round is trained. They differ from `experiment` only in a branch's early rounds.

        Args:
            round: A round, from 1.

        Returns:
            The experiment. Example: `branch.experiment_at(1)` is that of the original run.
        """
        return experiment_in(round, self.experiment, self.events)

    @property
    def branch_points(self) -> list[Branched]:
        """For a branch, where its settings changed: events with the `round`, the `changes` and the `parent`'s name."""
        return branchings(self.events)

    @property
    def about(self) -> About:
        """The run's metadata: `by`, `title` and `answers`."""
        return self._folder.about()

    def tell(self, **words: Any) -> None:
        """Set the run's metadata. It is stored in the run folder and does not affect any result.

        Args:
            **words: The author `by`, a display `title`, or `answers`, a dict by question. Example: `run.tell(by="Ada",
                title="first try")`.

        Raises:
            BadInput: For an invalid name or title, or answers that are not a dict.
        """
        self._folder.tell(**words)

    # Events and status

    @cached_property
    def events(self) -> list[Event]:
        return self._folder.events()

    @cached_property
    def status(self) -> str:
        """One of "finished", "stopped", "interrupted", "failed", or "incomplete" if it is running or was killed."""
        event = self._last_status_event()
        if isinstance(event, Failed):
            return "failed"
        if isinstance(event, Stopped):
            return event.reason
        return "incomplete"

    @property
    def reason(self) -> str | None:
        """Why the run failed or finished early, else None."""
        event = self._last_status_event()
        if isinstance(event, Failed):
            return event.text
        if isinstance(event, Stopped):
            return event.detail
        return None

    def _last_status_event(self) -> Started | Stopped | Failed | None:
        """The event with which the run last began or ended."""
        return next((event for event in reversed(self.events) if isinstance(event, (Started, Stopped, Failed))), None)

    def _first_start(self) -> Started | None:
        """The event that describes the run's task and clients; None if the run never started."""
        return next((event for event in self.events if isinstance(event, Started)), None)

    @property
    def metric(self) -> str:
        """The task's primary metric: the name of a column of `history`."""
        start = self._first_start()
        return start.metric if start else "accuracy"

    @property
    def higher_is_better(self) -> bool:
        """The direction of the primary metric."""
        start = self._first_start()
        return start.higher_is_better if start else True

    @property
    def majority(self) -> float:
        """The majority-class baseline: the accuracy of always predicting the most frequent test label."""
        start = self._first_start()
        return start.majority if start else math.nan

    @property
    def _automatic_interval(self) -> int:
        """The rounds between evaluations if "auto" has chosen them, and otherwise 1."""
        return last_settings(self.events).get("automatic_interval", 1)

    # The round that is reported

    @property
    def best_round(self) -> int | None:
        """The round with the best value of `evaluate.monitor`."""
        return Monitor(self.experiment.evaluate, self.events, self.experiment).best_round

    @cached_property
    def selected_round(self) -> int | None:
        """`best_round` if `patience` or `keep_best` chose its model on validation samples, and otherwise None."""
        with suppress(BadInput):  # a custom part that is not defined in this process
            evaluation = self.experiment.evaluate
            if not selects_model(evaluation):
                return None
            return Monitor(evaluation, self.events, self.experiment).selected_round
        # Without the experiment, the spec's JSON and the best checkpoint still tell.
        with suppress(BadInput, OSError, ValueError, LookupError, TypeError):
            spec = json.loads((self.path / SPEC).read_bytes())
            if spec["evaluate"]["monitor"] in (*ON_VALIDATION, VALIDATION):
                return self._folder.checkpoint_round(BEST)
        return None

    @cached_property
    def _reported_row(self) -> dict[str, Any]:
        """The entry of `rows` behind `Run.reported`."""
        events = (*self.events, evaluation_at_stop(self.events))
        last_round = max((event.round for event in events if isinstance(event, Evaluated)), default=None)
        return next((row for row in self.rows if row["round"] == (self.selected_round or last_round)), {})

    def _as_reported(self) -> Self:
        """The run without the evaluations after `selected_round`, for summaries that read the last one."""
        if self.selected_round is None:
            return self
        replicates = [replicate._as_reported() for replicate in self.replicates]
        run = type(self)(self.path, replicates)
        run.experiment = self.experiment
        run.events = evaluated_until(self.events, self.selected_round)
        return run

    @property
    def _table_events(self) -> list[Event]:
        """The events behind `clients`, `groups` and `counts`, which describe the model of `reported`."""
        if self.selected_round is None:
            return self.events
        start = next(event for event in self.events if isinstance(event, Started))
        if not Change.TABLES_OF_SELECTED_MODEL.applies_to(revision_of(start.settings)):
            return self.events
        return evaluated_until(self.events, self.selected_round)

    # Tables

    @cached_property
    def history(self) -> pd.DataFrame:
        """A data frame with one row per round. Metrics are NaN in rounds without an evaluation.

        - `accuracy`, `loss`: on the test set, after the round. For personalised models, see
          `evaluate.test_personalised`.
        - `mean_client`, `worst_client`, `best_client`, gaps and disparities: on the clients' validation samples,
          unless `notes` names other samples for the gaps. Disparities are plug-in estimates in bits. The first three
          leave out malicious clients, whose mean is `attacker_accuracy`. `worst_group` is the worst group's result.
        - `bytes_up`, `bytes_down`: communication in that round.
        - `seconds`: wall-clock time on this machine; `simulated`: simulated client and network time, if there is a
        network.
        - `epsilon`: the privacy spent so far, by the first guarantee of `fl.privacy_guarantees` that covers training.
          `attrs["epsilon_caveats"]` names what qualifies it.
        """
        import pandas as pd

        table = pd.DataFrame(self.rows)
        with suppress(BadInput):  # a custom part that is not defined in this process
            add_privacy(table, self.experiment, self.events)
        return with_standard_columns(table)

    @cached_property
    def rows(self) -> list[dict[str, Any]]:
        """The rows of `history` as dictionaries, without importing pandas."""
        return history_rows(self.events)

    def spread(self) -> pd.DataFrame:
        """The mean and standard deviation of `history` over the seeds, by round, as a frame with two column levels."""
        import pandas as pd

        histories = [run.history for run in (self, *self.replicates)]
        return pd.concat(histories).groupby("round").agg(["mean", "std"])

    @cached_property
    def clients(self) -> pd.DataFrame:
        """A data frame with one row per evaluation client. Its header says so if these are not all clients.

        It has the numbers of training (`train`) and validation (`held_out`) samples, the counts by label and group,
        whether the client is malicious (`liar`), its `name` if the data have one, the number of rounds in which it
        participated (`trips`), and its validation `accuracy`. With personalised models, `shared_accuracy` is that of
        the global model.

        If the test samples belong to clients, `test_samples` counts each client's, and `test_accuracy` (or the primary
        metric) is its result on them. All results are those of `selected_round`, or else of the last evaluation.
        """
        import pandas as pd

        # The last one, because a branch may have other malicious clients than its parent.
        start = next((event for event in reversed(self.events) if isinstance(event, Started)), None)
        if start is None:
            return pd.DataFrame()
        table = client_table(start, self.events)
        add_validation_results(table, self._table_events, self.counts(), self.metric)
        for column, values in self._client_tests().items():
            table[column] = [np.nan if value is None else value for value in values]
        return table

    def _client_tests(self) -> dict[str, list[Any]]:
        """The columns of `clients` that come from each client's own test samples."""
        by_round = {
            event.round: event.client_tests
            for event in self.events
            if isinstance(event, (Evaluated, Stopped)) and event.client_tests
        }
        return by_round.get(self.selected_round or len(self.rows), {})

    def counts(self, round: int | None = None) -> np.ndarray | None:
        """Count the clients' validation samples by true and predicted label.

        Args:
            round: An evaluated round; by default `selected_round`, or else the last one.

        Returns:
            An array [client, group, label, prediction], or None if it was not recorded. Example: `run.counts().sum((0,
            1))` is the confusion matrix.
        """
        events = self._table_events if round is None else self.events
        for event in reversed(events):
            if isinstance(event, Evaluated) and event.counts is not None and round in (None, event.round):
                return np.array(event.counts).reshape(event.shape)
        return None

    @cached_property
    def views(self) -> dict[str, list[tuple[int, View]]]:
        """What the run's parts show in `Part.views` or log, as lists of (round, View) by name."""
        views: dict[str, list[tuple[int, View]]] = {}
        for event in self.events:
            for name, entry in views_in(event):
                views.setdefault(name, []).append(entry)
        return views

    # Checkpoints

    def model(
        self, client: int | str | None = None, *, best: bool = False, strict: bool | None = None, **objects: Any
    ) -> torch.nn.Module:
        """The trained model, as a new module on the CPU in eval mode.

        It takes prepared features and has no decision thresholds; `predict` and `save_model` add both. A regression's
        outputs are in the target's units.

        Args:
            client: The ID or name of the client whose personalised model is returned. Required if some layers stay
                local.
            best: Return the model of `best_round` instead of the last. Needs `evaluate.keep_best` or `patience`.
            strict: Whether an object that does not match the recorded one is an error or a warning. By default, a
                model whose class was edited is a warning if its tensors still match, and anything else is an error.
            **objects: After a kernel restart, your own `net`, and for a personalised model your `task`. Later calls
                on this run use them too.

        Returns:
            The global model, or the client's. Example: `fl.open_run(path).model(net=MyModel())`.

        Raises:
            BadInput: If there is no such model or checkpoint, or an object is missing or does not match.
        """
        model = self._model_as_trained(client, best=best, strict=strict, **objects)
        from .trained_model import with_target_units  # a run that is only trained does not need it

        model = with_target_units(model, self.experiment, self._intact_events())
        TRAINED_ON[model] = dict(self.experiment.task).get("sha256", "")
        return model

    def _model_as_trained(
        self, client: int | str | None = None, *, best: bool = False, strict: bool | None = None, **objects: Any
    ) -> torch.nn.Module:
        """`model`, except that a regression's outputs are standardised if its targets were."""
        experiment = supplied(self._folder, self.experiment, objects, strict, used=("net",))
        checkpoint = self._checkpoint(best)
        from .trained_model import trained_model  # a run that is only trained does not need it

        model = trained_model(self._folder, experiment, self._client_id(client), checkpoint, self._intact_events())
        self._note_model_code(experiment, strict)
        self._holding(experiment)
        return model

    def _intact_events(self) -> list[Event]:
        with suppress(BadInput):  # the weights do not depend on an intact event log
            return self.events
        return []

    def _checkpoint(self, best: bool) -> str:
        """The name of the file that holds a model. Raises BadInput if the best model was not saved.

        Args:
            best: Whether the model of `best_round` is wanted instead of the last.
        """
        if not best:
            return SNAPSHOT
        if self.experiment.evaluate.keeps_best:
            if (self.path / BEST).exists() or self.best_round or not self._reported_row:
                return BEST
            raise BadInput(
                "best = True: no round is the best, because the monitored metric was undefined in every evaluation; "
                "leave it out for the last model, or train with another evaluate.monitor"
            )
        if self.status != "finished" or self.best_round != len(self.rows):
            raise BadInput(
                f"best = True: the model of round {self.best_round} was not saved; run with "
                "evaluate=fl.Evaluation(keep_best=True)"
            )
        return SNAPSHOT

    def _client_id(self, client: Any) -> int | None:
        """The ID of a client. Raises BadInput for an unknown name.

        Args:
            client: What a user passed: an ID, a name or None.
        """
        if client is None:
            return None
        if isinstance(client, Integral):
            return int(client)
        start = self._first_start()
        clients = start.clients if start else []
        ids = {entry["name"]: entry["client"] for entry in clients if "name" in entry}
        experiment = self.experiment
        if ids and isinstance(client, str) and client not in ids and has_rows(experiment.task):
            # The events name only the evaluation clients.
            names = client_names(experiment.partition, rows_of(experiment.task))
            ids |= {name: number for number, name in enumerate(names)}
        name = match(client, ids) if isinstance(client, str) else None
        if name is None:
            example = f" or name, such as {next(iter(ids))!r}" if ids else ""
            raise BadInput(
                f"client = {client!r:.60} is not a valid client; give one client's ID{example} (see run.clients)"
            )
        return ids[name]

    def tensors(self) -> pd.DataFrame:
        """A data frame of the checkpoint's tensors: shape, dtype and bytes by name.

        Raises BadInput if there is none.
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
        architectures = range(len(self.experiment.net.client_nets))
        places = [named_for("local", architecture) for architecture in architectures]
        if client is None:
            return {architecture: self._state(place, None) for architecture, place in enumerate(places)}
        return self._state(places[client % len(places)], client)

    def _state(self, place: str, client: int | None) -> dict:
        """Decode one state of a `Method`.

        Args:
            place: The method's name in the checkpoint, which differs between architectures.
            client: A client's ID, or None for the server.
        """
        name = f"memory/{place}/shared/{SERVER_STATE}" if client is None else f"memory/{place}/own/state/rows"
        if name not in self.tensors().index:
            raise BadInput(
                "this run has no such state, which needs local to be an fl.Method; run.tensors() lists the "
                "state of other parts"
            )
        return decode(self.tensor(name, client), torch.device("cpu"))

    # What is kept in memory

    def _holding(self, experiment: Experiment) -> Self:
        """This run, which from now on keeps the user's objects alive, and its models' revisions.

        Args:
            experiment: The recorded experiment, with these in it.
        """
        if any(isinstance(part, UserObject) or part._hub_fields for part in parts_in(experiment)):
            self.experiment = experiment
        return self

    def _supply(self, objects: Mapping[str, Any], strict: bool | None = True) -> None:
        """Check that the model's code is the recorded one, and keep the objects that a user passed.

        Args:
            objects: The user's own objects by slot, such as `net`. It may be empty.
            strict: As in `model`. What explains the run's own results needs the code that gave them.
        """
        experiment = supplied(self._folder, self.experiment, objects, strict, used=("net",))
        self._note_model_code(experiment, strict)
        self._holding(experiment)

    def _note_model_code(self, experiment: Experiment, strict: bool | None) -> None:
        """Remember an edited model that was accepted by default. With strict=False, it may train too."""
        code = _model_code(experiment)
        if strict is False:
            self._code_for_reading = None
        elif code != _model_code(self.experiment) and code != _model_code(self._folder.experiment()):
            self._code_for_reading = code

    def _require_recorded_model(self, objects: Mapping[str, Any]) -> None:
        """Raise BadInput if an edited model that was only read would train, because `objects` has no other."""
        if "net" not in objects and _model_code(self.experiment) == self._code_for_reading:
            raise BadInput(
                f"net = {self.experiment.net.title} was edited since this run; to continue training, pass the original "
                "as net, or this one with strict=False"
            )

    def _reread(self) -> Self:
        """A new object for the same folder, which has read nothing yet but keeps the user's objects."""
        replicates = [replicate._reread() for replicate in self.replicates]
        run = type(self)(self.path, replicates)
        if "experiment" in vars(self):
            run._holding(self.experiment)
            run._code_for_reading = self._code_for_reading
        return run

    def _forget_record(self) -> None:
        """Drop all that was read, except the experiment, which may hold the user's objects."""
        for name in [*vars(self)]:
            is_cached = isinstance(getattr(type(self), name, None), cached_property)
            if is_cached and name != "experiment":
                vars(self).pop(name, None)


def _model_code(e: Experiment) -> list[str]:
    return [version for name, version in code_versions(e).items() if name.startswith("net ")]
