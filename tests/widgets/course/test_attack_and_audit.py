"""The final exercises of lessons 10 and 12 reject typical mistakes, and lesson 6 accepts a rough answer."""

import pytest

from fedlab_widgets.course.questions import find

from .test_other_solutions import define

pytestmark = pytest.mark.slow
WALD = "lambda k, n: abs(np.diff(k / n)[:, 0]) > 2.81 * np.sqrt((k / n * (1 - k / n) / n).sum(1))"


@pytest.mark.parametrize(
    ("name", "change"),
    [
        ("implement-model-replacement", (" / weight", "")),
        ("implement-model-replacement", ("copy.deepcopy(model)", "model")),
        ("implement-model-replacement", ("optimizer.zero_grad()", "pass")),
        ("implement-model-replacement", ("add_trigger(x)", "x")),
        ("implement-model-replacement", ("torch.full_like(y, target)", "y")),
        ("design-audit", ("2000", "100")),
        ("design-audit", "lambda k, n: np.diff(k / n)[:, 0] > 2.81 * np.sqrt((0.25 / n).sum(1))"),  # one-sided
        ("design-audit", WALD),
    ],
)
def test_a_mistake_is_rejected(name, change):
    assert not find(name).mark(define(name, change)).right


def test_a_rough_bound_includes_the_measured_accuracy():
    assert [value for value in (20, 70, 77, 80, 90) if find("absent-most").mark(value).right] == [77, 80]
