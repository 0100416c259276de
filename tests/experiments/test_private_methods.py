"""`e.local.private()` keeps the method, and a comparison names only what the user changed."""

import pytest

import fedlab_widgets as fl
from fedlab_widgets.runs.comparison.changes_as_code import changed_fields

DIGITS = fl.Experiment(task=fl.Digits())


def private(e, epsilon=3):
    return e.changed(local=e.local.private(epsilon=epsilon))


@pytest.fixture
def own():
    class Same(fl.Method):
        mu: float = 1

    return DIGITS.changed(method=Same(mu=2))


@pytest.mark.slow
@pytest.mark.parametrize(
    "method, optimiser",
    [
        (None, fl.SGD()),
        (None, fl.Adam(epochs=2)),
        ("fedprox", fl.SGD()),
        ("ditto", fl.Adam(epochs=2)),
        ("scaffold", fl.SGD(epochs=2)),
        ("fedntd", fl.SGD(lr=0.3)),
        ("fedbabu", fl.SGD()),
    ],
    ids=str,
)
def test_the_method_and_the_optimisers_settings_stay(own, method, optimiser):
    e = DIGITS.changed(method=method or own.method, local=optimiser)
    assert private(e).method == e.method
    assert private(e) == e.changed(local=optimiser.private(epsilon=3))
    assert private(private(e), 1) == private(e, 1)


@pytest.mark.parametrize("method", ["fedrep", "fedmd"])
def test_a_method_without_dp_sgd_is_refused(method):
    e = DIGITS.changed(method=method)
    with pytest.raises(fl.BadInput, match="DP-SGD"):
        private(e)


@pytest.mark.filterwarnings("error")
def test_a_setting_may_be_called_private():
    class Split(fl.Method):
        private: int = 1

    assert DIGITS.changed(method=Split(private=2)).local.private == 2


def test_a_comparison_names_the_method_and_the_optimiser_apart(own):
    switched = changed_fields(DIGITS, private(DIGITS))
    assert switched["local"] == ("SGD()", "SGD().private(epsilon=3.0)")
    assert changed_fields(own, private(own)) == switched
    assert changed_fields(DIGITS, private(own)) == switched | {"method": ("FedAvg()", "Same(mu=2.0)")}
    edited = changed_fields(private(own), private(own, 1).changed(**{"local.mu": 3}))
    assert edited == changed_fields(private(DIGITS), private(DIGITS, 1)) | {"local.mu": ("2.0", "3.0")}
