"""How soon the first screen answers: `python tests/speed/lab_choices.py`.

Every entry of every menu is chosen from the default settings, twice. Printed are the processor milliseconds of the
second time, when modules are imported. Methods that bring another dataset are left out.
"""

import time
import warnings
from statistics import median

import fedlab_widgets as fl


def answer(lab: fl.Lab, **message: object) -> float:
    began = time.thread_time()
    lab.setup._handle_custom_msg(message, [])
    return 1000 * (time.thread_time() - began)


def main() -> None:
    warnings.simplefilter("ignore")
    lab, usual = fl.Lab(), fl.Experiment()
    answer(lab, op="load")
    print(f"{'':12} entries  median ms  largest ms")
    for key in ("method", "partition", "aggregate", "fairness", "privatise", "attack", "encode"):
        took = {}
        for value, *_ in lab.setup.menus[key]:
            if key == "method" and fl.recipe(value).task.name != usual.task.name:
                continue
            for _ in range(2):
                lab.form.settings.load(usual)
                took[value] = answer(lab, op="set", key=key, value=value)
        slowest = max(took, key=took.get)
        print(f"{key:12} {len(took):7} {median(took.values()):10.0f} {took[slowest]:11.0f}  {slowest}", flush=True)


if __name__ == "__main__":
    main()
