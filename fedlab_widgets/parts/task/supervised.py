"""The base of tasks on the user's own data: any kind of target, any loss, any metrics."""

from __future__ import annotations

import warnings
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import lru_cache
from typing import Any, ClassVar, Literal

import numpy as np
import torch
from pydantic import Field
from torch import Tensor, nn

from ...core.data.class_values import written_values
from ...core.data.client_data import Data
from ...core.data.favourable import unnamed_class
from ...core.data.metrics import Metric, named
from ...core.data.model_io import main_output
from ...core.data.targets import IGNORE, AllTokens, elementwise, widened
from ...core.errors import BadInput
from ...core.fast.weighted import ClassWeights
from ...core.spec.part import OMIT_DEFAULT
from ...core.spec.problem import Problem
from ...core.spec.spec_text import Call, keyword_texts, non_default_fields
from ...core.user_code.module_copy import copy_module
from ...core.user_code.user_objects import user_defines
from ...readers.splits import TEST_SHARE
from . import criteria
from .array_fields import scaling
from .base import Classification, OutputSpec
from .needs_classes import incompatibilities
from .objective import Functions, Objective
from .output_checks import check_broadcasting, check_shape

NO_TARGETS: dict[str, Any] = {"kind": "other", "objective": None, "width": 1, "metrics": ("loss",)}   # task fields


class Supervised(Classification):
    """Settings and losses that `Arrays` and `Datasets` share. With the defaults it is plain classification."""

    allows_extra_outputs: ClassVar[bool] = False   # whether a model may score more classes than the data have
    _holds_user_data: ClassVar[bool] = True

    kind: Literal["classification", "regression", "multilabel", "segmentation", "other"] = Field(
        "classification", description="type of the targets")
    shape: tuple[int, ...] = Field((), description="shape of the features")
    labels: tuple[str, ...] = Field((), description="names of the classes")
    groups: tuple[str, ...] = Field((), description="names of the groups")
    clients: tuple[str, ...] = Field((), description="names of the clients, if they have any")
    favourable: int | None = Field(None, description="the class that fairness metrics count as positive")
    test_share: float = Field(TEST_SHARE, ge=0, lt=1,
                              description="fraction split off as the test set, if none is given")
    validation: float = Field(0.2, ge=0, lt=1, description="fraction of each client's samples held out for validation")
    validation_samples: int = Field(0, ge=0, description="size of your own validation set, if you gave one",
                                    json_schema_extra=OMIT_DEFAULT)
    metrics: tuple[str, ...] = Field(("accuracy",), min_length=1, description="metrics, the primary one first")
    higher_is_better: bool | None = Field(None,
                                          description="direction of the primary metric; empty means inferred from its "
                                                      "name")
    objective: Objective | None = Field(None, description="your own loss and metric functions")
    width: int | None = Field(None, ge=1, description="number of outputs that a model needs; empty means one per class")
    target_dims: int = Field(0, ge=0, description="number of axes of one sample's target")
    target_mean: tuple[float, ...] = Field((), repr=False, description="subtracted from regression targets in training")
    target_std: tuple[float, ...] = Field((), repr=False, description="divisor of the centred regression targets")
    channel_masks: bool = Field(False, description="whether targets are one binary mask per output channel")
    float_labels: bool = Field(False, description="whether class labels were given as floats")
    column_labels: bool = Field(False, description="whether class labels were given with shape [n, 1]")
    text_labels: bool = Field(False, title="text labels", json_schema_extra=OMIT_DEFAULT,
                              description="whether class labels were given as strings that could pass for other values")
    probabilities: bool = Field(False, description="whether the model returns probabilities instead of logits")
    class_axis: Literal[1, -1] | None = Field(None, description="axis of the classes in per-token outputs")
    ignore_index: int = Field(IGNORE, description="target value of pixels or tokens that are ignored")
    positive: int | None = Field(None, ge=0, description="the class that precision, recall and F1 score",
                                 json_schema_extra=OMIT_DEFAULT)
    stratified: bool = Field(False, json_schema_extra=OMIT_DEFAULT, description=(
        "whether random splits ignore the features and keep the proportions of classes; not in earlier versions"))
    whole_persons: bool = Field(False, json_schema_extra=OMIT_DEFAULT, description=(
        "whether simulated partitions give all samples of an ID to one client; not in earlier versions"))
    scaling_follows_model: bool = Field(False, json_schema_extra=OMIT_DEFAULT, description=(
        "whether a model that cannot predict standardised targets gets them uncentred"))
    own_test_set: bool = Field(False, title="own test set", json_schema_extra=OMIT_DEFAULT,
                               description="whether the test set was given, and not drawn")
    own_hashes: Literal["never", "if secret", "always"] = Field(
        "never", title="own hashes", json_schema_extra=OMIT_DEFAULT,
        description="when a sample's or ID's own hash decides its set and its client: always, or under secret noise")

    def _reader_call(self, reader: str, title: str, *settings: str) -> Call:
        """The call of a function such as `from_frame`, with a shape for the data and the fields that describe them."""
        given = {name: value for name, value in non_default_fields(self) if name in ("validation", *settings)}
        data = f"<{' × '.join(map(str, self.shape)) or 'no'} values>"
        arguments = [data, f"name={title!r}"]
        if self.validation_samples:
            given.pop("validation", None)
            arguments.append(f"validation=<{self.validation_samples} samples>")
        return Call(reader, [*arguments, *keyword_texts(type(self), given)])

    @property
    def outputs(self) -> int:
        """The output width that `Net.build` is given."""
        return self.width or len(self.labels)

    @property
    def functions(self) -> Functions:
        return Functions() if self.objective is None else self.objective.value

    @property
    def _loss_code(self) -> tuple[Any, ...]:
        return self.functions, type(self)

    @property
    def by_cross_entropy(self) -> bool:
        loss = self.functions.loss
        return (self.kind == "classification" and not self._overrides_loss and not self.probabilities
                and not self.needs_whole_batch
                and (loss is None or type(loss) is nn.CrossEntropyLoss and not loss.label_smoothing))

    def loss_weights(self, single_logit: bool) -> ClassWeights | None:
        """The class weights with which the loss is a cross-entropy, or None if it is another loss."""
        loss, _, output = self.functions
        if (self.kind != "classification" or self.probabilities or output is not None
                or user_defines(self, "loss", "batch_loss", "prediction", "micro_batches")):
            return None
        if single_logit:
            loss = nn.BCEWithLogitsLoss() if loss is None else loss
            if type(loss) is not nn.BCEWithLogitsLoss or loss.weight is not None:
                return None
            positive = torch.ones(1) if loss.pos_weight is None else loss.pos_weight.flatten()
            values = torch.cat([positive.new_ones(1), positive])
        elif (type(loss) in (nn.CrossEntropyLoss, nn.NLLLoss) and loss.weight is not None
              and loss.ignore_index == IGNORE and not getattr(loss, "label_smoothing", 0)):
            values = loss.weight
        else:
            return None
        if loss.reduction != "mean" or not (values > 0).all():   # a weight of zero would be taken for padding
            return None
        return ClassWeights(values, normalised=not single_logit)

    @property
    def output_spec(self) -> OutputSpec:
        loss = self.functions.loss
        logits = not self.probabilities if loss is None else type(loss) in (nn.CrossEntropyLoss, nn.BCEWithLogitsLoss)
        return OutputSpec(logits, type(loss) is nn.NLLLoss, self.allows_extra_outputs,
                          self.objective is not None and self.objective.selects_output)

    @property
    def needs_whole_batch(self) -> bool:
        loss, _, output = self.functions
        return self.kind == "segmentation" or output is not None or not (loss is None or criteria.is_sample_mean(loss))

    @property
    def _own_loss_name(self) -> str:
        return self.functions.loss_name

    @property
    def _has_persons(self) -> bool:
        return self.whole_persons

    @property
    def _has_own_hashes(self) -> bool:
        return self.own_hashes == "always"

    def _for_secret_noise(self) -> Supervised:
        return self.model_copy(update={"own_hashes": "always"}) if self.own_hashes == "if secret" else self

    def _jointly_drawn_sets(self, validation: float | None) -> list[str]:
        if self._has_own_hashes:
            return []
        return [name for name in super()._jointly_drawn_sets(validation) if name != "test" or not self.own_test_set]

    @property
    def lacks_targets(self) -> bool:
        return all(getattr(self, name) == value for name, value in NO_TARGETS.items())

    def misfits(self, e: Any) -> Iterable[str]:
        if self.lacks_targets and not e.net.own_task:
            yield Problem(f"the task has no targets, and net = {e.net._title} needs them", "give y or an outcome, "
                          'or cluster the samples with fl.recipe("k-means").changed(task=..., partition="iid")',
                          "task net")
        yield from incompatibilities(e, self.kind)

    def problems_with_data(self, plan: Any) -> Iterable[str]:
        yield from super().problems_with_data(plan)
        yield from unnamed_class(self.scoring(plan.world.data), plan.world.data)

    @property
    def _client_names(self) -> tuple[str, ...]:
        """`clients`, or the names that are too many for a spec."""
        return self.clients

    def data_fields(self) -> dict[str, Any]:
        """The fields of `Data` that follow from the settings."""
        same = ("kind", "groups", "favourable", "validation", "width", "probabilities", "class_axis", "ignore_index",
                "target_mean", "target_std", "positive", "stratified", "whole_persons")
        classes = max(self.outputs, 2) if self.kind in ("classification", "segmentation") else self.outputs
        return {name: getattr(self, name) for name in same} | {
            "client_names": self._client_names, "labels": self.labels or tuple(map(str, range(classes)))}

    def _fields_without_rows(self) -> dict[str, Any]:
        return self.model_copy(update={"clients": ("",)}).data_fields()   # only the rows may name many clients

    def _class_values(self, labels: Sequence[str]) -> list[Any]:
        return [*labels] if self.text_labels else written_values(labels)

    def adapted_to(self, data: Data) -> Supervised:
        if data.probabilities and not self.probabilities:
            return self.model_copy(update={"probabilities": True})
        return self

    def for_private_training(self, load: Callable[[Any], Data]) -> Supervised:
        if not self.target_std or self._has_schema:
            return self
        raw = load(self.model_copy(update={"target_mean": (), "target_std": ()}))
        trained = raw.y[raw.training_rows].numpy()
        fitted = np.allclose(scaling(trained)["target_std"], self.target_std, rtol=1e-3, atol=0)   # else given
        return self.model_copy(update=scaling(raw.test_y.numpy())) if fitted and len(raw.test_y) > 1 else self

    def scaled(self, y: Tensor) -> Tensor:
        """Targets as the model is trained on them."""
        if not self.target_std:
            return y
        y = y.double()
        return (y - y.new_tensor(self.target_mean)) / y.new_tensor(self.target_std)

    def scoring(self, data: Data) -> tuple[Metric, ...]:
        given = {name: name for name in self.metrics} | dict(self.functions.metrics)
        first, *others = (replace(named(how), name=name) if isinstance(how, str) else Metric(name, True, function=how)
                          for name, how in given.items() if name in self.metrics)
        if self.higher_is_better is not None:
            first = replace(first, higher_is_better=self.higher_is_better)
        return first, *others

    def prediction(self, outputs: Any, data: Data | None = None) -> Tensor:
        output = self.functions.output if self.objective and self.objective.selects_output else None
        if output is None:
            return main_output(outputs, self.outputs)
        if callable(output):
            return main_output(output(outputs))
        if not isinstance(outputs, Tensor):
            try:
                return main_output(getattr(outputs, output) if isinstance(output, str) and not isinstance(
                    outputs, dict) else outputs[output])
            except (LookupError, AttributeError, TypeError):
                pass
        has = f" with keys {list(outputs)}" if isinstance(outputs, dict) else ""
        raise BadInput(f"output = {output!r} is not in the {type(outputs).__name__}{has} that the model returns. Give "
                       "a valid position or key, or a function.")

    def loss(self, outputs: Tensor, y: Tensor) -> Tensor:
        if self.kind == "classification" and self.functions.loss is None and not self.probabilities:
            return super().loss(outputs, y)
        leading = y.shape[:y.dim() - self.target_dims]
        outputs, y = outputs.flatten(0, len(leading) - 1), y.flatten(0, len(leading) - 1)
        if self._own_loss:
            each = [self._criterion(*sample).mean() for sample in zip(outputs.split(1), y.split(1), strict=True)]
            return torch.stack(each).view(leading)
        return self._criterion(outputs, y, "none").reshape(*leading, -1).mean(-1)

    def batch_loss(self, outputs: Any, y: Tensor, data: Data) -> Tensor:
        if self._overrides_loss:
            return super().batch_loss(outputs, y, data)
        loss = self._criterion(outputs if self._own_loss else self.prediction(outputs), y)
        return loss.mean() if loss.dim() else loss

    def summed_loss(self, outputs: Any, y: Tensor, data: Data) -> Tensor:
        summed = getattr(self.functions.loss, "reduction", None) == "sum"
        return widened(self.batch_loss(outputs, y, data)) * (1 if summed else len(y))

    @property
    def _averaging_weights(self) -> Tensor | None:
        loss = self.functions.loss
        if self._overrides_loss or type(loss) not in (nn.CrossEntropyLoss, nn.NLLLoss):
            return None
        if loss.weight is None or loss.reduction != "mean":
            return None
        return loss.weight.detach().cpu().double() * (torch.arange(len(loss.weight)) != loss.ignore_index)

    def additive_loss(self, outputs: Any, y: Tensor, data: Data) -> Tensor:
        return self.summed_loss(outputs, y, data) if self._own_loss else self.loss(self.prediction(outputs), y).sum()

    def check_outputs(self, outputs: Any, y: Tensor, data: Data) -> None:
        if isinstance(outputs, AllTokens):
            return
        prediction = self.prediction(outputs)
        if not (self.channel_masks and elementwise(prediction, y)):
            check_shape(prediction, y, data, more=self.allows_extra_outputs)
        if self.kind == "classification" and prediction.shape[1:].numel() > self.outputs:
            warnings.warn(f"net has {prediction.shape[1]} outputs, but the data have {self.outputs} classes, so there "
                          f"is no confusion matrix or fairness report. Set classes={prediction.shape[1]} or change "
                          "the last layer.", stacklevel=2)
        check_broadcasting(lambda values: self.batch_loss(values, y, data), outputs)

    @property
    def _overrides_loss(self) -> bool:
        """Whether a subclass defines the loss."""
        return type(self).loss is not Supervised.loss

    @property
    def _own_loss(self) -> bool:
        return self.functions.loss is not None and not criteria.is_standard(self.functions.loss)

    def _criterion(self, outputs: Any, y: Tensor, reduction: str | None = None) -> Tensor:
        like, given = main_output(outputs), self.functions.loss
        if self._own_loss:
            loss = _placed(given, like.device, like.dtype) if isinstance(given, nn.Module) else given
            y = y.to(like.dtype) if self.float_labels else y
            value = loss(outputs, y[:, None] if self.column_labels else y)
            if not isinstance(value, Tensor):
                raise BadInput(f"loss returned a {type(value).__name__}. It must return a tensor that is computed from "
                               "the outputs, without .item() or NumPy.")
            return value
        loss = _placed(given or criteria.default_criterion(self.kind, outputs, y, self.probabilities), like.device,
                       like.dtype, reduction)
        if given is None and self.probabilities and isinstance(loss, nn.CrossEntropyLoss):
            outputs = outputs.clamp(min=torch.finfo(like.dtype).tiny).log()
        elif given is None and isinstance(loss, nn.BCELoss):
            outputs = outputs.clamp(0, 1)   # interpolation may overshoot
        outputs, y = criteria.arguments(loss, outputs, y, self.class_axis)
        if self.target_dims and self.kind == "segmentation" and isinstance(loss, criteria.BINARY):
            counted = y != self.ignore_index   # binary criteria have no ignore_index for padding
            each = _placed(loss, like.device, like.dtype, "none")(outputs, y * counted) * counted
            return each if reduction else each.sum() / (1 if loss.reduction == "sum" else counted.sum().clamp(min=1))
        return loss(outputs, y)


@lru_cache(maxsize=32)
def _placed(loss: Any, device: torch.device, dtype: torch.dtype, reduction: str | None = None) -> Any:
    """A copy of a criterion whose class weights are where the outputs are."""
    placed = loss() if isinstance(loss, type) else copy_module(loss).to(device, dtype)
    if reduction:
        placed.reduction = reduction
    return placed
