"""`Run`, the facade through which users read a run, and the functions that return one.

The record itself is a `StoredRun`. `Run` adds a method for each report, figure and export, and for further training.
Those modules take a `StoredRun`, so none of them imports this one. Most are imported by the method that needs them,
which keeps pandas, Plotly, the widgets and research code out of `import fedlab_widgets`.
"""

from __future__ import annotations

import sys
import warnings
from collections.abc import Sequence
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal, Never, overload

import numpy as np
import torch

from ..core.errors import BadInput
from ..core.events import Event, RoundEnded
from ..core.spec.keywords import refuse_unknown
from ..core.spec.part import parts_in
from ..core.spec.synonyms import MemberHints
from ..core.text import listed
from ..core.types import Stop, never
from ..core.user_code.cpu_only import cpu_only
from ..core.user_code.user_objects import UserObject, refreshed, runs_user_code
from ..core.watched import finished
from ..disparity.predictions import Predictions
from ..engine.execution.executors import Executor
from ..engine.plan import begin
from ..experiments.experiment import Experiment
from ..experiments.no_effect import refuse_ineffective
from ..experiments.path_aliases import our_changes
from ..stored.privacy_corrections import warn_if_epsilon_was_wrong
from .preparation import ready, reopened
from .quick_try import cut, cut_branch
from .stepping import OnRound, check_callback, run_to_end
from .store.extension import extended, is_finished
from .store.folder_lock import new_folder
from .store.folder_name import folder_for
from .store.private_folder import is_confidential
from .store.run_folder import EVENTS, SPEC, RunFolder, holds_run
from .store.shared_files import MANIFEST
from .store.stored_run import StoredRun
from .store.supplied_objects import check_slots, supplied

if TYPE_CHECKING:
    import pandas as pd

    from ..contrib.diffusion.flow_net import Drawn
    from ..disparity.slices import Columns, Slices
    from ..drawing.figure import Figure
    from .export.held_out import HeldOut
    from .privacy.privacy_report import PrivacyReport


class Run(StoredRun, MemberHints):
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

    _hints = "run"

    def __repr__(self) -> str:
        rounds_done = sum(isinstance(event, RoundEnded) for event in self.events)
        selection = f", round {self.selected_round} selected" if self.selected_round else ""
        return f"<Run {self.path} {self.status}, {rounds_done} of {self.experiment.rounds} rounds{selection}>"

    def _repr_html_(self) -> str:
        """What a cell shows that ends with a run: what it came to, and its accuracy by round."""
        from .report.headline import html

        return html(self, self.notes)

    # Reports

    @cached_property
    def reported(self) -> dict[str, Any]:
        """The row of `history` that summaries and tables report: of `selected_round`, or else of the last evaluation.

        With groups, it also has ratios such as "parity_ratio", the test set's "test_parity_gap", and each group against
        `evaluate.reference_group`, as in "parity_gap(Black - White)" and "parity_ratio(Black / White)". It is empty
        before the first evaluation. With several seeds, it has their means and their largest "epsilon".
        Example: `run.reported["accuracy"]`.
        """
        from .report.run_metrics import mean_row

        return mean_row([run._own_report() for run in (self, *self.replicates)])

    def _own_report(self) -> dict[str, Any]:
        from .report.run_metrics import derived_gaps

        if not (row := self._reported_row):
            return row
        place = self.rows.index(row)
        epsilon = float(self.history.epsilon.iloc[place])  # the guarantee's, which the events may lack
        gaps = {name: values[place] for name, values in derived_gaps(self).items() if not np.isnan(values[place])}
        return row | gaps | ({} if np.isnan(epsilon) else {"epsilon": epsilon})

    @cached_property
    def groups(self) -> pd.DataFrame:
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
        from .notices import Notices
        from .privacy.privacy_guarantees import guarantee_notes

        return list(dict.fromkeys([*Notices(self.events).notes, *map(str, guarantee_notes(self))]))

    @property
    def warnings(self) -> list[str]:
        """The warnings that the run gave before and while it trained, each once, with any advice."""
        from .notices import Notices

        return [warning.text for warning in Notices(self.events).warnings]

    def predictions(self) -> Predictions:
        """The validation counts of `counts()`, with the names of groups and labels, for fairness analysis.

        Returns:
            A `Predictions`. Example: `run.predictions().decomposition.unique`.

        Raises:
            BadInput: If the task has no groups or no favourable label, or the counts were not recorded.
        """
        from .report.predictions import of_run

        return of_run(self)

    def slices(
        self,
        by: Columns | None = None,
        *,
        exclude: Columns = (),
        attributes: pd.DataFrame | None = None,
        on: Literal["validation", "test"] | None = None,
        depth: int = 3,
        top: int = 5,
        min_size: int = 20,
        alpha: float = 0.05,
        seed: int = 0,
        **objects: Any,
    ) -> Slices:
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

        self._supply(objects)
        steps = slices_in_steps(
            self,
            on,
            attributes,
            by=by,
            exclude=exclude,
            depth=depth,
            top=top,
            min_size=min_size,
            alpha=alpha,
            seed=seed,
        )
        return finished(steps, "Searching for slices")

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

        return threshold_choices(self, gap, objects)

    def methods_text(self, latex: bool = False) -> str:
        """Draft a paper's methods section from the run's settings and results.

        Args:
            latex: Write it for a LaTeX document, in which a plain % would hide the rest of its paragraph.

        Returns:
            A few paragraphs; with several seeds they give mean ± standard deviation. Example:
            `print(run.methods_text())`.
        """
        from ..drawing.latex import paragraphs
        from .report.methods_text import methods_text

        text = methods_text(self)
        return paragraphs(text) if latex else text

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

        branches = [(point.round, self.experiment_at(point.round + 1)) for point in self.branch_points]
        return as_python(self.experiment_at(1), branches)

    # Figures and pages

    def plot(self, metric: str | Sequence[str] | None = None, x: str = "rounds") -> Figure:
        """Plot a column of `history`. With several seeds, it shows their mean and standard deviation.

        Args:
            metric: The column, such as "accuracy", "loss" or "epsilon", or a list of columns, which get a panel for
                each unit. By default the task's primary metric.
            x: The horizontal axis: "rounds", "MB", "seconds" or "time" (virtual), all of the first seed.

        Returns:
            A figure, as from `figure`. Example: `run.plot("loss").save("loss.pdf")`.

        Raises:
            BadInput: If the history has no numbers in this column.
        """
        from .figures.metric_plot import metric_plot

        return metric_plot(self, metric, x)

    def figure(self, name: str, x: str = "rounds", round: int | None = None) -> Figure:
        """Draw a static figure, which displays itself in a notebook.

        The plane of "round" comes from a PCA of the updates at unit length, with extra weight on the attackers' offset
        from the honest mean, and is rotated to match the previous round's. Under client-level DP, arrows have their
        true lengths. Beyond 64 clients it shows a sample, with weights only for a mean. "path" shows the first 12
        clients in up to 40 rounds, from a random sketch of 64 numbers, so its lengths are approximate.

        Args:
            name: "convergence", "rates" (each group's selection rate, overall and at each client, above the bits),
                "disparity" (bits over rounds), "communication", "communication_by_kind", "accuracy_per_mb", "epsilon",
                "partition", "clients", "hull", "gains", "remedy" (the effect and cost of a fairness mitigation,
                compared with the run without it in the same folder), "round" (the clients' updates as arrows), "path"
                (the global model's path, with the clients' endpoints), "confusion" and "roc" (of the samples of
                `predict()`, with the model of `selected_round` if there is one), "clipping" (the gradients that DP-SGD
                clips, by class and group), or a key of `views`.
            x: For figures over rounds: "rounds", "MB", "seconds" or "time" (virtual).
            round: For "rates", "round" and "path": the round to show. Defaults to the last one.

        Returns:
            A figure. Its `data` are the plotted values, and `save` writes PDF, SVG, PNG or HTML with a CSV beside it.
            Example: `run.figure("convergence").save("accuracy.pdf", width="column")`.

        Raises:
            BadInput: For an unknown name, or if the run lacks the data for the figure.
        """
        from .figures.run_figures import figure

        return figure(self, name, x, round)

    def panel(self, name: str) -> Any:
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

    # Predictions and exports

    @overload
    def predict(
        self,
        x: None = None,
        client: int | str | None = None,
        *,
        best: bool | None = None,
        thresholds: bool = True,
        on: Literal["validation", "test"] | None = None,
        **objects: Any,
    ) -> HeldOut: ...

    @overload
    def predict(
        self,
        x: Any,
        client: int | str | None = None,
        group: Any = None,
        *,
        best: bool = False,
        thresholds: bool = True,
        plugged_in: bool = False,
        **objects: Any,
    ) -> np.ndarray: ...

    def predict(
        self,
        x: Any = None,
        client: int | str | None = None,
        group: Any = None,
        *,
        best: bool | None = None,
        thresholds: bool = True,
        plugged_in: bool = False,
        on: Literal["validation", "test"] | None = None,
        **objects: Any,
    ) -> np.ndarray | HeldOut:
        """Predict with the model that the run evaluated, including its adapters and decision thresholds.

        Without `x`, it predicts the run's own held-out samples, from which the recorded metrics were computed.

        Args:
            x: New samples, in the form that the task's reader took. For a table: a data frame, a file, or an array of
                raw rows; after a join, a list or dict of the tables. For texts: strings, a frame or a file. For images:
                files, folders (sorted by path), PIL images or integer pixels. Otherwise arrays, a Dataset or a
                DataLoader. Scale floats for a built-in dataset first, with its `normalise`.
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
            Values of your target, such as 5, True or "spam"; these are class indices for a built-in dataset, and for a
            Dataset that has them. For a multi-label task, 0 or 1 per label; for segmentation, masks. Example:
            `run.predict(new_patients, client="cleveland")`.
            Without `x`, an object with the arrays `targets`, `predictions`, `probabilities`, `groups`, `clients`, and
            `rows` or `files`.

        Raises:
            BadInput: If x does not match the training data, or a required client or group is missing or unknown.
        """
        from .export.final_model import final_model
        from .export.held_out import held_out
        from .export.predict import predict

        if x is not None and on is not None:
            raise BadInput(f"on = {on!r:.40} chooses among the run's own samples; leave out either it or x")
        if x is None and (group is not None or plugged_in):
            raise BadInput("group and plugged_in apply to new samples; pass x, or leave them out")
        if best is None:
            best = x is None and self.selected_round is not None
        if objects or x is None:
            self._supply(objects, strict=None)
        with cpu_only(self.events):
            if x is None:
                return held_out(self, on, self._client_id(client), self._checkpoint(best), thresholds)
            model = final_model(self, client, best, thresholds, plugged_in)
            return predict(model, x, group)

    def predict_proba(
        self, x: Any, client: int | str | None = None, *, best: bool = False, **objects: Any
    ) -> np.ndarray:
        """Predict the probability of each class, before any decision thresholds.

        Args:
            x: As in `predict`, like `client` and `best`.
            **objects: As in `model`.

        Returns:
            An array [samples, classes], in the order of the task's labels. Example:
            `run.predict_proba(new_patients)[:, 1]`.

        Raises:
            BadInput: If the task is no classification, and as `predict` does.
        """
        from .export.final_model import final_model
        from .export.predict import predict_proba

        if objects:
            self._supply(objects, strict=None)
        with cpu_only(self.events):
            return predict_proba(final_model(self, client, best, False, False), x)

    def evaluate(
        self, x: Any, y: Any, client: int | str | None = None, group: Any = None, *, best: bool = False, **objects: Any
    ) -> dict[str, float]:
        """Score the model of `predict` on new samples, for classification or regression. No epsilon covers the result.

        Args:
            x: As in `predict`, like `client`, `group` and `best`.
            y: The label of each sample, in their order and as in the training data; for regression, its target.
            **objects: After a kernel restart, your own `net`, and a `task` that has your own loss or metrics.

        Returns:
            The task's metrics and the loss, under their names in `history`. Example:
            `run.evaluate(new_patients, new_patients["disease"])["accuracy"]`.

        Raises:
            BadInput: For another kind of task, a run on real sites, or an unknown label, and as `predict` does.
        """
        from .export.evaluate import evaluate
        from .export.final_model import final_model

        if self.experiment.task.at_sites:
            raise BadInput("a run on real sites cannot evaluate new samples; score run.predict(x) with scikit-learn")
        self._supply(objects, strict=None)
        with cpu_only(self.events):
            model = final_model(self, client, best, True, False)
            return evaluate(model, self.experiment, x, y, group)

    def save_model(
        self,
        path: str | Path,
        client: int | str | None = None,
        *,
        best: bool = False,
        thresholds: bool = True,
        plugged_in: bool = False,
        **objects: Any,
    ) -> Path:
        """Export the model of `predict` to a new folder that works without FedLab Widgets.

        Use it with `python new_rows.py people.csv`, or load `model.pt2` with `torch.export.load`. The folder appears
        complete or not at all. It holds no samples, and nothing that is another client's own.

        Args:
            path: The folder to create.
            client: As in `predict`, like `best`, `thresholds` and `plugged_in`. An offsite export has the withheld
                blocks only with `plugged_in=True`.
            **objects: As in `model`.

        Returns:
            The folder. Example: `run.save_model("model", client="cleveland")`.

        Raises:
            BadInput: As `model` does, if the folder exists, or if `torch.export` cannot trace the model. Also if a
                private run's export would hold categories or statistics of your data; the error proposes a schema.
            DiskProblem: If the folder cannot be written.
        """
        from .export.final_model import final_model
        from .export.save_model import save_model

        if objects:
            self._supply(objects, strict=None)
        with cpu_only(self.events):
            model = final_model(self, client, best, thresholds, plugged_in)
            return save_model(model, Path(path).expanduser(), self)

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

    def synthetic(self) -> pd.DataFrame:
        """The synthetic data of a run with `net=fl.SyntheticTable()`.

        Returns:
            A data frame with the task's columns, `outcome` and, if there are groups, `group`. Example:
            `fl.from_frame(run.synthetic(), "outcome", sensitive="group")`.

        Raises:
            BadInput: For other runs, or if the original data, which define the columns, are not available.
        """
        from ..contrib.synthetic_data.export import synthetic

        return synthetic(self)

    def samples(self, rows: int = 1000, seed: int = 0, **how: Any) -> Drawn:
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

    def recommend(
        self,
        users: Any = None,
        k: int | None = None,
        *,
        history: Any = None,
        exclude: str = "all",
        best: bool = False,
        **objects: Any,
    ) -> pd.DataFrame:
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

    # Further training. A warning must point at the user's line, so each method calls `run_to_end` itself.

    def resume(
        self,
        *,
        rounds: int | None = None,
        on_round: OnRound | None = None,
        strict: bool = True,
        executor: Executor | None = None,
        here: bool = False,
        device: str | None = None,
        workers: int | None = None,
        chunk: int | None = None,
        progress: bool | None = None,
        stop: Stop = never,
        **objects: Any,
    ) -> Run:
        """Continue the run and its replicates from the last checkpoint, or extend a finished run.

        Rounds recorded after the checkpoint are recomputed, and on the CPU must be bit-identical. If they differ on a
        GPU, or another version, device or chunk size recorded them, they are kept as they are, and the run says so.

        Args:
            rounds: A new total number of rounds. A run with a target epsilon cannot be extended past its budget.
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
            folder = RunFolder(run.path)  # not run._folder: the lock belongs to one call
            if is_finished(folder.events(), rounds) and folder.has_checkpoint:
                continue
            with folder.writing():
                events = folder.events()
                if is_finished(events, rounds) and folder.has_checkpoint:  # by the writer that has just left
                    continue
                recorded, experiment = run._to_resume(events, rounds, objects, strict)
                plan, state, placed_executor = reopened(
                    folder, events, executor, device, workers, chunk, here, experiment
                )
                if experiment is not recorded:
                    folder.write(SPEC, [experiment.to_json().encode()])
                run.experiment = experiment
                try:
                    run_to_end(folder, plan, state, placed_executor, stop, progress, events, on_round)
                finally:
                    if rounds is not None:
                        run._forget_record()
        return self._reread()

    def _to_resume(
        self, events: list[Event], rounds: int | None, objects: dict[str, Any], strict: bool
    ) -> tuple[Experiment, Experiment]:
        """Find the settings with which the run continues.

        Args:
            events: The events that the folder holds now.
            rounds: As in `resume`, like `objects` and `strict`.

        Returns:
            The recorded experiment with the user's objects, and the one to run: the same object unless extended.
        """
        if strict:
            self._require_recorded_model(objects)
        else:
            self._code_for_reading = None
        stored = self._folder.experiment()  # another object may have extended the run
        latest = self.experiment if self.experiment == stored else stored
        recorded = supplied(self._folder, latest, objects, strict)
        experiment = recorded if rounds is None else cut(extended(recorded, rounds, events))
        if experiment.rounds <= recorded.rounds:
            experiment = recorded
        for part in parts_in(experiment):
            if isinstance(part, UserObject):
                part.require()
        return recorded, experiment

    def branch(
        self,
        round: int | None = None,
        *,
        out: str | Path | None = None,
        on_round: OnRound | None = None,
        executor: Executor | None = None,
        here: bool = False,
        device: str | None = None,
        workers: int | None = None,
        chunk: int | None = None,
        progress: bool | None = None,
        stop: Stop = never,
        by: str | None = None,
        **changes: Any,
    ) -> Run:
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
            The branch. Example: `run.branch(round=10, attack=fl.SignFlip(malicious=(3,)))`.

        Raises:
            BadInput: For a round that was not recorded, and for a change that needs a new run: another model, task,
                partition or seed, or anything that epsilon depends on.
        """
        from .branching import create, warn, with_changes

        check_callback(on_round)
        changes = our_changes(self.experiment, changes)
        self._require_recorded_model(changes)
        if round is None:
            round = len(StoredRun(self.path).rows)  # read anew: the run may have been continued
        round = cut_branch(round, self.experiment)
        lineage, experiment = with_changes(self, round, changes, device)
        folder, plan, state, placed_executor = create(
            lineage,
            int(round),
            cut(experiment),
            out,
            by,
            executor=executor,
            device=device,
            workers=workers,
            chunk=chunk,
            here=here,
        )
        events = folder.events()
        warn(events)
        run_to_end(folder, plan, state, placed_executor, stop, progress, events, on_round)
        return Run(folder.path)._holding(plan.experiment)


def open_run(path: str | Path) -> Run:
    """Open a run, finished or not.

    Besides `spec.json`, `events.jsonl` and the checkpoint `snapshot.safetensors`, its folder may hold:

    - `best.safetensors`: the best round's checkpoint, with `evaluate.keep_best` or `patience`.
    - `clients/`: the checkpoints' client state, if one kind of it takes over 8 MB.
    - `initial.safetensors`: the initial trainable weights and buffers of your own module.
    - `data.safetensors`: with `keep_rows=True`, your samples.
    - `origin.json`: the relative and absolute paths of your data files, which are read again when they are needed.
    - `.gitignore`: on your own data. Only you can then read the folder.
    - `columns.json`: the schema of a training table.
    - `parent.jsonl`: in a branch, its parent's later results.
    - `values.json`: digests of the variables that your code reads, for a repeated call of `fl.run`.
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
    seed_folders = _seed_folders(path)
    if not seed_folders and _holds_several_runs(path):
        raise BadInput(
            f"{str(path)!r} contains no run of its own, but a sweep or several runs; open it with "
            "fl.open_sweep or fedlab show. To resume a sweep, repeat its call"
        )
    if seed_folders and not (path / EVENTS).exists():
        replicates = [Run(folder) for folder in seed_folders[1:]]
        run = Run(seed_folders[0], replicates)
    else:
        run = Run(path)
    warn_if_epsilon_was_wrong(run)
    return run


def _seed_folders(path: Path) -> list[Path]:
    """The subfolders `seed-N` of the folder `path`, by ascending seed."""
    folders = [folder for folder in path.glob("seed-*") if folder.name.removeprefix("seed-").isdecimal()]
    return sorted(folders, key=lambda folder: int(folder.name.removeprefix("seed-")))


def _holds_several_runs(path: Path) -> bool:
    """Whether the folder `path` is not a run itself, but a sweep or a parent of runs with several seeds."""
    if (path / SPEC).exists():
        return False
    patterns = (MANIFEST, f"*/seed-*/{SPEC}", f"*/*/seed-*/{SPEC}")
    return any(any(path.glob(pattern)) for pattern in patterns)


def run(
    experiment: Experiment,
    out: str | Path | None = None,
    executor: Executor | None = None,
    device: str | None = None,
    seeds: int = 1,
    *,
    progress: bool | None = None,
    stop: Stop = never,
    by: str | None = None,
    workers: int | None = None,
    chunk: int | None = None,
    on_round: OnRound | None = None,
    seed: int | None = None,
    **unknown: Never,
) -> Run:
    """Train an experiment and record it in a folder.

    The model, data, method and number of rounds are settings of the `Experiment`. If `out` holds a run of the same
    experiment, code and data, the call resumes it, or returns it if it has finished. It may have been extended since.

    Args:
        experiment: What to train, from `fl.Experiment` or `fl.recipe`.
        out: The run's folder; by default `./runs/<time>-<name>`. A new one is prepared as a hidden `.draft-…` folder
            and then renamed, so it must not exist, even as an empty folder. A later run removes abandoned drafts.
        executor: `fl.Stacked()`, `fl.OneByOne()` or `fl.Ray()`. By default it is chosen to suit the model.
        device: "cpu", "cuda:0", …, or "auto" for the first GPU that works, unless the run is faster on the CPU.
        seeds: The number of runs, with seeds seed, seed + 1, …, each in a subfolder of `out`.
        progress: Show a progress bar; by default in a terminal or notebook. A log file gets a line every minute.
        stop: A function that is polled between chunks of clients and every few steps. Returning True stops the run.
        by: The author, for `fl.collect`. By default the name given to `fl.student`, or else the environment variable
            FEDLAB_BY. It does not affect results.
        workers: The number of clients, or of seeds, that train at once, overriding the executor's. Seeds, training
            functions, lazy Datasets and several GPUs then use worker processes; by default only a long run does.
        chunk: The number of clients that each worker trains together, overriding the executor's.
        on_round: Called with a `RoundResult` after each round. Returning True stops the run.
        seed: Replaces the experiment's seed.

    Returns:
        The `Run` of the first seed, with the others as its `replicates`. If training diverges or runs out of memory,
        its `status` is "failed" and a warning gives the reason.

    Raises:
        BadInput: For invalid arguments, or if `out` holds anything but this run.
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
    if seed is not None:
        experiment = experiment.changed(seed=seed)
    experiments = [experiment, *(experiment.changed(seed=experiment.seed + offset) for offset in range(1, seeds))]
    if out is not None and holds_run(Path(out).expanduser()):
        placement = {"executor": executor, "device": device, "workers": workers, "chunk": chunk}
        return _continued(out, experiments, progress, stop=stop, on_round=on_round, **placement)
    plan, placed_executor = ready(experiment, executor, device, workers, chunk)
    refuse_ineffective(plan)
    path, folders = _new_folders(experiments, out, by)
    try:
        if seeds == 1:
            run_to_end(folders[0], plan, begin(plan), placed_executor, stop, progress, [], on_round)
        else:
            del plan  # a GPU holds one seed's data at a time
            from .replicates import run_seeds  # a run with one seed needs none of it

            run_seeds(folders, experiments, executor, device, workers, chunk, stop, progress, on_round)
    except KeyboardInterrupt as interrupt:
        command = _how_to_continue(path, experiment, placed_executor, is_named=out is not None)
        interrupt.add_note(f"completed rounds are saved; continue with {command}")
        raise
    other_seeds = zip(folders[1:], experiments[1:], strict=True)
    replicates = [Run(folder.path)._holding(settings) for folder, settings in other_seeds]
    return Run(folders[0].path, replicates)._holding(experiment)


def _new_folders(experiments: list[Experiment], out: str | Path | None, by: str | None) -> tuple[Path, list[RunFolder]]:
    """Create a run's folder. Returns it with the folder of each seed, which is the same if there is only one."""
    first = experiments[0]
    path = folder_for(first, out)
    if len(experiments) == 1:
        folders = [RunFolder.create(path, first, by, numbered=out is None)]
        path = folders[0].path
    else:
        folders = _create_seed_folders(path, experiments, by, numbered=out is None)
        path = folders[0].path.parent
    if out is not None:
        from .store.repeated_call import record_values  # a first run needs none of it

        record_values(folders, first)
    return path, folders


def _how_to_continue(path: Path, experiment: Experiment, executor: Executor, is_named: bool) -> str:
    if executor.remote:
        return f"fl.open_run({str(path)!r}).resume(executor=study.executor())"
    if not runs_user_code(*parts_in(experiment)):  # which the command line would lack
        return f"fedlab resume {path}"
    return "the same call" if is_named else f"fl.open_run({str(path)!r}).resume()"


def _continued(out: str | Path, experiments: list[Experiment], progress: bool | None, **how: Any) -> Run:
    """The run in `out` after its last round. Raises BadInput unless it is that of these seeds' experiments."""
    from .store.repeated_call import record_values, refuse_other_run, with_objects_of

    found = open_run(out)
    runs = [found, *found.replicates]
    if unchecked := refuse_other_run(runs, experiments):
        what = listed(unchecked if len(unchecked) <= 3 else [*unchecked[:3], "other values"])
        warnings.warn(
            f"{out} is reused, but {what} cannot be checked. If that has changed, choose another folder", stacklevel=3
        )
    for each, experiment in zip(runs, experiments, strict=True):
        each._holding(with_objects_of(each.experiment, experiment))
        each._folder.keep_rows(experiment.task)
    if not all(each.events for each in runs):
        record_values([each._folder for each in runs if not each.events], experiments[0])
    if progress is not False:
        _announce(out, runs)
    return found.resume(progress=progress, **how)


def _announce(out: str | Path, runs: list[Run]) -> None:
    """Say from which round each seed is resumed, or that all have finished."""
    lines = []
    for each in runs:
        folder = each._folder
        if not folder.has_checkpoint:
            lines.append(f"Resuming {each.path} from round 1.")
        elif not is_finished(each.events):
            lines.append(f"Resuming {each.path} from round {folder.checkpoint_round() + 1}.")
    print("\n".join(lines) or f"{out} has finished, so it is not trained again.", file=sys.stderr, flush=True)


def _create_seed_folders(path: Path, experiments: list[Experiment], by: str | None, numbered: bool) -> list[RunFolder]:
    """Create the folders of all seeds at once, so that a resume knows which seeds are due.

    Args:
        path: The folder to create, with a subfolder for each seed.
        experiments: The settings of each seed.
        by: The author.
        numbered: Whether to use the next free name if `path` exists, instead of raising BadInput.

    Returns:
        The subfolders, in the order of `experiments`.
    """
    by_name = {f"seed-{experiment.seed}": experiment for experiment in experiments}

    def fill(draft: Path) -> None:
        for name, experiment in by_name.items():
            RunFolder(draft / name).fill(experiment, by, near=draft)

    parent = new_folder(path, numbered, fill, is_confidential(*experiments))
    return [RunFolder(parent / name) for name in by_name]


def resume(path: str | Path, **how: Any) -> Run:
    """Continue the run in a folder.

    Args:
        path: As in `open_run`.
        **how: The arguments of `Run.resume`.

    Returns:
        The continued run.
    """
    return open_run(path).resume(**how)
