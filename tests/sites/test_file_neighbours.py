"""Removing a row or a person from a site's file changes all that leaves by no more than its noise allows for."""

from types import SimpleNamespace

import numpy as np
import pandas as pd
import pytest
import torch
from dp_accounting import get_epsilon_gaussian

import fedlab_widgets as fl
from fedlab_widgets.engine.site_counts import count_noise
from fedlab_widgets.readers.tables.declared_schema import SiteTable
from fedlab_widgets.sites import site
from fedlab_widgets.sites.costs import Costs
from fedlab_widgets.sites.messages import Request, pack, unpack
from tests.marks import slow_except

from .conftest import Direct
from .test_consent import constant_noise
from .test_worker import ask, small, update, zeros

pytestmark = pytest.mark.filterwarnings("ignore")
PUBLIC = {"moments", "far", "noisy", "validation"}
UNITS = {"sample": None, "person": "patient"}


def visits():
    random = np.random.default_rng(0)
    patient = np.arange(60).repeat(random.integers(4, 12, 60))
    age = random.normal(size=60)[patient] + random.normal(0, 0.01, len(patient))
    return pd.DataFrame({"patient": patient, "age": age, "sex": patient % 2, "ill": (age > 0).astype(int)})


def schema_for(unit):
    groups = {"sensitive": "sex", "groups": [0, 1]}
    return fl.Schema(outcome="ill", labels=[0, 1], numbers={"age": (0, 1)}, metrics=["auc"], id=UNITS[unit], **groups)


def sets_of(table, unit, folder, key="secret"):
    """The ages in the training, the validation and the test set."""
    table.to_csv(folder / "va.csv", index=False)
    read = SiteTable(folder / "va.csv", schema_for(unit), split_key=key)
    return [set(ages) for ages in np.split(read.features(())[:, 0], [read.size - read.validation, read.size])]


def without(table, unit, age):
    row = (table.age - age).abs().idxmin()
    return table.drop(row) if unit == "sample" else table[table.patient != table.patient[row]]


@pytest.mark.parametrize("unit", UNITS)
def test_no_other_row_moves(unit, tmp_path):
    table = visits()
    before = sets_of(table, unit, tmp_path)
    assert before != sets_of(table, unit, tmp_path, key="another")
    for age in table.age[::20]:
        after = sets_of(without(table, unit, age)[::-1], unit, tmp_path)
        assert all(map(set.issubset, after, before)) and sum(map(set.__ne__, after, before)) == 1


@pytest.mark.parametrize("unit", slow_except(UNITS, "person"))
def test_all_that_leaves_moves_within_the_epsilon_of_the_ledger(unit, tmp_path, monkeypatch):
    def released(table, name):
        """Each release without its noise, in standard deviations of the noise that was drawn for it."""
        (folder := tmp_path / name).mkdir()
        table.to_csv(folder / "va.csv", index=False)
        counts.clear()
        sites = Direct(folder, {"va": folder / "va.csv"}, schema_for(unit), epsilon=50, noisy_counts=True)
        assert unpack(sites.sent[0][2])[0].keys() - {"persons"} == PUBLIC | {"counts", "test_counts"}
        local = fl.PrivateSGD(epsilon=2, steps=1, batch=None, clip=0.01, unit=unit)
        e = small(sites, local=local, rounds=1, fairness=(fl.ParityPrices(), fl.FairThresholds()))

        def reply(step, noise):
            constant_noise(monkeypatch, noise)
            request = Request(steps=(step,), experiment=e.to_json(), round=int(step in ("final", "evaluate")))
            tensors = {"model": zeros(e), "told": torch.zeros(1, 4), str(noise): torch.zeros(0)}
            found = unpack(sites.workers["va"](pack(request.model_dump(), tensors)))
            assert all(values.isnan() for name, values in found[1].items() if name.endswith("loss"))
            return update(found) if step == "train" else found[1].get(f"{step}/answers", torch.zeros(0)).flatten()

        exact = {step: reply(step, 0.0) for step in ("answer", "train", "final")}
        reply("evaluate", 0.0)
        epsilon = sites.sites["va"].ledger.epsilon()
        sums = [values / (reply(step, 1.0) - values).abs() for step, values in exact.items()]
        assert len(counts) == 6 and all(map(len, sums))
        return torch.cat([*counts, *sums]), epsilon

    def watched(exact, deviation):
        counts.append(exact.flatten() / deviation)
        return noised(exact, deviation)

    counts, noised = [], count_noise.noised
    for module in (count_noise, site):
        monkeypatch.setattr(module, "noised", watched)
    monkeypatch.setattr("fedlab_widgets.sites.worker.export", lambda *_: None)
    monkeypatch.setattr(site, "secrets", SimpleNamespace(token_hex=lambda _: "secret"))
    table = visits()
    whole, epsilon = released(table, "whole")
    for i, ages in enumerate(sets_of(table, unit, tmp_path)):
        moved = float((whole - released(without(table, unit, max(ages)), str(i))[0]).norm())
        assert 0.97 * epsilon < get_epsilon_gaussian(1 / moved, 1e-5) <= 1.0001 * epsilon


@pytest.mark.slow
def test_a_site_checks_its_sizes_and_the_unit_of_its_budget(direct, tmp_path, refused):
    visits().to_csv("va.csv", index=False)
    files = {"va": tmp_path / "va.csv"}
    sites = direct(files, schema_for("person"), epsilon=8)
    e = small(sites, local=fl.PrivateSGD(unit="person", batch=None))
    for wrong in ({"task.validation_sizes": (200,)}, {"task.validation_sizes": ()}, {"task.persons": ((100, 9, 9),)}):
        assert ask(sites, e.changed(**wrong)) == ({"refused": "data"}, {})
    rows = e.changed(**{"local.unit": "sample"})
    assert ask(sites, rows) == ({"refused": "unit"}, {}) and fl.privacy_guarantees(rows)[0].unit == "sample"
    assert sites.run(local=e.local).history.site_epsilon.iloc[-1] == pytest.approx(3, rel=0.01)
    refused(lambda: direct(files, schema_for("sample")), "epsilon", "patient")


@pytest.mark.slow
def test_persons_at_sites_train_and_count_as_in_the_preview(direct, tmp_path, monkeypatch):
    for name, table in visits().groupby(visits().patient < 25):
        table.to_csv(f"{name}.csv", index=False)
    files = {name: tmp_path / f"{name}.csv" for name in ("False", "True")}
    sites = direct(files, schema_for("person"))
    constant_noise(monkeypatch, 0.5)
    monkeypatch.setattr(count_noise, "_seeded", lambda counts, deviation, key: count_noise.noised(counts, deviation))
    local = fl.Adam(steps=2, batch=None).private([8, 4], unit="person", secret_noise=True)
    real = sites.run(local=local, fairness=fl.ParityPrices(), **{"task.noisy_counts": True})
    charged = [Costs(real.experiment, name).of(("train", 1))[0][1] for name in files]
    assert charged == real.privacy_report().by_client().noise_multiplier.tolist() and charged[0] < charged[1]
    e = real.experiment.changed(task=fl.Sites.simulated(files, sites.study.table))
    preview = fl.run(e.changed(**{"task.noisy_counts": True}), progress=False)
    torch.testing.assert_close(real.tensor("model"), preview.tensor("model"))
    assert (real.counts() == preview.counts()).all()
    assert real.counts().sum((1, 2, 3)).tolist() == [validation for _, validation, _ in sites.task.persons]
