"""`fl.leaderboard`: the stored baselines of a problem, and the user's methods trained in the same way."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from ...core.errors import BadInput
from ...core.spec.aliases import renamed
from ...core.spec.keywords import keyword_hints
from ...core.spec.problem import refuse
from ...experiments.labels import part_label
from ...experiments.path_aliases import our_path
from ...experiments.paths import has_path
from ..sweep_grid import slug
from ..sweep_methods import row_name
from ..sweep_tuning import tuned_paths
from .baselines import baselines, stored_results
from .entries import Entry, entry_of
from .problems import FIRST_SEEDS, STORED_SEEDS, Challenge, challenge_of
from .results import Leaderboard

FOLDER = Path("runs") / "leaderboard"


@keyword_hints()
def leaderboard(problem: str, method: Any = None, *, tune: Mapping[str, Sequence[Any]] | None = None,
                out: str | Path | None = None, progress: bool | None = None, workers: int | None = None,
                device: str | None = None, seeds: int = FIRST_SEEDS) -> Leaderboard:
    """Show the tuned baselines of a problem, and rank your own method among them.

    The baselines are stored, so only your method is trained. Like them, it tries each learning rate on validation
    samples, and then trains with the best one on other seeds. A run's score is its mean over the last rounds. If your
    method changes the model only at the end, give its class `post_processes = True`, and the final model counts.
    A method that leaves the setting, for example with more local steps or a weaker δ, is shown without a rank.

    Args:
        problem: "skew", "personalisation", "attacks", "bytes", "privacy" or "fairness".
        method: A named method, an `fl.Method`, an aggregator, a codec, a fairness mitigation or a training function;
            for "privacy", also a mechanism. Give several as a list, or as a dictionary that names them.
        tune: Candidates for your method's main hyperparameter, as in `{"method.mu": [0.01, 0.1, 1]}`. A method that
            equals a baseline gets that baseline's candidates by default.
        out: The folder of the runs, by default `runs/leaderboard`. The same call resumes, and code that was edited
            since is trained again.
        progress: As in `fl.sweep`.
        workers: As in `fl.sweep`.
        device: As in `fl.run`.
        seeds: The number of your method's reported runs, from 2 to the baselines' 10. More seeds separate closer rows,
            and a later call with more reuses the earlier runs.

    Returns:
        A `Leaderboard`, with `table()`, `figure()` and `to_latex()`.

    Raises:
        BadInput: Before any training, for an unknown problem, and for a method that does not fit its setting.

    Example:
        >>> import fedlab_widgets as fl
        >>> "SCAFFOLD" in fl.leaderboard("skew").table().method.tolist()
        True
        >>> fl.leaderboard("skew", fl.FedYogi(), tune={"method.lr": [0.003, 0.01, 0.03]})  # doctest: +SKIP
    """
    challenge = challenge_of(problem)
    if seeds not in range(2, STORED_SEEDS + 1):
        raise BadInput(f"seeds = {seeds!r:.60} must be an integer from 2 to {STORED_SEEDS}: a comparison needs two "
                       f"seeds, and the baselines have {STORED_SEEDS}")
    folder = Path(FOLDER if out is None else out).expanduser()
    rows, sweeps = stored_results()[challenge.name], {}
    entries = _entries(challenge, method, tune)
    for name, entry in entries.items():
        results = entry.trained(challenge, name, folder, int(seeds), progress=progress, workers=workers, device=device)
        shown = f"{name} (yours)" if name in rows else name
        rows[shown] = entry.row(challenge, results)
        first, *others = results
        sweeps[shown] = results[first]
        sweeps |= {f"{shown}: {title}": results[title] for title in others}
    return Leaderboard(challenge, rows, sweeps)


def _entries(challenge: Challenge, given: Any, tune: Mapping[str, Sequence[Any]] | None) -> dict[str, Entry]:
    """The user's entries by name. Raises BadInput unless all of them can run."""
    paths = tuned_paths(tune)
    if isinstance(given, Mapping):
        pairs = [(str(name), value) for name, value in given.items()]
    else:
        pairs = [("", value) for value in (given if isinstance(given, (list, tuple)) else [given]) if value is not None]
    entries: dict[str, Entry] = {}
    for name, value in pairs:
        entry = entry_of(value)
        name = name or _name(challenge, entry)
        if slug(name).lower() in [slug(other).lower() for other in entries]:
            raise BadInput(f'method: two methods are called {name}; name them, as in {{"first": …, "second": …}}')
        try:
            entries[name] = _tuned(challenge, entry, tune)
        except BadInput as error:
            raise BadInput(f'{name} does not fit the problem "{challenge.name}": {error}') from None
    for path in paths:
        if not any(our_path(path, [entry.experiment(challenge)]) in entry.tune for entry in entries.values()):
            raise BadInput(f"tune: {path} is not a setting of any method that you gave; a method's own fields have "
                           'paths such as "method.mu", and an aggregator\'s "aggregate.f"')
    return entries


def _name(challenge: Challenge, entry: Entry) -> str:
    if entry.changes:
        return part_label(entry.changes["privatise"])
    return row_name(challenge.experiment, entry.method)


def _tuned(challenge: Challenge, entry: Entry, tune: Mapping[str, Sequence[Any]] | None) -> Entry:
    """An entry that can run, with those of the candidates that apply to it."""
    if entry.changes and challenge.experiment.privatise is None:
        raise BadInput('it is a privacy mechanism, which would change the setting; use the problem "privacy"')
    for variant in challenge.variants.values():
        refuse(entry.experiment(variant).problems())
    e = entry.experiment(challenge)
    if tune is not None:
        tune = renamed(tune, {key: our_path(key, [e]) for key in tune})
        return replace(entry, tune={path: values for path, values in tune.items() if has_path(e, path)})
    same = (each for each in baselines(challenge.name).values() if each.experiment(challenge).changed(name=e.name) == e)
    return replace(entry, tune=next(same, entry).tune)
