"""The speed-up of W3 over a plain loop, with and without recording the clients' updates. The rounds take turns."""

import statistics
import time
from copy import deepcopy
from dataclasses import replace

from compare import ratios

from fedlab_widgets.cli.bench.raw import RawLoop
from fedlab_widgets.cli.bench.works import work
from fedlab_widgets.core.threads import one_thread
from fedlab_widgets.engine.plan import begin
from fedlab_widgets.engine.round import run_round
from fedlab_widgets.runs.preparation import ready

REPEATS, ROUNDS = 3, 11


def rounds(e):
    plan, executor = ready(e, None, "cpu")
    state = begin(plan)
    while True:
        start = time.perf_counter()
        state, _ = run_round(plan, state, executor, lambda: False)
        yield time.perf_counter() - start


def medians(e):
    """Seconds per round of the loop, with recording, and without."""
    plan, _ = ready(e, None, "cpu")
    loop = RawLoop(replace(plan.world, net=deepcopy(plan.world.net)), e.local)
    cohort = e.schedule.next(plan.world, begin(plan))[0]
    on = rounds(e)
    off = rounds(e.model_copy(update={"evaluate": e.evaluate.model_copy(update={"record_updates": False})}))
    # Both follow the loop, which displaces them from the cache.
    times = [(loop.round(cohort), next(on), loop.round(cohort), next(off)) for _ in range(ROUNDS)]
    return [statistics.median(each[i] for each in times) for i in (0, 1, 3)]


if __name__ == "__main__":
    with one_thread():
        plain, recorded, unrecorded = zip(*(medians(work("W3", ROUNDS)) for _ in range(REPEATS)), strict=True)
    print(f"W3 over a plain loop: {ratios(plain, recorded)} with recording, {ratios(plain, unrecorded)} without")
