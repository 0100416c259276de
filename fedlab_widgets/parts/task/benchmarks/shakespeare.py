"""LEAF's Shakespeare dataset, from its CSV file on the Hugging Face Hub."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, ClassVar

import numpy as np
from pydantic import Field

from ....core.data.client_data import Data
from ....core.errors import BadInput
from ....core.spec.part import part
from ....core.spec.problem import Problem
from ....readers.download_sources import PREPARING, Progress, from_hub
from ....readers.images.leaf_json import VOCABULARY_NAMES, tokens
from ..base import WINDOW
from .client_samples import federated_data, of_some_clients, positions
from .downloadable import Downloadable, Prepared

CONTEXT = 80
COLUMNS = ("character_id", "x", "y")
FEWEST = 5   # training samples of a role, so that one can be held out for validation


@part
class Shakespeare(Downloadable):
    """Shakespeare: next-character prediction, one client per speaking role.

    Inputs [n, 80] are token IDs of LEAF's 80 characters, and the target is the next character. The last fifth of each
    role's text is the test set and shares no character with a training window. With a stride below 81 windows overlap,
    so a client's validation samples share text with its training samples. Roles with fewer than 5 training windows are
    left out. Raises BadInput until `download` has been called. Source: Caldas et al. (2018).
    """

    menu_text = "Next-character prediction on Shakespeare's plays. Each role is a client. Downloaded on request."
    title = "Shakespeare"
    repository = "flwrlabs/shakespeare"
    download_bytes = 500_000_000
    names_clients = True
    _is_corpus: ClassVar[bool] = True

    roles: int | None = Field(None, ge=2, description="size of a fixed random sample of roles; empty means all")
    stride: int = Field(CONTEXT + 1, ge=1, le=1000, description="characters from one window to the next; LEAF uses 1")

    def prepare(self, progress: Progress, force: bool) -> Prepared:
        import pyarrow as pa
        from pyarrow import csv

        path, = from_hub(self.repository, ["shakespeare.csv"], progress, force)
        numbers: dict[str, int] = {}
        x, y, client = [], [], []
        try:
            with csv.open_csv(path, parse_options=csv.ParseOptions(newlines_in_values=True),
                              convert_options=csv.ConvertOptions(include_columns=COLUMNS, column_types=dict.fromkeys(
                                  COLUMNS, pa.string()))) as batches:
                for batch in batches:
                    roles, windows, following = (batch[column].to_pylist() for column in COLUMNS)
                    client += [numbers.setdefault(role, len(numbers)) for role in roles]
                    x.append(tokens(windows, CONTEXT))
                    y.append(tokens(following, 1)[:, 0])
                    progress(PREPARING, len(client), None)
        except pa.ArrowException as error:
            raise BadInput(f"{' '.join(str(error).split()):.200}.") from None
        if not client:
            raise BadInput(f"{path.name} is empty.")
        return {"x": np.concatenate(x), "y": np.concatenate(y), "client": np.array(client, dtype=np.int32),
                "client_names": np.array([*numbers])}

    def select(self, arrays: Prepared) -> Data:
        client = arrays["client"]
        position, count = positions(client)   # the file has a window for every character, in the order of the text
        cut = count - count // 5
        train = (position < cut - CONTEXT) & (position % self.stride == 0)
        test = (position >= cut) & ((position - cut) % self.stride == 0)
        enough = (np.bincount(client, train) >= FEWEST)[client]
        if not enough.any():
            raise BadInput(f"task.stride = {self.stride} leaves no role with {FEWEST} training samples. Reduce it.")
        chosen = of_some_clients(client, self.roles, enough)
        self.check_memory(5 * CONTEXT * int((chosen & (train | test)).sum()), "increase task.stride or set task.roles")
        return federated_data(lambda mask: arrays["x"][mask], arrays["y"], chosen & train, chosen & test, client,
                              arrays["client_names"].tolist(), labels=VOCABULARY_NAMES, integer_inputs=True)

    def privacy_unit(self, load: Any) -> tuple[str, str]:
        return WINDOW, f"a role's lines have many windows, which overlap if stride <= {CONTEXT}"

    def remarks(self, plan: Any) -> Iterable[str]:
        if plan.experiment.net.name in ("mlp", "logistic"):
            yield Problem(f"net = {plan.experiment.net._title} treats token IDs as quantities and learns little from "
                          "text", "choose char_lstm or char_transformer")

    def phrase(self) -> str:
        who = f"a random sample of {self.roles:,} roles" if self.roles else "all roles"
        return (f"LEAF's Shakespeare dataset (Caldas et al., 2018) with {who}, in windows of {CONTEXT} characters at a "
                f"stride of {self.stride}; the last fifth of each role's text was the test set")
