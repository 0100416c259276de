"""The sentences of a methods text that say what was trained, attacked and protected."""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Any

from ...core.events import RoundEnded, Started
from ...core.messages import UPDATE
from ...core.text import listed, span
from ...core.user_code.user_objects import is_custom_class
from ...engine.privacy.privacy_record import PrivacyRecord
from ...experiments.experiment import Experiment
from ...experiments.labels import capitalised
from ...parts.fairness.releases import fairness_phrase
from ...parts.local.private_settings import without_noise
from ...parts.privatise.correlated_noise import CorrelatedNoise
from ...parts.schedule.samplers import AllClients
from ..privacy.participation import verify_participation
from ..privacy.privacy_account import account, joint_epsilon
from ..privacy.privacy_guarantees import guarantees_of
from ..store.stored_run import StoredRun
from .compound import Compound, aggregation_sentence, training_facts
from .headline import early_stop

ENDED = {"stopped": "was stopped", "interrupted": "was interrupted", "failed": "failed", "incomplete": "is incomplete"}


def setup(run: StoredRun, start: Started) -> Iterator[str]:
    """The data, the model and its training."""
    e, clients = run.experiment.as_it_works(), _clients(run, start)
    if e.local.protected_unit and PrivacyRecord(run.experiment, run.events).adds_no_noise("local"):
        e = e.model_copy(update={"local": without_noise(e.local)})
    if len(start.groups) < 2:
        e = e.model_copy(update={"partition": e.partition.without_groups()})
    yield f"We used {e.task.phrase()}; the test set has {start.test_rows:,} samples."
    yield from _partition(e, start, clients)
    yield from _roles(run, start)
    for whom, why in {"groups": "For group fairness,", "clients": "For fairness among clients,"}.items():
        if said := [fairness_phrase(f, e) for f in e.fairness if f.fair_between == whom]:
            yield f"{why} {listed(said)}."
    yield from _model(e, start)
    yield from _round(run, e, clients)
    yield from _simulation_and_adaptation(run, e)
    yield _length(run, e)


def _partition(e: Experiment, start: Started, clients: int | None) -> Iterator[str]:
    how = e.partition.phrase()
    if start.pooled:
        yield (
            f"The other samples were partitioned {how}. One model was trained on all {start.pooled:,} training "
            "samples, and the clients kept their validation samples."
        )
    elif e.partition.pools:
        yield f"The other samples were partitioned {how}. A single client held them, {_held(start)}."
    elif clients == 1:
        yield f"A single client held all other data, {_held(start)}."
    else:
        yield f"The other samples were partitioned among {f'{clients:,} ' if clients else ''}clients {how}."
        everyone = len(start.clients) == clients or e.partition.splits_columns
        subset = "" if everyone else f" of a fixed evaluation subset of {len(start.clients):,}"
        yield f"Each client{subset} had {_held(start)}."


def _roles(run: StoredRun, start: Started) -> Iterator[str]:
    roles = (run._folder.schema() or {}).get("roles", {})
    for role, called in {"outcome": "target", "sensitive": "sensitive attribute"}.items():
        if columns := roles.get(role):
            yield f"The {called} was “{columns if isinstance(columns, str) else ', '.join(columns)}”."
    if "samples_per_id" in start.settings:
        yield "The samples of one ID were held out together, and intervals and null ranges treat them as dependent."
    if persons := start.settings.get("persons"):
        yield f"The clients trained on {sum(persons):,} persons in all, and on at least {min(persons):,} each."


def _model(e: Experiment, start: Started) -> Iterator[str]:
    nets = sorted({(c["net"], c["weights"]) for c in start.clients if "net" in c})
    weights = listed(f"model {k} has {n:,}" for k, n in nets) if nets else f"it has {start.parameters:,}"
    yield f"The model was {e.net.phrase()}; {weights} {'trainable ' * e.net.needs_rows}parameters."
    if loss := start.settings.get("loss"):
        yield f"The loss was {loss}."
    if e.per_architecture:
        yield "Each architecture had its own global model, and updates were aggregated within each architecture."


def _round(run: StoredRun, e: Experiment, clients: int | None) -> Iterator[str]:
    if clients == 1 and not has_sent(run):
        yield f"Each round consisted of {e.local.phrase()}."
        return
    began = "clients" if e.partition.splits_columns else f"{e.distribute.phrase()} and"
    training = f"{began} ran {e.local.phrase()}."
    if left_out := _left_out(e.schedule, clients):
        yield Compound(left_out + capitalised(training), [left_out.rstrip(), *training_facts(e)])
    else:
        when = "In each round, apart from any absences," if e.task.at_sites else "In each round"
        chosen = f"{when} {_as_it_samples(e.schedule, clients).phrase()}"
        yield Compound(f"{chosen}; {training}", [f"{chosen}.", *training_facts(e)])
    if has_sent(run) and not _only_side_messages(run):
        yield aggregation_sentence(e)


def _simulation_and_adaptation(run: StoredRun, e: Experiment) -> Iterator[str]:
    if e.network.timed:
        yield (
            f"In the simulation {e.network.phrase()}; the simulated training time was "
            f"{span(run.history.get('simulated', run.history.seconds).sum())}."
        )
    if (steps := e.adaptation_steps) is not None:
        shots = f"at most {e.evaluate.adapt_shots:,}" if e.evaluate.adapt_shots else "all"
        yield (
            f"Clients that never trained were evaluated separately, before and after {steps:,} SGD "
            f"step{'s' * (steps != 1)} at a learning rate of {e.evaluate.adapt_lr:g} on {shots} of their training "
            "samples."
        )
    if e.personalise is not None:
        yield f"{capitalised(e.personalise.phrase())}."


def _length(run: StoredRun, e: Experiment) -> Compound:
    done, seeds = len(run.history), [r.experiment.seed for r in (run, *run.replicates)]
    short = "" if run.status == "finished" else f" of the planned {e.rounds:,} (the run {ENDED[run.status]})"
    if why := early_stop(run):
        short = f" of at most {e.rounds:,} ({why})"
    length = f"We trained for {done:,} round{'s' * (done != 1)}{short}"
    seeded = f"seed {seeds[0]}" if len(seeds) == 1 else f"one run for each of the seeds {listed(map(str, seeds))}"
    return Compound(
        f"{length}, in {e.precision}, with {seeded}.",
        [f"{length}.", f"We computed in {e.precision}.", f"We used {seeded}."],
    )


def attacks_and_privacy(run: StoredRun, start: Started) -> Iterator[str]:
    """The malicious clients, the probes, and the privacy guarantees with their mechanisms."""
    e, record = run.experiment.as_it_works(), PrivacyRecord(run.experiment, run.events)
    if e.attack is not None:
        yield _malicious_clients(run, start, e.attack.phrase())
    for probe in e.probe:
        yield f"{capitalised(probe.phrase())}."
    promise = e.local.own_account or e.local.optimiser_in_force.own_account
    if promise and not start.pooled and not record.adds_no_noise("local"):
        yield f"{capitalised(promise)}."
    guarantees = guarantees_of(run)
    epsilon_holds = not any(guarantee.warning for guarantee in guarantees)
    if epsilon_holds:
        yield from (_guarantee(each) for each in guarantees if each.epsilon != math.inf)
    caveats = dict.fromkeys(caveat for guarantee in guarantees for caveat in guarantee.caveats)
    yield from (caveat.without_fix.sentence for caveat in caveats)
    if epsilon_holds and not joint_epsilon(run) and any(0 < (each.epsilon or 0) < math.inf for each in guarantees):
        yield "This epsilon holds for one run; further runs on the same data, such as other seeds, add to it."
    if e.privatise is not None and not record.adds_no_noise("privatise"):
        yield from _mechanism(run, e.privatise, start.settings.get("noise_multiplier"), epsilon_holds)


def _malicious_clients(run: StoredRun, start: Started, attack: str) -> str:
    malicious, seen = sum(c["liar"] for c in start.clients), len(start.clients)
    among = f"Of the {seen:,} {'clients' if seen == _clients(run, start) else 'evaluation clients'}"
    if not malicious:
        return f"{among}, none was malicious."
    return f"{among}, {malicious:,} {'was malicious: it' if malicious == 1 else 'were malicious: they'} {attack}."


def _guarantee(guarantee: Any) -> Compound:
    facts = [f"The guarantee was {guarantee._amount}", f"These terms applied. {guarantee.conditions}"]
    return Compound(f"Privacy guarantee: {guarantee.terms}", facts)


def _mechanism(run: StoredRun, privatise: Any, multiplier: float | None, epsilon_holds: bool) -> Iterator[str]:
    noise = "" if multiplier is None else f", with a noise multiplier of {multiplier:.4g}"
    yield f"{capitalised(privatise.phrase())}{noise}."
    ledger = account(run)
    if run.history.epsilon.notna().any() and ledger is not None and epsilon_holds:
        yield (
            f"This epsilon is that of {len(run.history):,} rounds (accountant: {ledger.method}), and does not cover "
            "the per-client metrics and losses reported here."
        )
        if together := joint_epsilon(run):
            yield (
                f"Each epsilon holds for one run. The runs with {1 + len(run.replicates)} seeds share their "
                f"clients' data and together have epsilon {together:.3g}."
            )
        if isinstance(privatise, CorrelatedNoise):
            yield f"{capitalised(verify_participation(run))}."
    if multiplier == 0:
        yield "No noise was added, so there is no privacy guarantee."


def _clients(run: StoredRun, start: Started) -> int | None:
    """How many clients there are, where spec or record say so."""
    few = len(start.clients) < run.experiment.evaluate.clients  # then the panel is everybody
    few = few and not run.experiment.partition.splits_columns
    recorded = None if start.pooled else (start.federation or {}).get("count")
    return run.experiment.stated_clients or (len(start.clients) if few else recorded)


def _as_it_samples(schedule: Any, clients: int | None) -> Any:
    """The schedule with what its sampler amounts to among these clients. A user's subclass may sample otherwise."""
    sampler = dict(schedule).get("sampler")
    if not sampler or not clients or is_custom_class(sampler):
        return schedule
    return schedule.model_copy(update={"sampler": sampler._among(clients)})


def _left_out(schedule: Any, clients: int | None) -> str:
    """Who took part where some clients were left out; "" where nobody was."""
    some = getattr(schedule, "clients", None)
    if share := dict(schedule).get("unseen"):
        return f"A fraction {share:g} of the clients was held out, and of the rest in each round {schedule.phrase()}. "
    if not some or len(some) == clients:
        return ""
    of = f"Of the {f'{clients:,} ' if clients else ''}clients, {len(some):,}"
    if isinstance(schedule.sampler, AllClients) and not schedule.dropout:
        return f"{of} participated, {'all of them ' if len(some) > 1 else ''}in every round. "
    were = "were" if len(some) > 1 else "was"
    these = "these" if len(some) > 1 else "this one"
    return f"{of} {were} eligible, and of {these} in each round {_as_it_samples(schedule, len(some)).phrase()}. "


def _held(start: Started) -> str:
    """The samples of the evaluated clients, from the fewest to the most."""

    def extent(key: str) -> str:
        low, high = (f(c[key] for c in start.clients) for f in (min, max))
        return f"{low:,}" if low == high else f"{low:,} to {high:,}"

    return f"{extent('train')} training and {extent('held_out')} validation samples"


def has_sent(run: StoredRun) -> bool:
    return not len(run.history) or bool(run.history.bytes_up.sum() + run.history.bytes_down.sum())


def _only_side_messages(run: StoredRun) -> bool:
    """Whether clients sent something, but never an update, so that the codec and the aggregator had nothing to do."""
    kinds = {
        kind
        for event in run.events
        if isinstance(event, RoundEnded) and event.bytes_by_kind
        for kind in event.bytes_by_kind["up"]
    }
    return bool(kinds) and UPDATE not in kinds
