"""Separate files become the same features."""

import numpy as np
import pandas as pd
import pytest

import fedlab_widgets as fl
from fedlab_widgets.readers.tables.declared_schema import SiteTable


@pytest.mark.slow
def test_scales_from_the_sites_moments_are_those_of_the_pooled_samples(files, schema, direct):
    whole = schema.model_copy(update={"test": 0.0})
    pooled = pd.concat(pd.read_csv(file, na_values="?") for file in files.values())
    numbers = pooled[["chol", "thalach", "oldpeak"]]
    np.testing.assert_allclose(direct(schema=whole).task.scales, np.c_[numbers.mean(), numbers.std(ddof=0)])
    data = fl.Sites.simulated(files, whole).load()
    expected = np.c_[(pooled.age - 55) / 10, ((numbers - numbers.mean()) / numbers.std(ddof=0)).fillna(0),
                     pd.get_dummies(pooled.cp), pd.get_dummies(pooled.exang), pooled.disease == "yes", pooled.sex]
    found = np.c_[data.x, data.y, data.group]
    np.testing.assert_allclose(found[np.lexsort(found.T)], expected[np.lexsort(expected.T)], atol=1e-6)


@pytest.mark.slow
@pytest.mark.parametrize("write", [
    lambda t, f: t.to_csv(f, sep=";", decimal=",", index=False, encoding="utf-8-sig"),
    lambda t, f: t.to_csv(f, sep="\t", na_rep="NA", encoding="utf-16", lineterminator="\r\n"),
    lambda t, f: t.iloc[:, ::-1].rename(columns=str.upper).assign(patient="Müller").to_csv(f),
    lambda t, f: t.astype({"cp": float, "sex": float}).to_csv(f, compression="gzip"),
    lambda t, f: t.sort_values("age").to_parquet(f)], ids=range(5))
@pytest.mark.filterwarnings("ignore")
def test_the_form_of_a_file_does_not_matter(write, files, schema, tmp_path):
    write(pd.read_csv(files["va"], na_values="?"), tmp_path / "other.csv")
    other, plain = SiteTable(tmp_path / "other.csv", schema), SiteTable(files["va"], schema)
    assert other.summary() == plain.summary() and (other.features(()) == plain.features(())).all()


@pytest.mark.slow
@pytest.mark.parametrize(("damage", "words"), [
    (lambda t: t.drop(columns="chol"), ["'chol'"]), (lambda t: t.drop(columns="disease"), ["'disease'"]),
    (lambda t: t.replace({"cp": {2: 7}}), ["'cp'", "'7'"]), (lambda t: t.assign(age="old"), ["'age'", "'old'"]),
    (lambda t: t.replace({"disease": {"no": "maybe"}}), ["'disease'", "'maybe'"]),
    (lambda t: t.replace({"sex": {0: None}}), ["'sex'"]), (lambda t: t[:3], ["3", "10"])], ids=range(7))
def test_a_file_that_does_not_fit_names_the_column(damage, words, files, direct, tmp_path, refused):
    damage(pd.read_csv(files["va"])).to_csv("bad.csv", index=False)
    refused(lambda: direct({"va": tmp_path / "bad.csv"}), *words)
    assert not (tmp_path / "va").exists()


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:too few sites accepted")
def test_few_values_are_not_summarised_and_a_changed_file_must_join_again(files, direct, tmp_path, refused):
    table = pd.read_csv(files["va"])
    table.assign(chol=table.chol[:5]).to_csv("va.csv", index=False)
    sites = direct(files | {"va": tmp_path / "va.csv"})
    assert b"chol" not in sites.sent[-1][2] and b"thalach" in sites.sent[-1][2]
    table.to_csv("va.csv", index=False)
    refused(sites.restart, "va.csv", "join")
    again = direct(files | {"va": tmp_path / "va.csv"})
    assert fl.run(fl.Experiment(task=sites.task), executor=again.executor(), progress=False).status == "failed"


def test_removing_a_row_keeps_the_split_and_equal_rows_are_spread(files, schema, tmp_path):
    pd.read_csv(files["va"])[1:].to_csv(less := tmp_path / "less.csv", index=False)
    before, after = ({*map(bytes, SiteTable(f, schema).features(())[:128])} for f in (files["va"], less))
    assert len(before - after) <= 1
    pd.DataFrame({"x": [0, 1] * 500, "y": [0, 1] * 500}).to_csv(tmp_path / "two.csv", index=False)
    table = SiteTable(tmp_path / "two.csv", fl.Schema(outcome="y", labels=[0, 1], numbers="x"))
    assert min(table.summary()["test_counts"]) > 80


@pytest.mark.parametrize(("change", "word"), [
    ({"labels": ["a"]}, "labels"), ({"labels": [1, 1.0]}, "labels"), ({"numbers": []}, "numbers"),
    ({"numbers": ["y"]}, "'y'"), ({"numbers": {"x": (0, 0)}}, "column 'x'"), ({"categories": ["c"]}, "column 'c'"),
    ({"categories": {"c": []}}, "column 'c'"), ({"sensitive": "y", "groups": ["a", "b"]}, "sensitive"),
    ({"sensitive": "s"}, "groups"), ({"favourable": "c"}, "favourable"), ({"test": 1}, "test"),
    ({"labels": []}, "outcome_scale"), ({"outcome_scale": (0, 1)}, "labels"), ({"metrics": ["rmse"]}, "rmse"),
    ({"metrics": "recal"}, "recall"), ({"labels": [1, 2, 3], "metrics": "f1"}, "positive"),
    ({"positive": "c"}, "positive")], ids=str)
def test_a_bad_schema(change, word, refused):
    refused(lambda: fl.Schema(**{"outcome": "y", "labels": ["a", "b"], "numbers": ["x"]} | change), word)
