"""Callbacks for `on_round` that log a run to TensorBoard or MLflow."""

from __future__ import annotations

import hashlib
import json
import math
import os
import re
import time
import warnings
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from contextlib import suppress
from importlib.util import find_spec
from pathlib import Path
from typing import Any

from ..core.errors import BadInput
from ..experiments.paths import without_data
from .round_result import RoundResult

MAX_TEXT = 500   # characters of a setting: a list of sample indices has far more


class Tracker(ABC):
    """Base class of trackers. One tracker serves any number of runs in turn, and its failure never ends a run."""

    def __init__(self, package: str):
        if find_spec(package) is None:
            raise BadInput(f"fl.{type(self).__name__} needs the package {package}; run pip install {package}")
        self._path: Path | None = None
        self._failed = False

    def __call__(self, result: RoundResult) -> None:
        if result.path != self._path:
            self.close("stopped")
            self._path, self._failed = result.path, False
            self._guarded(self._open, result)
        metrics = {name: float(value) for name, value in result.metrics.items()
                   if name != "round" and isinstance(value, (int, float)) and math.isfinite(value)}
        metrics |= {f"epsilon caveat {kind}": 1.0 for kind, _ in result.caveats}
        self._guarded(self._log, result.round, metrics)
        if result.round == result.experiment.rounds:
            self.close("finished")

    def close(self, status: str = "finished") -> None:
        """End the log of the current run with the run's `status`. `fl.run` and `Run.resume` call it."""
        if self._path is not None:
            self._guarded(self._close, status)
            self._path = None

    def _guarded(self, call: Callable[..., None], *arguments: Any) -> None:
        if self._failed:   # an unreachable server would otherwise delay every round
            return
        try:
            call(*arguments)
        except Exception as error:   # whatever a library, disk or server raises
            self._failed = True
            warnings.warn(f"{type(self).__name__} failed and logs no more of this run ({type(error).__name__}: "
                          f"{error!s:.300}); the run is still recorded in {self._path}", stacklevel=3)

    @abstractmethod
    def _open(self, result: RoundResult) -> None: ...

    @abstractmethod
    def _log(self, round: int, metrics: dict[str, float]) -> None: ...

    @abstractmethod
    def _close(self, status: str) -> None: ...


class TensorBoard(Tracker):
    """Log every round's metrics, and the experiment as text, to TensorBoard.

    A resumed run continues its curves. If writing fails, there is one warning and the run continues.

    Args:
        log_dir: The folder to pass to `tensorboard --logdir`; each run gets a subfolder. By default the log is written
            to `tensorboard` in the run folder.

    Raises:
        BadInput: If the package tensorboard is not installed.

    Example:
        >>> import fedlab_widgets as fl
        >>> run = fl.run(fl.Experiment(), on_round=fl.TensorBoard("logs"))  # doctest: +SKIP
    """

    def __init__(self, log_dir: str | Path | None = None):
        super().__init__("tensorboard")
        self.log_dir = None if log_dir is None else Path(log_dir).expanduser()

    def _open(self, result: RoundResult) -> None:
        from torch.utils.tensorboard import SummaryWriter

        unique = hashlib.sha256(bytes(result.path.resolve())).hexdigest()[:6]
        folder = result.path / "tensorboard" if self.log_dir is None else self.log_dir / f"{_name(result)}-{unique}"
        # `purge_step` hides rounds that were logged after the last checkpoint and are now computed again.
        self._writer = SummaryWriter(str(folder), purge_step=result.round)
        if result.round == 1:
            self._writer.add_text("experiment", "\n".join(f"    {k} = {v}" for k, v in _settings(result).items()), 1)

    def _log(self, round: int, metrics: dict[str, float]) -> None:
        for name, value in metrics.items():
            self._writer.add_scalar(name, value, round)
        self._writer.flush()

    def _close(self, status: str) -> None:
        self._writer.close()


class MLflow(Tracker):
    """Log every round's metrics, and the experiment's settings as parameters, to MLflow.

    Each run is one MLflow run, which a resumed run continues. Inside `mlflow.start_run()` it is a child of the active
    run. If logging fails, there is one warning and the run continues. MLflow's telemetry is turned off in this process,
    unless you have set `MLFLOW_DISABLE_TELEMETRY`.

    Args:
        experiment: The name of the MLflow experiment, which is created if needed. By default that of the active run,
            else the one selected with `mlflow.set_experiment` or MLflow's environment variables, else "fedlab".
        tracking_uri: The tracking server or store, such as "sqlite:///mlflow.db". By default MLflow's own setting.

    Raises:
        BadInput: If the package mlflow is not installed.

    Example:
        >>> import fedlab_widgets as fl
        >>> run = fl.run(fl.Experiment(), on_round=fl.MLflow(tracking_uri="sqlite:///mlflow.db"))  # doctest: +SKIP
    """

    def __init__(self, experiment: str | None = None, tracking_uri: str | None = None):
        super().__init__("mlflow")
        self.experiment, self.tracking_uri = experiment, tracking_uri
        os.environ.setdefault("MLFLOW_DISABLE_TELEMETRY", "true")   # MLflow reads it in every call

    def _open(self, result: RoundResult) -> None:
        import mlflow
        from mlflow.entities import Param

        client = self._client = mlflow.MlflowClient(self.tracking_uri)
        parent, active = None, mlflow.active_run()
        with suppress(mlflow.MlflowException):   # the active run may be in another store
            parent = client.get_run(active.info.run_id).info if active else None
        experiment = os.getenv("MLFLOW_EXPERIMENT_ID")   # `set_experiment` sets it, for MLflow's own store
        if parent or self.tracking_uri not in (None, mlflow.get_tracking_uri()):
            experiment = parent.experiment_id if parent else None
        if self.experiment or not experiment:
            name = self.experiment or os.getenv("MLFLOW_EXPERIMENT_NAME") or "fedlab"
            found = client.get_experiment_by_name(name)
            experiment = found.experiment_id if found else client.create_experiment(name)
        folder = result.path.resolve()
        key = hashlib.sha256(bytes(folder)).hexdigest()   # unlike a path, it needs no quoting in a search
        others = client.search_experiments() if result.round > 1 and not self.experiment else []   # where it began
        earlier = client.search_runs([experiment, *(other.experiment_id for other in others)],
                                     f"tags.`fedlab.key` = '{key}'", max_results=1)
        if earlier and result.round > 1:
            self._id, self._logged = earlier[0].info.run_id, int(earlier[0].data.metrics.get("round", 0))
            client.update_run(self._id, status="RUNNING")
            client.set_tag(self._id, "fedlab.rounds", result.experiment.rounds)   # a parameter cannot be changed
            return
        child = {"mlflow.parentRunId": parent.run_id} if parent else {}
        tags = {"fedlab.folder": str(folder), "fedlab.key": key, **child}
        self._id, self._logged = client.create_run(experiment, tags=tags, run_name=_name(result)).info.run_id, 0
        client.log_batch(self._id, params=[Param(_key(name), value) for name, value in _settings(result).items()])

    def _log(self, round: int, metrics: dict[str, float]) -> None:
        from mlflow.entities import Metric

        if round > self._logged:   # rounds after the last checkpoint are computed again
            now = int(time.time() * 1000)
            self._client.log_batch(self._id, [Metric(_key(name), value, now, round)
                                              for name, value in (metrics | {"round": round}).items()])

    def _close(self, status: str) -> None:
        self._client.set_terminated(self._id, {"finished": "FINISHED", "failed": "FAILED"}.get(status, "KILLED"))


def _name(result: RoundResult) -> str:
    path = result.path.resolve()
    return f"{path.parent.name}-{path.name}" if path.name.startswith("seed-") else path.name


def _key(name: str) -> str:
    """A name with only the characters that MLflow allows on every system."""
    return re.sub(r"[^\w. -]", "_", name)[:250]


def _settings(result: RoundResult) -> dict[str, str]:
    def flattened(value: Any, path: str) -> Iterator[tuple[str, str]]:
        if isinstance(value, list) and value and isinstance(value[0], dict):
            value = dict(enumerate(value))
        if isinstance(value, dict):
            for name, item in value.items():
                yield from flattened(item, path if name == "part" else f"{path}.{name}".lstrip("."))
        else:
            yield path, (value if isinstance(value, str) else json.dumps(value))[:MAX_TEXT]

    return dict(flattened(without_data(result.experiment.model_dump(mode="json")), ""))
