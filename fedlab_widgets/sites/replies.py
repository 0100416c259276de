"""The replies that a site has sent, each with its client state after it."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from safetensors import safe_open

from ..core.files import write_whole
from ..engine.site_counts.named_tensors import Tensors, prefixed, under
from ..experiments.experiment import Experiment
from ..stored.migration import in_first_schema
from .messages import Refusal, Step, digest, experiment_id, pack, unpack


class Replies:
    """Those of one experiment. State carries over when a run is extended, and never to other settings or data."""

    def __init__(self, site: Path, data_sha256: str, e: Experiment) -> None:
        def folder(ignored: Any) -> Path:
            return site / "replies" / digest(data_sha256, in_first_schema(e.model_dump_json(exclude=ignored)))

        self._folder, self._id = folder({"rounds"}), experiment_id(e)
        # Extending a private run sets `budget_rounds`.
        self._folders = {self._folder, folder({"rounds": True, "local": {"budget_rounds"}})}

    def _files(self, pattern: str) -> list[Path]:
        return sorted(file for folder in self._folders for file in folder.glob(pattern))

    def file(self, step: Step, key: int) -> Path:
        return self._folder / f"{step}-{key:016x}.safetensors"

    def store(self, file: Path, round: int, reply: Tensors, state: Tensors) -> None:
        self._folder.mkdir(parents=True, exist_ok=True)
        tensors = prefixed("reply", reply) | prefixed("state", state)
        write_whole(file, [pack({"round": round, "experiment": self._id}, tensors)])

    def state_after(self, parent: int) -> Tensors:
        """The client state after the update with this key; 0 stands for none."""
        if not parent:
            return {}
        if not (files := self._files(self.file("train", parent).name)):
            raise Refusal("state", f"{self.file('train', parent)} is missing")
        return _state(files[0])

    def local_statistics(self) -> Tensors:
        """The noisy statistics that were drawn before the first round, and stay at the site."""
        files = self._files("initial-*.safetensors")
        return _state(files[0]) if files else {}

    def so_far(self) -> tuple[set[tuple[str, int]], int]:
        """The steps and rounds that a repetition gets for free, and the last round of this run or a shorter one."""
        paid, reached = set(), 0
        for file in self._files("*.safetensors"):
            with safe_open(file, "numpy") as opened:
                header = json.loads(opened.get_tensor("header").tobytes())
            reached = max(reached, header["round"])
            if header.get("experiment", self._id) == self._id:   # earlier replies do not name it
                paid.add((file.name.partition("-")[0], header["round"]))
        return paid, reached


def _state(file: Path) -> Tensors:
    return under("state", unpack(file.read_bytes())[1])
