"""The synthetic data of a run."""

from typing import cast

import pandas as pd

from ...core.errors import BadInput
from ...engine.build_world import rows_of
from ...runs.store.run_folder import RunFolder
from ...runs.store.stored_run import StoredRun
from .as_frame import as_frame
from .synthetic_table import SyntheticTable, Table


def synthetic(run: StoredRun) -> pd.DataFrame:
    """See `Run.synthetic`."""
    if not isinstance(run.experiment.net, SyntheticTable):
        raise BadInput(f"this run has net = {run.experiment.net._title}, which is not a synthetic table; run the "
                       "recipe 'private-gsd' for synthetic data")
    data = rows_of(run.experiment.task)
    return as_frame(cast(Table, run.model()), data, RunFolder(run.path).columns())
