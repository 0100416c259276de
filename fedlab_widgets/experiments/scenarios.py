"""The scenarios of parts and recipes, as experiments that can be run."""

from __future__ import annotations

from ..core.errors import BadInput
from ..core.spec.part import Part, catalogue_key
from ..core.spec.scenario import Scenario
from .experiment import Experiment
from .methods.identity import baseline_name
from .paths import slot_path
from .recipes import Recipe
from .standard_settings import SETTINGS

Entry = type[Part] | Recipe


def scenario_of(entry: Entry) -> Scenario | None:
    """Return the scenario that a part or recipe states. A subclass does not inherit its parent's.

    Args:
        entry: The class of a part, or a recipe of `BOOK`.

    Returns:
        The scenario, or None if the entry has none.

    Example:
        >>> from fedlab_widgets.experiments.recipes import BOOK
        >>> scenario_of(BOOK["scaffold"]).baseline_label, scenario_of(BOOK["fedavg"])
        ('FedAvg', None)
    """
    stated = vars(entry).get("scenario")
    return stated if isinstance(stated, Scenario) else None   # a user's part may use the name for something else


def experiments_of(entry: Entry) -> tuple[Experiment, Experiment]:
    """Build the two runs of an entry's scenario.

    Args:
        entry: The class of a part, or a recipe of `BOOK`.

    Returns:
        The experiment with the entry, and its baseline. The first has the name of its method: the recipe's, or
        "fedavg" for a part.

    Raises:
        BadInput: If the entry has no scenario, or its settings are invalid.

    Example:
        >>> from fedlab_widgets.experiments.recipes import BOOK
        >>> [experiment.name for experiment in experiments_of(BOOK["scaffold"])]
        ['scaffold', 'scaffold-baseline']
    """
    scenario = scenario_of(entry)
    if scenario is None:
        raise BadInput(f"{entry.name} has no scenario")
    if scenario.problem not in ("", *SETTINGS):
        raise BadInput(f"problem = {scenario.problem!r:.60} has no setting; choose one of {', '.join(SETTINGS)}")
    setting = SETTINGS.get(scenario.problem, Experiment())
    if isinstance(entry, Recipe):
        # Without a problem, the scenario's settings are relative to the default experiment.
        start, chosen = entry.experiment if scenario.problem else entry.bare, {}
    else:
        start, chosen = setting, {slot_path(entry.slot): catalogue_key(entry)}
    run = start.changed(**{**scenario.shared, **chosen, **scenario.changes})
    baseline = {"name": baseline_name(run.name), **scenario.shared, **scenario.baseline}
    return run, setting.changed(**baseline)
