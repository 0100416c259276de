"""Whatever a spec or a run folder holds, it opens or is refused in a sentence. FUZZ=100000 tries that many damages
(default 15)."""

import json
import os
import shutil
import warnings

import hypothesis.strategies as st
import numpy as np
import pandas as pd
import pytest
from hypothesis import HealthCheck, given, settings

import fedlab_widgets as fl
from fedlab_widgets.runs.run import resume
from fedlab_widgets.runs.store.replay import Mismatch

pytestmark = pytest.mark.slow

MANY = settings(max_examples=int(os.environ.get("FUZZ", "15")), deadline=None, derandomize="FUZZ" not in os.environ,
                database=None, suppress_health_check=list(HealthCheck))
GONE = object()
DEEP = [b"[" * 100_000, b'{"a":' * 100_000, b"[" * 900 + b"]" * 900, b'{"task":' * 900 + b"1" + b"}" * 900]


# --- damages: functions from what a file held to what it holds ------------------------------------------------------

def put(value, steps, odd):
    """A JSON value with something else at one place; each step chooses among what is there."""
    if not steps or not isinstance(value, dict | list) or not value:
        return odd
    keys = list(value) if isinstance(value, dict) else range(len(value))
    key, value = keys[steps[0] % len(keys)], value.copy()
    inner = put(value[key], steps[1:], odd)
    if inner is GONE:
        del value[key]
    else:
        value[key] = inner
    return value


def rewritten(steps, odd):
    """The same of a file: of one of its lines, or of the head of a file of tensors."""
    def damage(raw):
        if raw[:1] not in (b"{", b"["):
            end = 8 + int.from_bytes(raw[:8], "little")
            head = text(put(json.loads(raw[8:end]), steps, odd))
            return len(head).to_bytes(8, "little") + head + raw[end:]
        lines = raw.splitlines() if raw.endswith(b"\n") else [raw]
        at = steps[0] % len(lines)
        lines[at] = text(put(json.loads(lines[at]), steps[1:], odd))
        return b"\n".join(lines) + b"\n" * raw.endswith(b"\n")

    def text(value):
        return json.dumps({} if value is GONE else value).encode()

    return damage


def spliced(at, length, new):
    return lambda raw: raw[:int(at * len(raw))] + new + raw[int(at * len(raw)) + length:]


ODD = st.one_of(
    st.sampled_from([GONE, None, True, -1, 0, 2, 2**63, 10**400, 1e308, float("nan"), float("inf"), "", "x", "\ud800",
                     "median", "\0", [], {}, [[]], [None], {"part": "median"}, {"part": []}, {"part": "reuse"}]),
    st.integers(), st.floats(), st.text(max_size=4), st.lists(st.integers(-2, 99), max_size=4))
DAMAGE = st.one_of(
    st.builds(rewritten, st.lists(st.integers(0, 99), min_size=1, max_size=7), ODD),
    st.builds(spliced, st.floats(0, 1), st.sampled_from([0, 1, 4, 10**9]), st.binary(max_size=4)),
    st.sampled_from([b"", b"\n", b"null", b"[]", b"{}", b'"x"', b"9" * 5000, b"\xff\xfe", *DEEP]).map(
        lambda new: lambda raw: new),
    st.sampled_from(["utf-16", "utf-8-sig", "utf-32"]).map(
        lambda code: lambda raw: raw.decode("latin-1").encode(code)),
    st.just(lambda raw: None))


# --- specs ----------------------------------------------------------------------------------------------------------

SPECS = [fl.recipe(name).to_json().encode() for name in ("fedavg", "scaffold", "dp-fedavg", "fairfed", "gossip")]


@MANY
@given(st.sampled_from(SPECS), DAMAGE)
def test_a_spec_or_a_sentence(raw, damage):
    try:
        e = fl.Experiment.from_json(damage(raw) or b"")
    except fl.BadInput as error:
        assert str(error) and "\n" not in str(error) and len(str(error)) < 3000
    else:
        assert fl.Experiment.from_json(e.to_json().encode()) == e and e.to_python()


# --- run folders ----------------------------------------------------------------------------------------------------

@pytest.fixture(scope="module")
def people():
    draw = np.random.default_rng(0)
    age = draw.integers(18, 80, 120).astype(float)
    age[3] = np.nan
    return pd.DataFrame({"age": age, "city": draw.choice(["Rome", "Oslo", "Bern"], 120),
                         "sex": draw.choice(["f", "m"], 120), "site": draw.choice(["a", "b"], 120),
                         "paid": np.where(age > 40, "yes", "no")})


@pytest.fixture(scope="module")
def begun(people, tmp_path_factory):
    """A run with every kind of file, stopped after a round."""
    task = fl.from_frame(people, "paid", sensitive="sex", client="site", keep_rows=True)
    folder = tmp_path_factory.mktemp("begun") / "run"
    e = fl.Experiment(task=task, net=fl.Logistic(), rounds=3, local=fl.SGD(epochs=1))
    fl.run(e, folder, progress=False, stop=lambda: "RoundEnded" in (folder / "events.jsonl").read_text("utf-8"))
    assert len(list(folder.iterdir())) == 6
    return folder


def test_a_run_or_a_sentence(begun, people, tmp_path):
    files = {path.name: path.read_bytes() for path in begun.glob("[!.]*")}

    @MANY
    @given(st.sampled_from(sorted(files)), DAMAGE)
    def check(name, damage):
        folder = tmp_path / "run"
        shutil.rmtree(folder, ignore_errors=True)
        shutil.copytree(begun, folder)
        held = damage(files[name])
        if held is None:
            (folder / name).unlink()
        else:
            (folder / name).write_bytes(held)
        works = [lambda r: r.experiment, lambda r: r.history, lambda r: r.clients, lambda r: r.views,
                 lambda r: r.counts(), repr]
        if name != "spec.json":   # another one may ask for much work, and rightly
            works += [lambda r: r.predictions(), lambda r: r.methods_text(), lambda r: r.model(),
                      lambda r: r.predict(people), lambda r: resume(r.path, progress=False, stop=lambda: True)]
        for work in works:
            try:
                with warnings.catch_warnings():
                    warnings.simplefilter("ignore")
                    work(fl.open_run(folder))
            except (fl.BadInput, Mismatch) as error:
                assert str(error) and "\n" not in str(error) and len(str(error)) < 3000

    check()
