"""One job of an array, with a method and data that no other process has: OUT INDEX COUNT [the write to die at]."""

import os
import sys

import numpy as np
import psutil

import fedlab_widgets as fl

CALLS = 0


class OnlyInTheJob(fl.Method):
    def before(self, server):
        global CALLS   # a counter must not look like an edit to the other shards
        CALLS += 1


def die_at(ending, replace=os.replace):
    def replace_or_die(draft, path):
        if path.match(ending):
            psutil.Process().kill()
        replace(draft, path)

    os.replace = replace_or_die


if __name__ == "__main__":
    out, index, count, *fatal = sys.argv[1:]
    x = np.random.default_rng(0).normal(size=(200, 3)).astype("float32")
    base = fl.Experiment(task=fl.from_arrays(x, (x[:, 0] > 0) * 1, group=(x[:, 1] > 0) * 1), net=fl.Logistic(),
                         partition=fl.IID(clients=2), rounds=2,
                         local=fl.PrivateSGD(noise_multiplier=1.0, secret_noise=False))
    if fatal:
        die_at(*fatal)
    found = fl.sweep(base, {"method": [fl.FedAvg(), OnlyInTheJob()]}, 2, out, tune={"local.lr": [0.01, 1]}, workers=1,
                     tune_seeds=1, read=lambda run: {"own": 7}, shard=(int(index), int(count)) if int(count) else None)
    if not int(count):
        (found.path / "expected.txt").write_text(
            found.data.drop(columns="seconds").to_csv() + found.trials.to_csv() + found.to_latex()
            + found.methods_text().split(" took ")[0] + found.figure("epsilon", kind="curves").data.to_csv(), "utf-8")
