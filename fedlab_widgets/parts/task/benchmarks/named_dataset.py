"""The base of the datasets that the package names. They take `loss=` and `metrics=` as the user's own data do."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, ClassVar, Self

from pydantic import Field, ValidationError, model_validator
from pydantic_core import InitErrorDetails, PydanticCustomError
from torch import Tensor

from ....core.data.client_data import Data
from ....core.data.metrics import Metric
from ....core.errors import BadInput
from ....core.fast.weighted import ClassWeights
from ....core.spec.part import FROM_PYTHON
from ..arrays import Arrays
from ..base import Classification, OutputSpec
from ..objective import Objective, Options

if TYPE_CHECKING:
    from pydantic.fields import FieldInfo

SCORING = ("metrics", "higher_is_better", "objective")  # the fields that `Options` gives values


class NamedDataset(Classification):
    """Leaves a given loss and metrics to a task on the user's arrays, which defines what they mean."""

    kind: ClassVar[str] = "classification"

    metrics: tuple[str, ...] | None = Field(
        None, json_schema_extra=FROM_PYTHON, description="the metrics to record, as in `fl.from_datasets`"
    )
    higher_is_better: bool | None = Field(
        None, json_schema_extra=FROM_PYTHON, description="direction of the first metric, if its name does not imply it"
    )
    objective: Objective | None = Field(None, json_schema_extra=FROM_PYTHON, description="your loss and functions")

    @classmethod
    def _arguments(cls) -> dict[str, FieldInfo]:
        fields = cls.model_fields
        own = {name: field for name, field in fields.items() if name not in SCORING}
        loss: Any = Field(None, description="the training loss, as in `fl.from_datasets`")
        return own | {"loss": loss} | {name: fields[name] for name in ("metrics", "higher_is_better")}

    @model_validator(mode="before")
    @classmethod
    def _with_objective(cls, fields: Any) -> Any:
        """A loss and metric functions move into `objective`, and only the metrics' names stay."""
        if not isinstance(fields, dict):
            return fields
        fields = dict(fields)
        loss, metrics = fields.pop("loss", None), fields.get("metrics")
        if isinstance(metrics, (str, Mapping)) or callable(metrics):
            metrics = [metrics]
        has_functions = isinstance(metrics, (list, tuple)) and any(
            callable(each) or isinstance(each, Mapping) for each in metrics
        )
        if loss is None and not has_functions:
            held = fields.get("objective")  # printed code passes the user's task
            return fields | {
                "metrics": metrics,
                "objective": getattr(held, "objective", held),
            }
        found = _checked(cls.kind, loss, metrics, fields.get("higher_is_better"))
        return fields | {name: found[name] for name in SCORING} | ({} if metrics else {"metrics": None})

    @model_validator(mode="after")
    def _knows_metrics(self) -> Self:
        try:
            if self.objective is None and self.metrics:
                _checked(self.kind, None, self.metrics, self.higher_is_better)
        except PydanticCustomError as error:  # a model's validator names no field by itself
            worded = PydanticCustomError("worded", "{text}", {"text": error.message().removeprefix("metrics ")})
            details = InitErrorDetails(type=worded, loc=("metrics",), input=self.metrics)
            raise ValidationError.from_exception_data(type(self).__name__, [details]) from None
        return self

    def _scorer(self, data: Data | None = None) -> Arrays:
        """A task without samples that has this loss and these metrics."""
        fields = {name: getattr(self, name) for name in ("kind", *SCORING)}
        return Arrays.model_construct(width=data.outputs if data else None, **fields)

    @property
    def _has_own_loss(self) -> bool:
        return self.objective is not None and self.objective.value.loss is not None

    def _loss_owner(self, data: Data | None = None) -> Any:
        """The task whose methods define the loss."""
        return self._scorer(data) if self._has_own_loss else super()

    @property
    def by_cross_entropy(self) -> bool:
        if self.kind != "classification" or type(self).loss is not NamedDataset.loss:  # a subclass may have its own
            return False
        return not self._has_own_loss or self._scorer().by_cross_entropy

    @property
    def needs_whole_batch(self) -> bool:
        return self._has_own_loss and self._scorer().needs_whole_batch

    @property
    def output_spec(self) -> OutputSpec:
        return self._loss_owner().output_spec

    @property
    def _own_loss_name(self) -> str:
        return self._scorer()._own_loss_name

    def loss_weights(self, single_logit: bool) -> ClassWeights | None:
        return self._scorer().loss_weights(single_logit) if self._has_own_loss else None

    def loss(self, outputs: Tensor, y: Tensor) -> Tensor:
        return self._loss_owner().loss(outputs, y)

    def batch_loss(self, outputs: Any, y: Tensor, data: Data) -> Tensor:
        return self._loss_owner(data).batch_loss(outputs, y, data)

    def summed_loss(self, outputs: Any, y: Tensor, data: Data) -> Tensor:
        return self._loss_owner(data).summed_loss(outputs, y, data)

    @property
    def _averaging_weights(self) -> Tensor | None:
        return self._scorer()._averaging_weights if self._has_own_loss else None

    def additive_loss(self, outputs: Any, y: Tensor, data: Data) -> Tensor:
        return self._loss_owner(data).additive_loss(outputs, y, data)

    def check_outputs(self, outputs: Any, y: Tensor, data: Data) -> None:
        return self._loss_owner(data).check_outputs(outputs, y, data)

    def scoring(self, data: Data) -> tuple[Metric, ...]:
        if self.metrics:
            return self._scorer(data).scoring(data)
        return super().scoring(data)


def _checked(kind: str, loss: Any, metrics: Any, higher_is_better: bool | None) -> dict[str, Any]:
    """The fields that `Options` gives. Its errors keep their words."""
    try:
        return Options(kind, loss, metrics, higher_is_better).fields(kind, 0)
    except BadInput as error:
        raise PydanticCustomError("worded", "{text}", {"text": str(error).rstrip(".")}) from None


def as_choice(sensitive: Any) -> Any:
    """The name that a built-in table has for a list of sensitive attributes: "sex x race" for ["race", "sex"]."""
    if not isinstance(sensitive, list | tuple):
        return sensitive
    return " x ".join(sorted({*map(str, sensitive)}, reverse=True))
