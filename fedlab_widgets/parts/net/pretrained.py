"""A head on the features of a frozen backbone. `engine/samples/features.py` computes them."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Annotated, Any, ClassVar

import torch
from pydantic import Field, field_validator, model_validator
from torch import nn

from ...core.data.client_data import Data
from ...core.errors import BadInput
from ...core.spec.part import OMIT_DEFAULT, part, parts_in
from ...core.spec.problem import Problem
from ...readers.features import IMAGE_BACKBONE, backbone_files, raw_inputs
from ...readers.features.raw_inputs import RawInputs
from ...readers.features.saved_backbone import MEAN, SavedBackbone
from ...readers.text.token_source import token_source
from ...readers.text.tokenizer import portable_name, reading, tokenizer_of
from ..task.language import is_tokenised
from .base import Net
from .logistic import Logistic
from .mlp import MLP
from .own_backbone import ModuleBackbone, OwnBackbone

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment
    from ..task.base import Task

# The squared error's curvature is up to 2 (norm² + 1), so SGD at the default rate of 0.1 needs a norm below 3.
NORM, REGRESSION_NORM = 5.0, 2.0
WHOLE_MODEL = "train a whole model instead, such as fl.CNN() or your own nn.Module"


@part
class Pretrained(Net):
    """A frozen pretrained model for images or texts, with a small head that the clients train.

    Call it as `fl.Pretrained("facebook/dinov2-small")`, with a folder, or as `fl.Pretrained(module, transform=...)`.
    A named model applies its own preprocessing to the original images or texts, and needs the `llm` extra. A module
    gets the task's inputs, or what `transform` makes of each original PIL image.

    The features [B, D] are computed once, in eval mode and float32, and cached. They are an image's pooled output, or
    a text's tokens, pooled as the model declares or else averaged. The head maps them to outputs [B, K]. Only the head
    is trained, transmitted and returned by `run.model()`; `run.predict` and exports include the backbone.

    Raises BadInput for a model that cannot be found or cannot read the samples, for random augmentation, and with parts
    that change or reconstruct the inputs. Source: textbook (linear probing).
    """

    label = "Pretrained backbone"
    pretrained: ClassVar[bool] = True
    _hub_fields = ("path",)
    earlier_defaults: ClassVar[dict[str, Any]] = {"declared_pooling": False}

    path: str = Field(
        "",
        max_length=1000,
        title="model name or folder",
        description="the backbone's hub name, such as facebook/dinov2-small, or its folder",
    )
    hidden: tuple[Annotated[int, Field(ge=1, le=8192)], ...] = Field(
        (), max_length=8, description="width of each hidden layer of the head; empty means a linear head"
    )
    norm: float | None = Field(
        None,
        gt=0,
        le=1000,
        title="feature norm",
        description="each sample's features are scaled to this norm; empty means 5, or 2 for regression",
    )
    module: OwnBackbone | None = Field(
        None, title="own backbone", json_schema_extra=OMIT_DEFAULT, description="your own backbone, in place of a path"
    )

    declared_pooling: bool = Field(
        True,
        title="declared pooling",
        json_schema_extra=OMIT_DEFAULT,
        description="pool a text's tokens as the model's files declare; earlier versions always took their mean",
    )

    def __init__(
        self,
        backbone: str | os.PathLike[str] | nn.Module | None = None,
        /,
        *,
        transform: Callable[[Any], torch.Tensor] | None = None,
        **fields: Any,
    ) -> None:
        if isinstance(backbone, nn.Module):
            fields["module"] = OwnBackbone.of(backbone, transform)
        elif transform is not None:
            raise BadInput("transform needs a module; a named model brings its own preprocessing, so leave it out")
        elif isinstance(backbone, (str, os.PathLike)):
            fields["path"] = portable_name("net.path", backbone)
        elif backbone is not None:
            raise BadInput(f"backbone = {backbone!r:.60} must be a model's hub name, its folder, or an nn.Module")
        super().__init__(**fields)

    __init__.__pydantic_base_init__ = True  # type: ignore[attr-defined]  # as in `Spec`

    @field_validator("module", mode="before")
    @classmethod
    def _held(cls, given: Any) -> Any:
        """Exported code passes the user's own part, which has the transform too."""
        if isinstance(given, nn.Module):
            return OwnBackbone.of(given)
        return given.module if isinstance(given, Pretrained) else given

    @model_validator(mode="after")
    def _has_one_backbone(self) -> Pretrained:
        if self.path and self.module:
            raise ValueError("path and module are both set; clear one of them")
        return self

    @property
    def cached_backbone(self) -> Pretrained:
        return self.model_copy(update={"hidden": ()})

    @property
    def title(self) -> str:
        """The backbone's name."""
        return self.module.title if self.module else self.path

    @property
    def digest(self) -> str:
        """Identifies the weights and the preprocessing; "" until they are downloaded."""
        if self.module:
            return self.module.sha256
        digest = backbone_files.digest(self.path)
        return digest if not digest or self.pooling == MEAN else f"{digest} {' '.join(self.pooling)}"

    @property
    def pooling(self) -> tuple[str, ...]:
        """How a named model's tokens become a text's features."""
        return backbone_files.declared_pooling(self.path) if self.path and self.declared_pooling else MEAN

    @property
    def reads_originals(self) -> bool:
        """Whether it has its own preprocessing, which replaces the task's."""
        return self.module is None or self.module.has_transform

    def norm_for(self, kind: str) -> float:
        """The norm of each sample's features, for a kind of task."""
        return self.norm or (REGRESSION_NORM if kind == "regression" else NORM)

    def external_files(self) -> dict[str, str]:
        """Fingerprints of what is read from outside the run folder; see `file_fingerprints`."""
        digest = self.path and self.digest
        return {f"net.path = {self.path!r}": digest} if digest else {}

    def build(self, inputs: torch.Size, outputs: int) -> nn.Module:
        head = MLP(hidden=self.hidden) if self.hidden else Logistic()
        return head.build(inputs, outputs)

    def inputs(self, task: Task, data: Data) -> RawInputs:
        """What the backbone reads of a task. Raises BadInput if it cannot."""
        if not self.title:
            raise BadInput(f"net.path is empty; give a model's folder or name, such as {IMAGE_BACKBONE}")
        if data.kind not in ("classification", "regression", "multilabel"):
            raise BadInput(
                f"net = {self._title} predicts labels or numbers, but task.kind = {data.kind}; {WHOLE_MODEL}"
            )
        source = token_source(data)
        if source and self.path:
            self._check_tokenizer(source.tokenizer)
        if source and self.path or not self.reads_originals:
            return raw_inputs.of_model_inputs(data)
        originals = task.backbone_inputs(data)
        if originals is None or self.module and originals.kind != "images":
            raise BadInput(
                f"net = {self.title} preprocesses original images or texts, which task = {task._title} does not have; "
                "use fl.from_folder, fl.from_texts or a Dataset of texts or unnormalised images, or pass a module that "
                "takes the task's tensors"
            )
        return originals

    def _check_tokenizer(self, name: str) -> None:
        if portable_name("task.tokenizer", name) == portable_name("net.path", self.path):
            return
        if tokenizer_of("task.tokenizer", name).get_vocab() != tokenizer_of("net.path", self.path).get_vocab():
            fix = f"read the texts with tokenizer={self.path!r} (in the lab: Dataset, Your file…, Pretrained model)"
            raise BadInput(f"task.tokenizer = {name!r} is not the backbone's; {fix}")

    def loaded(self, reads_images: bool) -> SavedBackbone | ModuleBackbone:
        """A new copy of the backbone, on the CPU."""
        if self.module:
            return self.module.snapshot(self.module.value)
        folder = backbone_files.complete_folder(self.path, reads_images)
        with reading("net.path", self.path, "model"):
            return SavedBackbone(folder, reads_images, pooling=self.pooling)

    def misfits(self, e: Experiment) -> Iterator[str]:
        for other in parts_in(e):
            if other.needs_raw_inputs:
                text = f"{other.slot} = {other._title} works on the inputs, but net = {self._title} trains on features"
                yield Problem(f"{text} that are computed once", f"remove it, or {WHOLE_MODEL}", (other.slot, "net"))
        for net in (each for each in parts_in(e) if isinstance(each, Net)):
            if net.tuned_base and net.tuned_base.cached_backbone:
                text = f"net = {net._title} cannot adapt a backbone whose features are computed once"
                whole = "fl.HuggingFace" if is_tokenised(e.task) else "the whole model as an nn.Module"
                # The lab checks a change before it offers it, which must not start a download.
                is_offered = is_tokenised(e.task) and backbone_files.files_of(self.path)
                changes = [{"net.of": {"part": "hugging_face", "path": self.path}}] if is_offered else []
                yield Problem(text, f"train the head alone, or set net.of to {whole}", "net", changes)
        if any(net.cached_backbone != self.cached_backbone for net in e.net.client_nets):
            yield Problem("the clients' models must share one backbone", "let only their heads differ", "net")

    def phrase(self) -> str:
        head = MLP(hidden=self.hidden).phrase() if self.hidden else "a linear head"
        norm = f"{self.norm:g}" if self.norm else f"{NORM:g} ({REGRESSION_NORM:g} for regression)"
        inputs = " with its own preprocessing of the original samples" if self.reads_originals else ""
        return f"{head} on features of norm {norm} from the frozen backbone {self.title}{inputs}"
