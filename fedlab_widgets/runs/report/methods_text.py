"""A run in the words of a paper's methods section, from its spec and its record alone.

A number that was not computed is not mentioned.
"""

from __future__ import annotations

import math
from collections.abc import Iterable
from dataclasses import replace
from itertools import pairwise
from statistics import mean, stdev

from ...core.data.metrics import NOISE_MARGIN
from ...core.events import Started
from ...core.imports import is_parts_module
from ...core.language import speaking
from ...core.spec.bibliography import cited
from ...core.spec.part import Spec, parts_in
from ...core.text import listed
from ...disparity.group_gaps import Rate, criterion_gaps, group_rates, wilson
from ...disparity.predictions import ATOMS
from ...disparity.reading import other_pairs, signed
from ...engine.forecast import size
from ..store.lineage import changes_between
from ..store.placement import moved
from .headline import by_group
from .methods_setup import attacks_and_privacy, has_sent, setup
from .predictions import (
    favourable_of,
    gap_population,
    group_counts,
    last_of_groups,
    null_ranges_hold,
    persons_of,
    private_of,
)
from .primary_metric import PrimaryMetric
from .shortfalls import absences, departures, partial_mitigations
from .wider_intervals import counts_persons, widened


def methods_text(run) -> str:
    """What was done, what guarded or attacked it, what was read, and with which software: a paragraph each."""
    start = next((e for e in run.events if isinstance(e, Started)), None)
    if start is None:
        return f"The run in {run.path} has not started, so there is nothing to report."
    runs = [run, *run.replicates]
    start = replace(start, clients=next(e.clients for e in reversed(run.events) if isinstance(e, Started)))
    paragraphs = (_earlier(run), [*setup(run, start), *partial_mitigations(run), *departures(run)],
                  attacks_and_privacy(run, start), _sites(run), _results(runs, start), _software(runs, start))
    return with_references("\n\n".join(filter(None, (" ".join(lines) for lines in paragraphs))), [run.experiment])


def with_references(text: str, experiments: Iterable[Spec]) -> str:
    """Append the works that built-in parts cite in a text. A user's citation may mean another work."""
    own = cited(" ".join(part.phrase() for e in experiments for part in parts_in(e)
                         if not is_parts_module(type(part).phrase.__module__)))
    references = [work.reference() for work in cited(text) if work not in own]
    return "\n".join((text, "", "References:", *references)) if references else text


# --- what was done --------------------------------------------------------------------------------------------------

def _earlier(run):
    """What a branch did differently before its last change."""
    ends = [point.round for point in run.branch_points if point.changes]
    if ends:
        yield f"The settings changed during training. Those described below applied from round {ends[-1] + 1}."
    for before, last in pairwise([0, *ends]):
        when = f"rounds {before + 1} to {last}" if before + 1 < last else f"round {last}"
        other = changes_between(run.experiment, run.experiment_at(last))
        told = listed(f"{path} = {value}" for path, value in other.items())
        yield f"In {when}, the run used {f'{told} instead' if other else 'the same settings'}."


def _sites(run):
    """What only a run on real sites has: absences, secret noise and ledgers."""
    yield from absences(run)
    if "site_epsilon" in (history := run.history):
        yield f"The largest epsilon that the sites reported, over all runs, was {history.site_epsilon.max():.3g}."
    if run.experiment.task.has_noisy_counts:
        yield "All metrics were computed from counts with Gaussian noise, which only the gap's interval includes."
        if run.experiment.local.protects_persons:
            yield "Each person counts once in them."
        if (margins := history.get(run.metric + NOISE_MARGIN)) is not None:
            margin, metric = margins.dropna().iloc[-1], PrimaryMetric.of(run.events)
            amount = f"{100 * margin:.1f} percentage points" if metric.in_percent else f"{margin:.2g}"
            yield f"With about 95% confidence, that noise changed the last {metric.label} by at most {amount}."


# --- what was read --------------------------------------------------------------------------------------------------

def _results(runs, start):
    run = runs[0]._as_reported()
    ends = [r.history.iloc[r.rows.index(r._reported_row)] for r in runs
            if r._reported_row.keys() & {start.metric, "unique"}]
    if not ends:
        return
    last, clients = ends[0], len(start.clients)
    own = clients > 1 and run.experiment.own_models and not start.pooled   # many models, not one
    n = sum(c["held_out"] for c in start.clients)
    if "samples_tested" in last and (counts := run.counts()) is not None:   # a real site may have been absent
        n, clients = int(counts.sum()), int(last.sites_evaluated)
        start = replace(start, test_rows=int(last.samples_tested))
    yield _samples_used(run.experiment, start, n, clients, own)
    if (interval := max(each._automatic_interval for each in runs)) > 1:
        yield f"The model was evaluated after the first round, every {interval:,} rounds, and at the end."
    yield from _test_result(run, start, ends, own)
    yield from _further_results(run, PrimaryMetric.of([start]), ends, clients)
    yield from _disparity(run, start, last, private_of(runs[0]))   # its epsilon covers all evaluations
    if has_sent(run):
        up, down = size(run.history.bytes_up.sum()), size(run.history.bytes_down.sum())
        yield (f"Clients uploaded {up} and downloaded {down} in total, over {run.history.trips.iloc[-1]:,.0f} client "
               "updates.")
    else:
        yield "There was no communication."


def _samples_used(e, start, n: int, clients: int, own: bool) -> str:
    """`n` validation samples of so many `clients` were scored, with their `own` models or the global one."""
    honest = "honest " if 0 < sum(c["liar"] for c in start.clients) < clients else ""   # see `evaluation.measure`
    averaged = f", the mean over the {honest}clients’ personalised models" if own else ""
    metric = PrimaryMetric.of([start])
    units = "persons" if counts_persons(e) else "samples"
    validation = (f"client metrics were computed on the {n:,} validation {units} of "
                  f"{f'{clients:,} clients' if clients > 1 else 'the single client'}{', each with its own model' * own}"
                  if n else "clients had no validation samples")
    if n and e.partition.splits_columns:
        validation = f"the clients shared {n:,} validation samples"
    return f"{metric.title} was measured on the {start.test_rows:,} test {units}{averaged}; {validation}."


def _test_result(run, start, ends, own: bool):
    """Which model is reported, and its primary metric. `ends` has that model's row of each seed's history."""
    last, metric = ends[0], PrimaryMetric.of([start])
    when = f"After round {last['round']:.0f}"
    if run.selected_round:
        rounds = listed(f"{end['round']:.0f}" for end in ends)
        monitored = run.experiment.evaluate.monitor or f"mean {metric.label}"
        yield (f"We report the model with the best {monitored} on the validation samples "
               f"({'rounds' if len(ends) > 1 else 'round'} {rounds}), so validation metrics are optimistic.")
        when = "For the selected model"
    if _known(last, metric.name) and (not metric.is_class_accuracy or math.isnan(metric.baseline)):
        reference = "before training it was" if metric.kind == "language" else "a constant prediction reached"
        baseline = "" if math.isnan(metric.baseline) else f"; {reference} {metric.format(metric.baseline)}"
        yield (f"{when}, {metric.label} was {_over(ends, metric.name, metric)} "
               f"({metric.direction}){baseline}.")
    elif _known(last, "accuracy") and metric.is_class_accuracy:
        is_inexact = run.experiment.task.has_noisy_counts
        level = "" if own or len(ends) > 1 or is_inexact else _level(last.accuracy, start)
        yield (f"{when}, accuracy was {_over(ends, 'accuracy', metric)}{level}; the "
               f"majority-class baseline is {100 * run.majority:.1f}%.")
    elif metric.name in run._reported_row and _known(last, "loss"):
        yield f"{when}, {metric.label} was undefined."


def _further_results(run, metric, ends, clients: int):
    last = ends[0]
    if _known(last, "plugged_in_accuracy"):
        yield ("These results are for the clients' emulator. With the tuned blocks plugged into the owner's full "
               f"model, test accuracy was {_over(ends, 'plugged_in_accuracy', metric)} and the loss "
               f"{mean(end.plugged_in_loss for end in ends):.3f} (before tuning: "
               f"{_over(ends, 'zero_shot_accuracy', metric)} and {mean(end.zero_shot_loss for end in ends):.3f}).")
    if _known(last, "worst_client") and clients > 1 and not run.experiment.task.has_noisy_counts:
        yield (f"The mean over {'honest ' * _known(last, f'attacker_{metric.name}')}clients was "
               f"{_over(ends, 'mean_client', metric)}; the worst client reached "
               f"{_over(ends, 'worst_client', metric)} and the best {_over(ends, 'best_client', metric)}.")
    if groups := by_group(run, with_samples=not _known(last, "parity_gap")):   # the gap's sentence names them
        yield groups
    if len(ends) > 1:
        yield (f"Values with ± are the mean and standard deviation over {len(ends)} seeds; all others are for seed "
               f"{run.experiment.seed}.")


def _level(accuracy, start) -> str:
    low, high = wilson(Rate("", start.test_rows, round(accuracy * start.test_rows), 1 / start.samples_per_id))
    return (f" (95% Wilson interval {100 * low:.1f}% to {100 * high:.1f}%, which covers test-set sampling but not the "
            "randomness of training)")


def _disparity(run, start, last, private):
    event = last_of_groups(run.events)
    if _known(last, "parity_gap") and event and (counts := group_counts(event)) is not None:
        favourable = favourable_of(run.experiment.task, start.groups)
        _, pairs = criterion_gaps(counts[None], start.groups, favourable, persons=persons_of(run.events, counts[None]))
        with speaking("en"):
            samples = gap_population(run.experiment, event)
        gap = widened(pairs[0], event)
        a, b = gap.first, gap.second
        method = gap.method + (" and a Bonferroni correction" if gap.comparisons > 1 else "")
        if run.experiment.task.has_noisy_counts:   # the rates have no margin, and may be all noise
            yield (f"On {samples}, the demographic parity difference ({a.group} minus {b.group}) was between "
                   f"{signed(gap.low)} and {signed(gap.high)} percentage points (95% CI, {method}, widened for privacy "
                   "noise).")
            return
        actual = {each.group: 100 * each.rate for each in group_rates(counts.swapaxes(1, 2), start.groups, favourable)}
        in_labels = f"; the difference in the true labels is {actual[a.group] - actual[b.group]:.1f}"
        yield (f"On {samples}, “{start.labels[favourable]}” was predicted for {100 * a.rate:.1f}% of {a.group} (n "
               f"= {a.n:,}) and {100 * b.rate:.1f}% of {b.group} (n = {b.n:,}): a demographic parity difference "
               f"of {gap.points:.1f} percentage points (95% CI {signed(gap.low)} to {signed(gap.high)}, "
               f"{method}){in_labels}.")
        yield from other_pairs(pairs)
    if _known(last, "unique") and not run.experiment.task.has_noisy_counts:
        parts = listed(f"{last[a]:.4f} {a}" for a in ATOMS)
        yield ("Disparity, measured as the mutual information between prediction and group (Hamman and Dutta, 2024), "
               f"was {last.global_disparity:.4f} bits globally and {last.local_disparity:.4f} bits locally: "
               f"{parts}; these are plug-in estimates, which are biased upwards in small "
               f"samples{' and by noise' * _known(last, 'tables_epsilon')}.")
    if null_ranges_hold(run.experiment, start) and all(_known(last, f"{a}_hi") for a in ATOMS):
        chance = listed(format(last[f"{a}_hi"], ".4f") + f" {a}" for a in ATOMS)
        start = "Including noise, the" if _known(last, "tables_epsilon") else "The"
        yield (f"{start} upper ends of the 95% null ranges were {chance}, from permuting the groups or, for redundant "
               "and masked disparity, reassigning samples to clients at random, whichever gave the larger value.")
    if private is not None and _known(last, "tables_epsilon"):
        yield ("The disparities, their components and the null ranges were computed from noisy tables. "
               f"{private.statement} All other validation metrics use the true counts and are not protected.")


def _software(runs, start):
    used = start.settings
    named = {"FedLab Widgets": "fedlab_widgets", "PyTorch": "torch", "Python": "python"}
    told = listed(f"{name} {used.get(key, '')}".strip() for name, key in named.items()
                  if key in used or key == "fedlab_widgets")
    where = f" on {used['device']}" + (f" ({used['machine']})" if "machine" in used else "") if "device" in used else ""
    yield f"We used {told}{where}; training took {sum(r.history.seconds.sum() for r in runs):.1f} s in total."
    for run in runs:
        which = f"the run with seed {run.experiment.seed}" if len(runs) > 1 else "the run"
        for before, now in pairwise(event for event in run.events if isinstance(event, Started)):
            if changes := moved(before.settings, now.settings):
                yield f"From round {now.round + 1:,}, {which} continued with {listed(changes)}."


def _over(ends, column, metric) -> str:
    """A value of the primary metric: of one run, or the mean over seeds with its standard deviation."""
    values = [float(end[column]) for end in ends if _known(end, column)]
    if not metric.in_percent:
        return metric.format(mean(values)) + (f" ± {metric.format(stdev(values))}" if len(values) > 1 else "")
    values = [100 * value for value in values]
    return f"{values[0]:.1f}%" if len(values) == 1 else f"{mean(values):.1f} ± {stdev(values):.1f}%"


def _known(row, name) -> bool:
    return not math.isnan(row.get(name, math.nan))
