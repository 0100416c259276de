"""Measure the recipes and their baselines, then write the catalogue and its figures.

Stored runs are skipped, so an interrupted command resumes, and only new or changed settings are trained.
Every recipe gets its first seed before the others follow, cheapest first.
"""

from __future__ import annotations

import sys
from argparse import Namespace
from concurrent.futures import ProcessPoolExecutor, as_completed
from multiprocessing import get_context

import fedlab_widgets as fl
from fedlab_widgets.experiments.demonstrations import results
from fedlab_widgets.experiments.demonstrations.record import Demonstration, fingerprint
from fedlab_widgets.experiments.recipes import BOOK
from tests.entries import demonstrations

from ..api.catalogue_figures import write_figures
from ..api.measurements import QUICK_SECONDS, QUICK_SEEDS, SEEDS, Store, load, measure, save
from ..api.verdicts import results_text
from ..api.write_reference import write_pages

NAMES = list(BOOK)


def missing(chosen: list[Demonstration], store: Store, seeds: tuple[int, ...]) -> list[tuple[fl.Experiment, int]]:
    """The experiments and seeds that are not stored, each once."""
    due = {(fingerprint(run), seed): (run, seed) for each in chosen for run in each.runs for seed in seeds
           if str(seed) not in store.get(fingerprint(run), {})}
    return list(due.values())


def cost(demonstration: Demonstration, store: Store) -> float:
    """The CPU seconds of its slowest run with the first seed."""
    return max(store[fingerprint(run)]["1"]["cpu_seconds"] for run in demonstration.runs)


def train(jobs: list[tuple[fl.Experiment, int]], store: Store, processes: int) -> None:
    """Store each run as it ends. A run that fails is reported and stays missing."""
    pool = ProcessPoolExecutor(processes, get_context("spawn"))
    try:
        futures = {pool.submit(measure, *job): job for job in jobs}
        for done, future in enumerate(as_completed(futures), 1):
            run, seed = futures[future]
            print(f"{done}/{len(jobs)} {run.name} {fingerprint(run)}, seed {seed}: {future.exception() or 'done'}",
                  flush=True)
            if not future.exception():
                store.setdefault(fingerprint(run), {})[str(seed)] = future.result()
                save(store)
    finally:
        pool.shutdown(cancel_futures=True)


def write(names: list[str], options: Namespace) -> None:
    chosen = [each for each in demonstrations() if each.name in names]
    kept = {fingerprint(run) for each in demonstrations() for run in each.runs}
    if options.again:
        kept -= {fingerprint(run) for each in chosen for run in each.runs}
    store = {key: seeds for key, seeds in load().items() if key in kept}
    save(store)
    train(missing(chosen, store, SEEDS[:1]), store, options.processes)
    if left := missing(demonstrations(), store, SEEDS[:1]):
        sys.exit(f"The catalogue was not written, because {len(left)} runs are missing.")
    cheap = [each for each in chosen if not each.seeds and cost(each, store) <= options.max_seconds]
    train(missing(sorted(cheap, key=lambda each: cost(each, store)), store, SEEDS), store, options.processes)
    quick = [each for each in cheap if cost(each, store) <= QUICK_SECONDS]
    train(missing(quick, store, QUICK_SEEDS), store, options.processes)
    for count in sorted({each.seeds for each in chosen}):
        asking = [each for each in chosen if each.seeds == count]
        train(missing(asking, store, tuple(range(1, count + 1))), store, options.processes)
    results.FILE.write_text(results_text(), encoding="utf-8")
    write_pages()
    write_figures()
