"""What has gone wrong on Windows before. `.ci/wine` runs it in an empty folder, with its output redirected."""

import io
import math
import os
import subprocess
import sys
from pathlib import Path
from unittest.mock import patch

import numpy as np
import pandas as pd
import torch
from smoke_check import passes

import fedlab_widgets as fl
from fedlab_widgets.core.events import Checkpointed
from fedlab_widgets.runs.store import run_writer

FOLDER = Path("Übung 数据").absolute()   # partly outside Windows-1252
SMALL = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=4), rounds=4)
UNTIL_KILLED = """
import sys, fedlab_widgets as fl
from fedlab_widgets.runs.store import run_writer
run_writer.CHECKPOINT_SECONDS, run_writer.CHECKPOINT_SHARE = 0, float("inf")
for result in fl.steps(fl.Experiment.from_json(sys.argv[1]), out=sys.argv[2]):
    if result.round == 2:
        print("kill me", flush=True)
        sys.stdin.read()
"""


def same_model(one: fl.Run, other: fl.Run) -> bool:
    return torch.equal(one.tensor("model"), other.tensor("model"))


def default_run() -> None:
    run = fl.run(fl.Experiment(), FOLDER / "default", progress=False)
    assert run.status == "finished" and abs(run.history.accuracy.iloc[-1] - 0.857) < 0.003, run.history


def redirected_output() -> None:
    assert sys.stdout.encoding == "cp1252", sys.stdout.encoding
    private = SMALL.changed(privatise=fl.CentralDP(epsilon=3), rounds=1,
                            aggregate=fl.Mean(weights="uniform", denominator="expected"))
    run = fl.run(private, FOLDER / "private")
    reports = [str(report) for report in (private.forecast(), run.privacy_report(), run.methods_text(), run.path)]
    assert "ε" in reports[1]
    print(*(line for report in reports for line in report.splitlines() if not line.isascii()), sep="\n")


def resume_after_a_kill() -> None:
    out = FOLDER / "killed"
    with subprocess.Popen([sys.executable, "-c", UNTIL_KILLED, SMALL.to_json(), out], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE) as child:
        assert child.stdout.readline().strip() == b"kill me"
        assert fl.list_runs(out).state[0] == "going on"
        child.kill()
    assert [fl.list_runs(out).state[0] for _ in range(2)] == ["cut off", "cut off"]
    assert same_model(fl.open_run(out).resume(progress=False), fl.run(SMALL, FOLDER / "whole", progress=False))


def export() -> None:
    x, table = np.linspace(-1, 1, 200), FOLDER / "größe.csv"
    pd.DataFrame({"x": x, "site": ["a", "b"] * 100, "y": np.where(x > 0, "ja", "nö")}).to_csv(table, index=False)
    run = fl.run(fl.Experiment(task=fl.from_file(table, outcome="y", client="site"), rounds=5), FOLDER / "table",
                 progress=False)
    script = run.save_model(FOLDER / "model") / "new_rows.py"
    printed = subprocess.run([sys.executable, script, table], stdout=subprocess.PIPE, check=True).stdout
    assert pd.read_csv(io.BytesIO(printed)).prediction.tolist() == run.predict(table).tolist()


def held_checkpoint() -> None:
    """Another program has the checkpoint open during round 2, after which one is due."""
    out, held = FOLDER / "held", []

    def other_program(result: fl.RoundResult) -> None:
        if result.round == 2:
            held.append((out / "snapshot.safetensors").open("rb"))
        elif held:
            held.pop().close()

    with patch.multiple(run_writer, CHECKPOINT_SECONDS=0, CHECKPOINT_SHARE=math.inf):
        run = fl.run(SMALL, out, progress=False, on_round=other_program)
    saved = {event.round for event in run.events if isinstance(event, Checkpointed)}
    assert run.status == "finished" and 1 in saved and 2 not in saved, saved


def worker_processes() -> None:
    parent = os.getpid()

    def train(model, loader, client):
        for x, y in loader:
            gradients = torch.autograd.grad(torch.nn.functional.cross_entropy(model(x), y), [*model.parameters()])
            for weight, gradient in zip(model.parameters(), gradients, strict=True):
                weight.data -= 0.1 * gradient
        return {"in_worker": os.getpid() != parent}

    one, two = (fl.run(SMALL.changed(local=train), FOLDER / f"workers-{count}", progress=False, workers=count)
                for count in (1, 2))
    shares = [run.history.train_in_worker.iloc[-1] for run in (one, two)]
    assert shares == [0, 3 / 4], shares   # this process trains the first of the four clients, to compare
    assert same_model(one, two) and one.history.loss.equals(two.history.loss)


if __name__ == "__main__":
    assert sys.platform == "win32"
    checks = (default_run, redirected_output, resume_after_a_kill, export, held_checkpoint, worker_processes)
    results = [passes(check) for check in checks]
    print(f"wine: {results.count(True)} passed, {results.count(False)} failed")
    sys.exit(not all(results))
