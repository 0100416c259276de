"""Modules that have moved still import under their earlier paths, as the same objects."""

from importlib import import_module

import pytest

import fedlab_widgets as fl
from fedlab_widgets.compat.old_paths import MOVED
from fedlab_widgets.core.random import seeds
from fedlab_widgets.core.user_code.fingerprint import code_fingerprint, fingerprint

PATHS = MOVED | {"widgets.course": "course", "widgets.course.try_code": "course.try_code",
                 "widgets.course.checks": "course.checks", "cli.slides.deck": "course.slides.deck",
                 "tasks.read_table": "readers.tables.read_table", "seeds": "core.random.seeds",
                 "parts.bandits.noise": "contrib.bandits.noise", "oracle.grr": "contrib.oracle.grr",
                 "aggregate.reputation": "contrib.robustness.reputation",
                 "runs.export.made": "contrib.diffusion.export"}


def test_old_paths_give_todays_modules():
    for old, then in PATHS.items():
        new = PATHS.get(then, then)   # some have moved twice
        module, (package, _, name) = import_module(f"fedlab_widgets.{new}"), f"fedlab_widgets.{old}".rpartition(".")
        assert import_module(f"{package}.{name}") is module and module.__spec__.name == f"fedlab_widgets.{new}"
        assert getattr(__import__(package, fromlist=[name]), name) is module


def test_an_unknown_module_is_still_missing():
    for path in ("core.nothing", "widgets.course.nothing", "readers.seeds"):
        with pytest.raises(ModuleNotFoundError):
            import_module(f"fedlab_widgets.{path}")


def test_code_that_uses_a_moved_module_keeps_its_fingerprint():
    assert fingerprint(seeds) == fingerprint(type(seeds)("fedlab_widgets.core.seeds"))
    for old in ("parts.bandits", "parts.bandits.noise", "parts.aggregate.flag", "runs.submodel"):
        assert fingerprint(import_module(f"fedlab_widgets.{old}")) == fingerprint(type(seeds)(f"fedlab_widgets.{old}"))


def test_folders_and_modules_keep_the_names_that_moved_out_of_them():
    for old, name in (("parts.method", "KMeans"), ("parts.aggregate", "Flag"), ("parts.distillation", "DifferentNets"),
                      ("parts.prompts", "from_texts"), ("parts.prompts.notes", "from_texts"),
                      ("experiments.methods.named", "IFCA")):
        module = import_module(f"fedlab_widgets.{old}")
        assert getattr(module, name) is getattr(fl, name) and name in getattr(module, "__all__", [name])


def test_a_module_that_left_core_is_still_its_attribute():
    assert fl.core.part.Part is fl.core.spec.part.Part and not hasattr(fl.core, "nothing")


@pytest.mark.parametrize(("base", "in_0_5"), [
    ("Aggregate", "7a33acb4f0df"), ("Correct", "50ee7f972756"), ("SGD", "f1010767dc88"), ("TopK", "e6bd94192c5d"),
    ("Network", "ed27b451b732"), ("Personalise", "d9f0e0cb1d53"), ("Poisson", "2874feb4e6f8"), ("Task", "3e71e0a58eb0"),
    ("Distribute", "e4741f79bfe5"), ("Privatise", "58901c52e1c1"), ("Schedule", "eb79dd2ca457"),
    ("Server", "7a62465bd2c0"), ("Attack", "62ee675b28e8"), ("Fairness", "663f68d8b97a"), ("Net", "9a6d583ac2c9"),
    ("Adam", "38be31e8"), ("AdamW", "4ee1650b"), ("PrivateSGD", "f0660a36")])
def test_a_users_subclass_keeps_its_fingerprint(base, in_0_5):
    """Otherwise a stored sweep would take it for edited, and train again."""
    pytest.importorskip("pydantic", minversion="2.14")   # with which these were recorded
    cls = getattr(fl, base)
    assert code_fingerprint(type(cls)("Mine", (cls,), {"__module__": "__main__"})).startswith(in_0_5)
