"""What the server and a site's worker say to each other: a safetensors file with a JSON header. Nothing is pickled."""

from __future__ import annotations

import hashlib
import json
from typing import Any, Literal, cast

import torch
from pydantic import BaseModel, Field
from safetensors import SafetensorError
from safetensors.torch import load, save

from ..core.types import RunState
from ..core.version import __version__
from ..engine.site_counts.named_tensors import Tensors, prefixed
from ..experiments.experiment import Experiment
from ..parts.fairness.post_processing import OFFSETS
from ..parts.task.site_tables import SiteTables
from ..stored.migration import in_first_schema

MAX_BYTES = 2**28
SITE_FORMAT = "0.7.0"   # in the keys of a site's stored replies, so that an upgrade makes it pay for no round twice
# "initial", "answer" and "final" are for fairness parts: before the first round, in each, and after the last.
Step = Literal["describe", "consent", "initial", "answer", "train", "final", "evaluate"]
# A site reports only the key, because the text of an error could contain its data.
REFUSALS = {
    "pending": "awaits its operator's approval",
    "declined": "declined this experiment",
    "release": "runs another version of FedLab Widgets",
    "unsupported": "does not accept this request, and may need the coordinator's release of FedLab Widgets",
    "model": "has not installed this model's file (fedlab site join --model)",
    "data": "has other data than this task describes (open the study again, and start a new run on study.task)",
    "state": "no longer has its state or its data of this run",
    "budget": "allows only DP-SGD within its privacy budget (use local=fl.PrivateSGD() with a smaller epsilon)",
    "unit": "has a budget per person (use private(unit='person'))",
    "exact": "reports only noisy counts (keep task.noisy_counts)",
    "error": "failed; its operator has the details"}


class Refusal(Exception):
    """Ends a request. The first argument, a key of REFUSALS, is sent; any other stays at the site."""


class Request(BaseModel, frozen=True, extra="forbid"):
    """The header of a request. Its tensors are the `downloads`, and any reply of the fairness parts."""

    steps: tuple[Step, ...] = Field(max_length=2)
    release: str = __version__
    experiment: str = Field("", max_length=2**20)
    round: int = Field(0, ge=0)    # completed so far
    parent: int = Field(0, ge=0)   # the key of the site's last update that the server used

    def key(self, step: Step, tensors: Tensors) -> int:
        """Names one step's reply, and the client state after it. Equal requests get the stored reply."""
        experiment = in_first_schema(self.experiment)
        header = self.model_dump() | {"steps": step, "release": SITE_FORMAT, "experiment": experiment}
        return int.from_bytes(hashlib.sha256(pack(header, tensors)).digest()[:8]) >> 1


def task_of(e: Experiment) -> SiteTables:
    return cast(SiteTables, e.task)


def experiment_id(e: Experiment) -> str:
    """What the coordinator and every site call an experiment, short enough to compare by phone."""
    whole = digest(SITE_FORMAT, in_first_schema(e.to_json()))
    return "-".join(whole[at:at + 4] for at in range(0, 16, 4))


def digest(*values: Any) -> str:
    return hashlib.sha256(json.dumps(values).encode()).hexdigest()[:32]


def pack(header: dict[str, Any], tensors: Tensors | None = None) -> bytes:
    text = torch.frombuffer(bytearray(json.dumps(header).encode()), dtype=torch.uint8)
    return save({name: tensor.detach().cpu().clone(memory_format=torch.contiguous_format)
                 for name, tensor in (tensors or {}).items()} | {"header": text})


def unpack(message: bytes) -> tuple[dict[str, Any], Tensors]:
    """The inverse of `pack`. Raises ValueError for anything else."""
    try:
        tensors = load(message)
        return dict(json.loads(tensors.pop("header").numpy().tobytes())), tensors
    except (SafetensorError, KeyError, TypeError, RecursionError) as error:
        raise ValueError(f"not a safetensors file with a JSON header: {error}") from None


def downloads(state: RunState) -> Tensors:
    """The part of the server's state that a client gets."""
    return {"model": state.model, **prefixed("local", state.memory["local"].sent),
            **prefixed("encode", state.memory["encode"].sent)}


def thresholds(state: RunState, site: int) -> Tensors:
    """What a site also gets for an evaluation: its own decision thresholds, if a fairness part sets any."""
    shared = state.memory["fairness"].shared
    return prefixed("fairness", {name: rows[site:site + 1] for name, rows in shared.items() if name.endswith(OFFSETS)})
