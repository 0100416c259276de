"""`fedlab` as a user meets it: real processes, their exit status, and every mistake told in one sentence."""

import contextlib
import importlib
import io
import itertools
import json
import os
import re
import shutil
import subprocess
import sys
import warnings
from importlib.metadata import version
from pathlib import Path
from types import SimpleNamespace

import pandas as pd
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets import cli
from fedlab_widgets.cli import tables
from fedlab_widgets.core.errors import BadInput

pytestmark = pytest.mark.slow

SCRIPT = shutil.which("fedlab", path=str(Path(sys.executable).parent))
FEDLAB = [SCRIPT] if SCRIPT else [sys.executable, "-m", "fedlab_widgets"]
DIGITS = ["--set", "task=digits", "--set", "partition=iid", "--set", "net.hidden=[8]"]
TINY = ["--set", "task=digits", "--set", 'partition={"part":"dirichlet","clients":40,"alpha":0.1}']


def fedlab(*words, cwd, text=True, **env):
    """Run the command; stdout and stderr apart, both pipes, as in a script."""
    clean = {k: v for k, v in os.environ.items() if k not in ("COLUMNS", "NO_COLOR", "FORCE_COLOR", "TERM")}
    done = subprocess.run([*FEDLAB, *words], cwd=cwd, capture_output=True, env=clean | env, timeout=600,
                          **({"encoding": "utf-8"} if text else {}))
    assert "Traceback" not in (done.stderr if text else done.stderr.decode("utf-8")), done.stderr
    return done


def inside(*words, cwd, **env):
    """The same through the entry point of this process, which saves an import: status, stdout, stderr."""
    out, err = io.StringIO(), io.StringIO()
    with (pytest.MonkeyPatch.context() as patch, warnings.catch_warnings(), contextlib.redirect_stdout(out),
          contextlib.redirect_stderr(err)):
        warnings.simplefilter("always")
        patch.chdir(cwd)
        patch.setattr(sys, "argv", ["fedlab", *words])
        patch.delenv("COLUMNS", raising=False)
        for name, value in env.items():
            patch.setenv(name, value)
        with pytest.raises(SystemExit) as end:
            cli.main()
    return end.value.code, out.getvalue(), err.getvalue()


@pytest.fixture(scope="module")
def place(tmp_path_factory):
    """A folder in which a few runs lie, made by the command; shared, so tests leave what they find."""
    place = tmp_path_factory.mktemp("place")
    calls = {
        "default": ["run", "--rounds", "1", "--out", "default"],
        "issue": ["run", "--set", "local.lr=0.05", "--set", "aggregate=median", "--set",
                  'aggregate={"part":"mean","weights":"uniform"}', "--rounds", "3", "--out", "issue"],
        "tiny": ["run", *TINY, "--rounds", "2", "--out", "tiny"],
        "dp": ["run", "dp-fedavg", "--rounds", "2", "--set", "privatise.noise_multiplier=1", "--out", "dp"],
        "seeds": ["run", *DIGITS, "--rounds", "2", "--seeds", "2", "--set", "schedule.sampler=poisson_sampler",
                  "--out", "seeds"],
        "exploded": ["run", *DIGITS, "--set", "net.hidden=[64,64,64]", "--set", "local.lr=100", "--set",
                     "local.momentum=0.9", "--set", "local.epochs=3", "--out", "exploded"],
    }
    said = {name: inside(*words, cwd=place) for name, words in calls.items()}
    (place / "said.json").write_text(json.dumps(said), "utf-8")
    return place


def said(place, name):
    return json.loads((place / "said.json").read_text("utf-8"))[name]


# --- what works -----------------------------------------------------------------------------------------------------

def test_the_default_run(place):
    status, out, err = said(place, "default")
    assert status == 0, err
    assert re.match(r"fedavg: 1 round, ≈ \S+ (s|min|h), 236 kB upload, 236 kB download, ≈ .* of memory, "
                    r"no privacy mechanism\n",
                    out)
    assert "fedavg in default finished: 1 of 1 rounds" in out
    assert "(majority class 76.4%)" in out
    assert "10 client updates" in out and "validation samples of 10 clients" in out
    assert sorted(p.name for p in (place / "default").iterdir()) == [
        "events.jsonl", "snapshot.safetensors", "spec.json"]


def test_every_form_of_set(place):
    status, out, err = said(place, "issue")
    assert status == 0, err
    experiment = fl.open_run(place / "issue").experiment
    assert experiment == fl.Experiment().changed(
        **{"local.lr": 0.05, "aggregate": fl.Mean(weights="uniform"), "rounds": 3})
    assert "3 of 3 rounds" in out


@pytest.mark.parametrize(("words", "changes"), [
    ("aggregate=median", {"aggregate": fl.Median()}), ('name="a b"', {"name": "a b"}), ("name=me", {"name": "me"}),
    ("net.hidden=[32,16]", {"net.hidden": (32, 16)}), ("local.epochs=null local.steps=5", {"local.steps": 5}),
    ("seed=7", {"seed": 7}), ("privatise=null", {}), ("attack=none", {}),
    ("task.withhold=false", {"task.withhold": False}),
    ("attack=sign_flip attack.malicious=[1,2]", {"attack": fl.SignFlip(malicious=(1, 2))}),
    ('local.correct=["proximal"] local.correct.0.mu=0.5', {"local.correct": (fl.Proximal(mu=0.5),)}),
    ("precision=float64", {"precision": "float64"})])
def test_values_are_json_or_plain_words(words, changes):
    sets = ['name="a b"'] if " b" in words else words.split()
    assert cli.read("fedavg", sets, None) == fl.Experiment().changed(**changes)


def test_recipes_and_spec_files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("mine.json").write_text(fl.recipe("scaffold").to_json(), "utf-8")
    assert cli.read("mine.json", [], "5") == fl.recipe("scaffold").changed(rounds=5)
    Path("fedavg").mkdir()   # a folder called like a recipe does not hide it
    assert cli.read("fedavg", [], None) == fl.recipe("fedavg")


def test_show_and_resume_print_what_run_printed(place):
    for word in ("show", "resume"):
        status, out, err = inside(word, "issue", cwd=place)
        assert (status, err) == (0, "")
        assert out.startswith("\nfedavg in issue finished: 3 of 3 rounds\n") and out in said(place, "issue")[1]


def test_a_folder_of_runs_is_a_table(place):
    status, out, err = inside("show", ".", cwd=place)
    assert status == 0 and not err, err
    lines = out.splitlines()
    assert lines[0].split()[:3] == ["run", "data", "accuracy"] or "accuracy" in lines[1]
    assert any("exploded" in line and "failed" in line for line in lines)
    assert any("seeds/seed-1" in line and "done" in line for line in lines)
    assert re.search(r"^7 runs in \.", out, re.M) and max(map(len, lines[:-1])) <= 80


def test_resume_goes_on_with_every_seed(place, tmp_path):
    shutil.copytree(place / "seeds", tmp_path / "seeds")
    path = tmp_path / "seeds" / "seed-1" / "events.jsonl"
    path.write_text("".join(path.read_text("utf-8").splitlines(True)[:2]), "utf-8")
    (path.parent / "snapshot.safetensors").unlink()
    assert f"{Path('seeds', 'seed-1')} is incomplete" in inside("show", "seeds", cwd=tmp_path)[1]
    status, out, err = inside("resume", "seeds", cwd=tmp_path)
    assert status == 0, err
    assert "Over 2 seeds the last test accuracy is" in out and "incomplete" not in out
    assert fl.open_run(tmp_path / "seeds" / "seed-1").status == "finished"


def test_list(tmp_path):
    status, out, err = inside("list", cwd=tmp_path)
    assert (status, err) == (0, "")
    for slot, shelf in fl.catalogue().items():
        for name in shelf:
            assert re.search(rf"^  {name}\b", out, re.M), f"{slot} = {name}"
    for name in "fedavg fedprox scaffold fedadam dp-fedavg local-only centralised".split():
        assert re.search(rf"^  {name}\b", out, re.M)
    assert "schedule.sampler" in out and "q=0.1" in out
    example = re.search(r"as in: (fedlab run .*)", out)[1].split()   # the example that is printed works
    sets = [word for flag, word in zip(example, example[1:], strict=False) if flag == "--set"]
    assert cli.read(example[2], sets, None).encode == fl.TopK(fraction=0.05)


def test_doctor(tmp_path):
    status, out, _ = inside("doctor", cwd=tmp_path)
    assert status == 0, out
    for what in (f"Python {sys.version.split()[0]}", f"torch {version('torch')}", "of memory free", "of disk free",
                 "dataset adult: 48,842 samples", "dataset mnist: 70,000 samples", "dataset digits: 1,797 samples",
                 "fedlab-widgets"):
        assert re.search(rf"^ok +{re.escape(what)}|^ok .*{re.escape(what)}", out, re.M), what
    assert "CPU" in out or "cuda:0" in out
    assert "WRONG" not in out


def test_the_doctor_asks_for_no_jupyterlab_in_colab(monkeypatch):
    doctor = importlib.import_module("fedlab_widgets.cli.doctor")

    def mentions():
        before_the_machine = itertools.takewhile(lambda found: "memory free" not in found[1], doctor.checks())
        return sum("jupyterlab" in what.lower() for _, what, _ in before_the_machine)

    assert mentions() >= 3
    monkeypatch.setenv("COLAB_RELEASE_TAG", "release")
    assert mentions() == 0


def test_the_doctor_names_the_remedy(monkeypatch, capsys, tmp_path):
    from fedlab_widgets.engine.execution import hardware
    from fedlab_widgets.readers import shipped as readers

    doctor = importlib.import_module("fedlab_widgets.cli.doctor")   # the package has a command of this name

    def damaged():
        raise BadInput("adult.data.gz is damaged")

    monkeypatch.setattr(readers, "read_adult", damaged)
    monkeypatch.setattr(readers, "read_mnist", readers.read_digits)
    monkeypatch.setattr(doctor, "NEEDED_DISK", 10**18)
    monkeypatch.setattr(hardware, "cpu", lambda: hardware.Device("cpu", "CPU", 5 * 10**8, 10**9))
    monkeypatch.setattr(doctor.shutil, "which", lambda name: "/usr/bin/nvidia-smi")
    monkeypatch.setattr(torch.cuda, "is_available", lambda: False)
    assert not doctor.report(cli.console())
    out = " ".join(capsys.readouterr().out.split())
    for wrong in ("dataset adult: adult.data.gz is damaged: reinstall fedlab-widgets", "free up space",
                  "500 MB of memory free: close other programs", "install a CUDA build of torch"):
        assert wrong in out
    assert out.count("WRONG") == 4


# --- what is refused ------------------------------------------------------------------------------------------------

MISTAKES = {   # words of the command line: what the one sentence holds
    "run nosuch": "recipe = 'nosuch' is not one of the",
    "run fedavgg": "did you mean 'fedavg' or",
    "run missing.json": "missing.json cannot be read (No such file or directory); pass a recipe",
    "run broken.json": "broken.json: the experiment is not valid JSON",
    "run list.json": "list.json: the experiment is a JSON list, not an object",
    "run newer.json": "newer.json: schema = 99, but this version of FedLab Widgets reads schemas 1 to",
    "run unknown.json": "unknown.json: bogus = 1 is not a field of Experiment",
    "run binary.json": "binary.json: the experiment is not valid JSON",
    "run folder": "'folder' is a folder; continue the run in it with fedlab resume",
    "run --out folder": "out = 'folder' already exists, and runs are never overwritten; choose another folder",
    "run --set local.lr=-1": "local.lr = -1 is not allowed: expected a number above 0 and at most 100; the default",
    "run --set local.lr=NaN": "local.lr = nan is not allowed: expected a number above 0",
    "run --set local.lrr=1": "local.lrr = 1 is not a field of SGD; did you mean 'lr'?",
    "run --set rounds=0": "rounds = 0 is not allowed: expected an integer from 1 to 100,000",
    "run --rounds 0": "rounds = 0 is not allowed: expected an integer from 1 to 100,000",
    "run --rounds abc": "rounds = 'abc' is not allowed: expected an integer from 1 to 100,000",
    "run --rounds 2.5": "rounds = 2.5 is not allowed: expected an integer",
    "run --seeds 0": "seeds = 0 is not allowed: expected an integer from 1 to 1000",
    "run --seeds abc": "seeds = 'abc' is not allowed: expected an integer from 1 to 1000",
    "run --set evaluate.every=0": "evaluate.every = 0 is not allowed: expected an integer",
    "run --set task.sensitive=shoe": "task.sensitive = 'shoe' is not allowed: expected one of sex, race",
    "run --set aggregate=krumm": "aggregate = 'krumm' must be one of",
    "run --set aggregate={\"part\":\"mean\"": "{\"part\":\"mean\" is not valid JSON",
    "run --set foo": "--set 'foo' must have the form FIELD=VALUE, as in --set local.lr=0.05",
    "run --set =3": "--set '=3' must have the form FIELD=VALUE",
    "run --set attack.malicious=3": "attack.malicious cannot be set: attack is None",
    "run --set privatise=central_dp --set aggregate.weights=uniform": "cannot calibrate its noise",
    "run --device tpu": "device = 'tpu' is not a valid device; use auto, cpu or cuda:0",
    "run --device meta": "device = 'meta' is not supported; use auto, cpu, cuda:0 or mps",
    "resume missing": "'missing' contains no run: it has no spec.json",
    "show missing": "'missing' contains no run: it has no spec.json",
    "show": "Missing argument 'FOLDER'; see fedlab show --help",
    "resume folder": "'folder' contains no run",
    "frobnicate": "No such command 'frobnicate'; see fedlab --help",
    "run --nope": "--nope",
    "run fedavg fedprox": "unexpected extra argument",
    "run --out": "--out",
}
if not torch.cuda.is_available():
    MISTAKES["run --device cuda:0"] = "device = 'cuda:0' is not available: torch"


@pytest.fixture(scope="module")
def mistakes(tmp_path_factory):
    """A folder with files that are no experiments."""
    place = tmp_path_factory.mktemp("mistakes")
    (place / "folder").mkdir()
    files = {"broken.json": "{", "list.json": "[]", "newer.json": '{"schema": 99}', "unknown.json": '{"bogus": 1}'}
    for name, text in files.items():
        (place / name).write_text(text)
    (place / "binary.json").write_bytes(b"\xff\xfe\x00{")
    return place


@pytest.mark.parametrize("line", MISTAKES)
def test_a_mistake_is_one_sentence_and_status_2(mistakes, line):
    before = sorted(mistakes.rglob("*"))
    status, _, err = inside(*line.split(" "), cwd=mistakes)
    assert status == 2, err
    assert err.startswith("fedlab: ") and err.count("\n") == 1 and MISTAKES[line] in err
    assert len(err) < 400 and ".." not in err.replace("...", "") and not err.endswith("?.\n")
    assert sorted(mistakes.rglob("*")) == before, "nothing is written"


def test_a_mistake_of_a_real_process(mistakes):
    """Through `python -m`: tests/test_wheel.py runs the script."""
    done = subprocess.run([sys.executable, "-m", "fedlab_widgets", "frobnicate"], cwd=mistakes, capture_output=True,
                          encoding="utf-8", timeout=600)
    assert done.returncode == 2 and done.stderr.startswith("fedlab: ") and done.stderr.count("\n") == 1


def test_no_command_prints_the_help(mistakes):
    status, out, err = inside(cwd=mistakes)
    assert (status, err) == (2, "")
    assert all(word in out for word in ("run", "resume", "show", "list", "doctor"))


def test_an_exploding_run_has_status_1_and_keeps_its_rounds(place):
    status, out, err = said(place, "exploded")
    assert status == 1
    assert "fedavg in exploded FAILED" in out and "Reduce local.lr (currently 100.0)" in out
    run = fl.open_run(place / "exploded")
    assert run.status == "failed" and len(run.history) < 30 and (place / "exploded" / "spec.json").is_file()
    assert inside("show", "exploded", cwd=place)[0] == 0


@pytest.mark.parametrize(("error", "status"), [
    (BadInput("a field is wrong."), 2), (OSError("the disk is full"), 1), (KeyboardInterrupt(), 130),
    (RuntimeError("round 3 came out differently"), 1)], ids=str)
def test_status_of_whatever_may_come(monkeypatch, tmp_path, error, status):
    def fail():
        raise error

    monkeypatch.setattr(cli, "console", fail)
    found, _, err = inside("list", cwd=tmp_path)
    assert found == status and "Traceback" not in err


# --- how it looks ---------------------------------------------------------------------------------------------------

@pytest.mark.parametrize("columns", [40, 200])
@pytest.mark.parametrize("name", ["issue", "dp", "tiny"])
def test_no_figure_is_cut_off(place, columns, name):
    out = inside("show", name, cwd=place, COLUMNS=str(columns))[1]
    assert "…" not in out and "nan" not in out.lower() and "None" not in out
    rows = [line for line in out.splitlines() if re.match(r" +\d+ ", line)]
    assert rows and all(len(line) <= 80 for line in rows)
    assert ("epsilon" in out) == (name == "dp") and ("bits" in out) == (name not in ("tiny", "dp"))


def test_figures_stand_beside_the_rows_they_rest_on(place):
    out = said(place, "tiny")[1]
    worst = fl.open_run(place / "tiny").clients.dropna(subset="accuracy")
    found = worst[worst.accuracy == worst.accuracy.min()]
    assert f"range from {100 * worst.accuracy.min():.1f}% (client {found.index[0]}" in out
    assert re.search(r"range from [\d.]+% \(client \d+( and \d+ more)?, \d+( to \d+)? samples?( each)?\) to", out)
    assert re.search(r"\(2,\d{3} Female, 4,\d{3} Male\)", said(place, "issue")[1])


def test_privacy_is_said_with_its_delta(place):
    out = said(place, "dp")[1]
    assert fl.privacy_guarantees(fl.open_run(place / "dp"))[0].terms in " ".join(out.split())


def test_repeated_notes_are_said_once_and_counted(place):
    _, out, err = said(place, "seeds")
    empty = [e for e in fl.open_run(place / "seeds" / "seed-0").events if type(e).__name__ == "Warned"]
    assert err.count("no client participated") <= 1
    if len(empty) > 1:
        assert f"Note, in {len(empty)} rounds: no client participated" in out


@pytest.mark.release
def test_a_pipe_in_a_plain_place(place):
    done = fedlab("show", "tiny", cwd=place, text=False, LC_ALL="C", PYTHONIOENCODING="ascii", PYTHONUTF8="0",
                  NO_COLOR="1", TERM="dumb")
    assert done.returncode == 0 and not done.stderr
    assert b"\x1b" not in done.stdout
    assert done.stdout.decode("utf-8").strip() in said(place, "tiny")[1]


@pytest.mark.release
def test_a_reader_that_has_seen_enough():
    listing = subprocess.Popen([*FEDLAB, "list"], stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    listing.stdout.readline()
    listing.stdout.close()
    err = listing.stderr.read()
    assert listing.wait(60) in (0, 1) and not err


@pytest.mark.release
def test_the_bar_shows_the_time_left(tmp_path):
    """Under a real terminal, made with a pty."""
    pty = pytest.importorskip("pty", reason="Windows has no pty")
    main, terminal = pty.openpty()
    process = subprocess.Popen([*FEDLAB, "run", *DIGITS, "--rounds", "60", "--out", "run"], cwd=tmp_path,
                               stdin=terminal, stdout=terminal, stderr=terminal,
                               env=os.environ | {"TERM": "xterm", "COLUMNS": "80"})
    os.close(terminal)
    shown = b""
    try:
        while piece := os.read(main, 65536):
            shown += piece
    except OSError:   # Linux: the other end is closed
        pass
    finally:
        os.close(main)
    assert process.wait(60) == 0
    plain = re.sub(r"\x1b\[[0-9;?]*[a-zA-Z]", "", shown.decode("utf-8"))
    assert re.search(r"fedavg ━+ 60/60 rounds, ETA 0:00:00 accuracy 0\.\d{3}, baseline 0\.103", plain)
    assert re.search(r"[1-5]\d/60 rounds, ETA 0:00:\d\d accuracy 0\.\d{3}, baseline 0\.103", plain), "only at the end"
    assert "…" not in plain


# Two branches of 40: 10 and 5 of 20 women are granted a loan there, 15 of 20 men at both.
LOANS = "customer;branch;sex;granted;repaid\n" + "\n".join(
    f"{100 * b + 20 * s + i};{branch};{sex};{'yes' if i < good else 'no'};{i % 2}"
    for b, (branch, goods) in enumerate({"Köln": (10, 15), "Olten": (5, 15)}.items())
    for s, (sex, good) in enumerate(zip(("woman", "man"), goods, strict=True)) for i in range(20))


def test_audit_of_a_file(tmp_path):
    (tmp_path / "loans.csv").write_text(LOANS, encoding="utf-8")
    status, out, err = inside("audit", "loans.csv", "--prediction", "granted", cwd=tmp_path)
    assert status == 2 and "missing: --outcome, --group; the columns are customer, branch, sex, granted, rep" in err
    words = ["audit", "loans.csv", "--prediction", "granted", "--outcome", "repaid", "--group", "sex"]
    status, out, err = inside(*words, "--client", "branch", "--favourable", "1", "--out", "loans.html", cwd=tmp_path)
    # 15 of 40 women are granted a loan and 30 of 40 men: 37.5 points less.
    assert status == 0 and "men 15 of 20 (75.0%), women 10 of 20 (50.0%)" in out
    assert "Women get “granted: 1” 37.5 points less often than men (95% CI 15.8 to 54.6)" in out
    assert "Köln" in (tmp_path / "loans.html").read_text("utf-8")
    status, out, err = inside(*words, cwd=tmp_path)
    assert status == 0 and "assigned at random to 5 simulated clients" in err
    status, out, err = inside(*words, "--client", "bank", cwd=tmp_path)
    assert status == 2 and "'bank' is not a column of loans.csv" in err


@pytest.mark.parametrize(("sign", "worst", "best"), [(1, 0, 2), (-1, 2, 0)])
def test_the_worst_and_the_best_client_follow_the_direction_of_the_metric(sign, worst, best):
    clients = pd.DataFrame({"score": [0.1, 0.2, 0.3], "liar": False, "held_out": [5, 5, 5]})
    metric = SimpleNamespace(name="score", sign=sign)
    assert f"client {worst}," in tables._who(clients, metric, min)
    assert f"client {best}," in tables._who(clients, metric, max)
