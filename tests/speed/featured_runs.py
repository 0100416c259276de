"""How long each featured choice trains, relative to the default run: `python tests/speed/featured_runs.py [name ...]`.

Every featured entry of every menu is chosen from the default settings, as in the lab, and trained to its end. A
conflict is resolved by the first fix on offer. Each run is timed beside a default run, and the median ratio is printed.
The exit status is 1 if a choice exceeds the budget by more than the noise of the timing.
"""

import sys
import tempfile
import time
import warnings
from collections.abc import Iterator
from statistics import median

import fedlab_widgets as fl

BUDGET, NOISE, REPEATS = 8, 1.1, 3
MENUS = ("partition", "method", "aggregate", "fairness", "privatise", "attack", "encode")


def choices() -> Iterator[tuple[str, fl.Experiment]]:
    """Each featured choice that runs on the default data, by its menu and value."""
    lab, usual = fl.Lab(), fl.Experiment()
    lab.setup.handle({"op": "load"})
    for key in MENUS:
        for value in filter(None, lab.setup.featured[key]):
            lab.form.settings.load(usual)
            lab.setup.handle({"op": "set", "key": key, "value": value})
            if lab._state.has_conflict:
                lab.setup.handle({"op": "act", "label": lab.setup.state["notice"]["actions"][0]})
            if lab.experiment.task == usual.task and lab.experiment != usual:
                yield f"{key} {value}", lab.experiment


def seconds(experiment: fl.Experiment) -> float:
    with tempfile.TemporaryDirectory() as folder:
        began = time.perf_counter()
        fl.run(experiment, out=f"{folder}/run", progress=False)
        return time.perf_counter() - began


def main(wanted: list[str]) -> int:
    warnings.simplefilter("ignore")
    usual, largest = fl.Experiment(), 0.0
    seconds(usual)
    for name, experiment in [*choices()]:
        if wanted and name.split()[1] not in wanted:
            continue
        ratios = [seconds(experiment) / seconds(usual)]
        if ratios[0] > BUDGET / 2:   # only these can miss the budget
            ratios += [seconds(experiment) / seconds(usual) for _ in range(REPEATS - 1)]
        largest = max(largest, median(ratios))
        print(f"{name:32} {median(ratios):6.1f}", flush=True)
    print(f"The default run takes {seconds(usual):.2f} s, and the slowest choice {largest:.1f} times as long.")
    return int(largest > BUDGET * NOISE)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
