"""A user's class may have the name of any built-in part, and each spec keeps the part that it was made with."""

import json
import re
from contextlib import contextmanager

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.data.client_data import Data
from fedlab_widgets.core.spec.part import _CATALOGUE, parts_in
from fedlab_widgets.experiments.labels import part_label
from fedlab_widgets.experiments.recipes import BOOK
from fedlab_widgets.widgets.state.settings.menu_entries import choices

pytestmark = pytest.mark.filterwarnings("error::UserWarning")


def namesake(cls, module="__main__"):
    """A user's class with the name and the fields of a built-in part."""
    return fl.part(type(cls.__name__, (cls,), {"__module__": module, "catalogue_name": cls.name, "__doc__": "Mine."}))


@contextmanager
def without_users_classes():
    before = {slot: dict(shelf) for slot, shelf in _CATALOGUE.items()}
    for shelf in _CATALOGUE.values():
        shelf.update({key[3:]: shelf.pop(key) for key in list(shelf) if key.startswith("fl.")})
    yield
    _CATALOGUE.update(before)


def classes(experiment):
    return [type(part) for part in parts_in(experiment)]


def small(**fields):
    return fl.Experiment(**{"task": fl.Digits(), "partition": fl.IID(clients=3), "rounds": 1} | fields)


@pytest.mark.slow
@pytest.mark.filterwarnings("default::UserWarning")
def test_recipes_keep_their_parts_when_every_name_is_taken():
    recipes = [(entry.experiment, classes(entry.experiment)) for entry in BOOK.values()]
    for slot, shelf in fl.catalogue().items():
        for name, cls in shelf.items():
            if not cls.__module__.startswith("fedlab_widgets."):   # other test files register theirs on import
                continue
            assert namesake(cls) is fl.catalogue(slot)[name] and getattr(fl, cls.__name__, cls) is cls
    for e, expected in recipes:
        text, edited = e.to_json(), e.changed(**{"evaluate.every": 1})
        assert classes(edited) == classes(fl.Experiment.from_json(text)) == expected
        with without_users_classes():
            assert classes(fl.Experiment.from_json(text)) == expected


def test_the_name_selects_the_users_class():
    mine = namesake(fl.TrimmedMean)
    assert mine.name == "trimmed_mean"
    for given in ("trimmed_mean", {"part": "Trimmed mean"}, mine, mine()):
        assert type(small(aggregate=given).changed(**{"aggregate.f": 1}).aggregate) is mine
    for given in ("fl.trimmed_mean", fl.TrimmedMean, fl.TrimmedMean()):
        assert type(small(aggregate=given).changed(**{"aggregate.f": 1}).aggregate) is fl.TrimmedMean
        assert type(small().changed(**{"aggregate": given, "aggregate.f": 1}).aggregate) is fl.TrimmedMean
    labels = {key: label for label, key in choices(fl.Aggregate)[0]}
    assert labels["fl.trimmed_mean"] == part_label(fl.TrimmedMean) != labels["trimmed_mean"]
    again = namesake(fl.TrimmedMean)   # the cell runs again
    assert type(small(aggregate="trimmed_mean").aggregate) is again
    assert type(small(aggregate="fl.trimmed_mean").aggregate) is fl.TrimmedMean


def test_one_spec_can_hold_both():
    mine = namesake(fl.Noisy)
    e = small(partition=mine(of=fl.Noisy(of=fl.IID(clients=3))))
    assert classes(fl.Experiment.from_json(e.to_json())) == classes(e)
    scope = {"Noisy": mine}
    exec(e.to_python(), scope)
    assert classes(scope["experiment"]) == classes(e)


def test_a_spec_of_the_users_class_never_falls_back_to_the_built_in_part(refused):
    text = small(aggregate=namesake(fl.Median)()).to_json()
    with without_users_classes():
        refused(lambda: fl.Experiment.from_json(text), "aggregate", "median", "@fl.part")
    refused(lambda: fl.Experiment.from_json('{"custom_parts": 3}'), "custom_parts", "3")


def test_a_run_of_the_built_in_part_keeps_it(tmp_path):
    path = fl.run(small(aggregate=fl.Median()), tmp_path / "run", progress=False).path
    namesake(fl.Median)
    assert type(fl.open_run(path).experiment.aggregate) is fl.Median


@pytest.mark.slow
@pytest.mark.parametrize("module, records_code", [("__main__", False), ("__main__", True), ("my_parts", True)])
def test_an_earlier_run_of_the_users_class_keeps_it(tmp_path, refused, module, records_code):
    mine = namesake(fl.Median, module)
    path = fl.run(small(aggregate=mine()), tmp_path / "run", progress=False).path
    spec, events = path / "spec.json", path / "events.jsonl"
    spec.write_text(json.dumps({k: v for k, v in json.loads(spec.read_text()).items() if k != "custom_parts"}))
    if not records_code:
        events.write_text(re.sub(r',"code":{.*?}|,"crc32":\d+', "", events.read_text("utf-8")), "utf-8")
    assert type(fl.open_run(path).experiment.aggregate) is mine
    with without_users_classes():
        refused(lambda: fl.open_run(path).experiment, "median", "@fl.part")


def test_an_earlier_spec_is_told_apart_by_its_fields():
    @fl.part
    class Krum(fl.Aggregate):
        """Not the built-in part."""

        share: float = 0.5

    def read(**fields):
        return type(fl.Experiment.from_json(json.dumps({"aggregate": {"part": "krum", **fields}})).aggregate)

    assert read(share=0.1) is Krum and read(**dict(fl.Krum())) is fl.Krum
    with pytest.raises(fl.BadInput, match="custom_parts"):
        read()
    assert type(fl.Experiment.from_json('{"aggregate": {"part": "krum"}, "custom_parts": []}').aggregate) is fl.Krum


@pytest.mark.slow
@pytest.mark.parametrize("name", ["Cube", "Texts", "Arrays", "Interactions", "Digits"])
def test_the_users_task_gets_none_of_the_built_in_ones_treatment(tmp_path, name):
    def load(self):
        x = torch.randn(40, 5, generator=torch.Generator().manual_seed(0))
        y = x[:, :3].argmax(1)
        return Data(x, y, y * 0, x, y, y * 0, ("a", "b", "c"), ("all",))

    mine = fl.part(type(name, (fl.Classification,), {"__module__": "__main__", "load": load}))
    run = fl.open_run(fl.run(small(task=mine()), tmp_path / "mine", progress=False).path)
    assert run.model()(torch.zeros(1, 5)).shape == (1, 3) and f"task={name}()" in run.experiment.to_python()
    assert [d.kind for d in run.privacy_report().disclosures if d.section == "preprocessing"] == ["your preprocessing"]
    arrays = small(task=fl.from_arrays(torch.eye(12), torch.arange(12) % 2))
    assert fl.open_run(fl.run(arrays, tmp_path / "arrays", progress=False).path).experiment == arrays
