"""The CPU time of a DP-SGD round on Adult, with seeded and secret noise.

    python tests/speed/private_noise.py [OTHER_CHECKOUT]

With the folder of another version's source, both versions take turns, so that a busy machine slows them alike.
"""

import os
import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path
from statistics import median

REPEATS = 11


def serve():
    """For each line of input, train a round of that setting and print its seconds."""
    import fedlab_widgets as fl
    from fedlab_widgets.core.threads import one_thread
    from fedlab_widgets.engine.plan import begin
    from fedlab_widgets.engine.round import run_round
    from fedlab_widgets.runs.preparation import ready

    runs = {}
    for noise in ("seeded", "secret"):
        local = fl.SGD(lr=0.1, epochs=1).private(secret_noise=noise == "secret")
        runs[noise] = ready(fl.Experiment(local=local), None, "cpu", workers=1)
    for line in sys.stdin:
        plan, executor = runs[line.strip()]
        state = begin(plan)
        with one_thread():
            start = time.process_time()
            run_round(plan, state, executor, lambda: False)
            print(time.process_time() - start, flush=True)


def worker_for(checkout):
    command = [sys.executable, __file__, "--serve"]
    environment = os.environ | {"PYTHONPATH": str(checkout)}
    return subprocess.Popen(command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, encoding="utf-8")


def milliseconds(worker, noise):
    print(noise, file=worker.stdin, flush=True)
    return 1000 * float(worker.stdout.readline())


def compare(checkouts):
    with ExitStack() as stack:
        workers = [stack.enter_context(worker_for(checkout)) for checkout in checkouts]
        for noise in ("seeded", "secret"):
            times = [[milliseconds(worker, noise) for worker in workers] for _ in range(REPEATS)]
            own, *others = map(median, zip(*times, strict=True))
            ratios = "".join(f", {own / other:.2f} of the other's {other:.0f} ms" for other in others)
            print(f"{noise} noise: {own:.0f} ms{ratios}", flush=True)


if __name__ == "__main__":
    if sys.argv[1:] == ["--serve"]:
        serve()
    else:
        compare([Path(__file__).resolve().parents[2], *sys.argv[1:]])
