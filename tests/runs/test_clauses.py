"""A clause of the methods text is there only if its setting matters: whatever is turned and named changes the run."""

import difflib
import re
import types
import typing
import warnings

import annotated_types as at
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import plan_of, run
from fedlab_widgets.core.spec.part import Part, Spec
from fedlab_widgets.experiments.recipes import BOOK

PARTS = ("partition", "net", "schedule", "distribute", "fairness", "local", "personalise", "encode", "attack",
         "privatise", "aggregate", "server")

RECIPES = [name for name in BOOK if name not in ("offsite", "crash")]   # these take minutes a setting
NOT_HERE = {("pid-steered", "fairness.0.unique"),   # steered against, and in this split there is none
            ("fedpem", "local.tau"),   # no value that is tried changes which prefixes are kept
            ("fair-thresholds", "fairness.0.strength"),   # it moves thresholds, which are not weights
            ("equitable-sampling", "aggregate.weights"),   # its clients are of one size
            ("private-gsd", "aggregate.weights"), ("private-gsd-adaptive", "aggregate.weights"),   # likewise
            ("k-means", "aggregate.weights"), ("boosted-trees", "aggregate.weights"),   # sums are never weighted
            ("vertical", "aggregate.weights"),   # no update is sent, and the methods text names no aggregator
            ("fedd2s", "aggregate.weights"), ("centralised", "aggregate.weights"),   # likewise
            ("one-byte", "schedule.sampler.period"), ("one-byte", "schedule.sampler.early"),   # of 300 rounds
            ("signsgd-majority", "attack.scale"),   # the server reads only the signs
            ("modest", "schedule.there.early")}   # they leave after more rounds than are run here


def clauses(e):
    """What the methods text says of the parts; where everything stays at home, nothing of what is sent."""
    e, silent = e.as_it_works(), ("encode", "aggregate", "server") if e.distribute == fl.LocalLayers() else ()
    found = [getattr(e, name) for name in PARTS if name not in silent]
    return [p.phrase() for part in found if part is not None for p in (part if isinstance(part, tuple) else (part,))]


def settings(spec: Spec, path=""):
    """Every field of every part below, with its path, its value and its field."""
    for name, field in type(spec).model_fields.items():
        value = getattr(spec, name)
        if not path and name not in PARTS:
            continue
        for i, inner in enumerate(value) if isinstance(value, tuple) else [(None, value)]:
            if isinstance(inner, Spec):
                yield from settings(inner, f"{path}{name}." + ("" if i is None else f"{i}."))
        if path and not isinstance(value, Part):
            yield path + name, value, field


def others(value, field):
    """Other values of a field, the likeliest to matter first."""
    kinds = [field.annotation, *typing.get_args(field.annotation)]
    if typing.get_origin(field.annotation) is typing.Literal:
        return [v for v in typing.get_args(field.annotation) if v != value]
    if isinstance(value, bool):
        return [not value]
    low = next((m.ge if isinstance(m, at.Ge) else m.gt for m in field.metadata if isinstance(m, (at.Ge, at.Gt))), 0)
    high = next((m.le if isinstance(m, at.Le) else m.lt for m in field.metadata if isinstance(m, (at.Le, at.Lt))), 1)
    if isinstance(value, int):
        return [v for v in (value + 1, value // 2, value * 3, low, 1) if v != value]
    if isinstance(value, float):
        return [value / 2, value * 2, value / 100, value * 100, low, 0.5, 0.99 * high]
    return [None] if type(None) in kinds and isinstance(field.annotation, types.UnionType) and value is not None else []


def says(text, turned):
    """Whether the text says something that the turned one does not: more than what that adds."""
    words = [re.findall(r"[\w.]*\w", " ".join(phrases)) for phrases in (text, turned)]
    return any(kind in ("delete", "replace")
               for kind, *_ in difflib.SequenceMatcher(None, *words, autojunk=False).get_opcodes())


def bits(e):
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        plan = plan_of(e)
        state, said = run(plan, e.rounds)
        used = plan.models(state, torch.arange(min(plan.world.clients, 20)))
    rounds = [[s["bytes_up"], s["bytes_down"], s["time"]] for s in said if "bytes_up" in s]
    return [state.model, used, torch.tensor(rounds)]


def untrue(name, shortened):
    """The settings of a recipe that its text names although no value of them that was tried changes the run."""
    e = fl.recipe(name)
    short = e if name == "fedpem" else shortened(name, rounds=min(4, e.rounds))   # its rounds are its tree's levels
    found = [path for path in _untrue(short) if (name, path) not in NOT_HERE]
    return found and _untrue(e.changed(rounds=min(20, e.rounds)), found)   # some matter seldom


def _untrue(e, only=()):
    found = []
    if hasattr(e.aggregate, "patience"):
        e = e.changed(**{"aggregate.patience": 0})   # or few rounds would be too few
    text, here = clauses(e), bits(e)
    for path, value, field in settings(e):
        tried = 0
        for other in others(value, field) if path in only or not only else ():
            try:
                turned = e.changed(**{path: other})
                if not says(text, clauses(turned)):
                    continue
                there = bits(turned)
            except fl.BadInput:
                continue
            tried += 1
            if len(there) != len(here) or not all(map(torch.equal, here, there)):
                break
        else:
            if tried:
                found.append(path)
    return found


@pytest.mark.slow
def test_clauses_of_one_recipe(shortened):
    assert not untrue("fedbuff-trimmed-mean", shortened)


@pytest.mark.release
@pytest.mark.parametrize("name", RECIPES)
def test_clauses_of_every_recipe(name, shortened):
    assert not untrue(name, shortened)
