"""Other spellings are accepted, every problem is listed, and another unit is named before training."""

import warnings

import numpy as np
import pandas as pd
import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.identifiers import matcher
from fedlab_widgets.readers.tables.declared_schema import SiteTable
from fedlab_widgets.readers.tables.scale_check import is_far
from fedlab_widgets.sites.messages import unpack

SMOKERS = fl.Schema(outcome="ill", labels=["no", "yes"], numbers=["glucose"],
                    categories={"smoker": ["none", "ex smoker"]})


def written(tmp_path, *rows):
    (file := tmp_path / "table.csv").write_text("\n".join(["glucose;smoker;ill", *rows * 6]))
    return file


def warned(make):
    with warnings.catch_warnings(record=True) as said:
        warnings.simplefilter("always")
        make()
    return [str(each.message) for each in said if "unit" in str(each.message)]


def test_a_spelling_matches_only_if_one_value_fits():
    find = matcher(["yes", "no", "ex smoker", "A", "A-", "1-2", "12", "mS", "ms"], loosely=True)
    spellings = {"YES": "yes", "n": "no", True: "yes", "Ex_Smoker": "ex smoker", "a-": "A-", "ms": "ms", "MS": None,
                 "1 2": None, "1": None, "yess": None}
    assert {value: find(value) for value in spellings} == spellings


def test_spellings_and_decimal_commas_give_the_same_samples(tmp_path):
    plain = SiteTable(written(tmp_path, "4.350;none;no", "6.125;ex smoker;yes"), SMOKERS)
    other = SiteTable(written(tmp_path, "4,350;None;N", "6,125;Ex-smoker;Yes"), SMOKERS)
    assert other.sha256 == plain.sha256 and (other.features(()) == plain.features(())).all()
    assert {*other.numbers["glucose"]} == {4.35, 6.125}


def test_all_problems_are_listed_at_once(tmp_path):
    file = written(tmp_path, "high;pipe;maybe", "<2;cigar;")
    schema = fl.Schema(**dict(SMOKERS) | {"numbers": ["glucose", "age", "weight"]})
    with pytest.raises(fl.BadInput) as raised:
        SiteTable(file, schema)
    assert all(repr(word) in str(raised.value) for word in "age weight high <2 pipe cigar maybe".split())
    assert len(str(raised.value).splitlines()) == 1 + 6


def test_units_are_told_from_chance_and_from_other_populations():
    def far(a, b):
        return is_far(*((len(values), values.mean(), values.var()) for values in (a, b)))

    random = np.random.default_rng(0)
    for mean, deviation, factor, offset in [(6, 0.9, 18, 0), (75, 15, 2.2, 0), (37, 0.5, 1.8, 32), (0, 1, 1000, 0)]:
        a, b = random.normal(mean, deviation, (2, 300))
        assert far(a, b * factor + offset) and not far(a, 2 * (b - mean) + mean + 2 * deviation)
    a, b = random.lognormal(0, 1, (2, 300))
    assert far(a, 10 * b) and far(a + 100, 0 * b) and not far(0 * a + 0.1, 0 * b + 2)
    sparse = random.lognormal(8, 1, (200, 2, 100)) * (random.random((200, 2, 100)) < 0.08)
    assert not any(far(*pair) for pair in sparse)


@pytest.fixture
def in_other_units(files, tmp_path):
    table = pd.read_csv(files["hungarian"], na_values="?")
    table.assign(chol=table.chol / 38.67).to_csv(tmp_path / "mmol.csv", index=False)
    return files | {"hungarian": tmp_path / "mmol.csv"}


@pytest.mark.slow
def test_another_unit_is_named_on_sites_and_in_simulations(direct, files, in_other_units, schema, declared):
    for make in (direct, lambda some: direct(some, declared), lambda some: fl.from_file(some, "disease"),
                 lambda some: fl.Sites.simulated(some, schema), lambda some: fl.Sites.simulated(some, declared)):
        assert not warned(lambda make=make: make(files))
        (text,) = warned(lambda make=make: make(in_other_units))
        assert "'chol'" in text and "hungarian" in text


@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize(("budget", "named"), [(None, ["chol"]), (3, [])])
def test_ranges_and_declared_columns_stay_with_the_operator(budget, named, direct, in_other_units, declared):
    sites = direct({"hungarian": in_other_units["hungarian"]}, declared, epsilon=budget)
    summary = unpack(sites.sent[0][2])[0]
    assert "28 to 66" in sites.said[0] and "6.49 ± 1.75" in sites.said[0]
    assert summary["far"] == named and not summary["moments"]
