"""Which statistics of the clients' data a task uses before training, for the privacy report."""

from __future__ import annotations

from collections.abc import Iterator

from ...core.spec.part import built_in_name
from ...core.text import listed
from ...core.user_code.user_objects import is_custom_class
from .base import Task
from .supervised import Supervised

STANDARDISED = "means and standard deviations of the features over all clients' training samples"
BUILT_IN = {"adult": f"{STANDARDISED}, and the categories that occur", "mnist": STANDARDISED, "digits": STANDARDISED,
            "acs_income": f"{STANDARDISED}, and the categories that occur", "heart_disease": STANDARDISED,
            "parkinsons": STANDARDISED, "points": STANDARDISED,
            "counties": "means and standard deviations of the features over all counties"}


def pooled_statistics(task: Task) -> str:
    """The statistics of all samples with which a task transforms each of them, in words; "" if there are none."""
    kinds = [kind for kind, _ in data_dependent_steps(task) if kind.endswith("statistics")]
    return f"the pooled {' and '.join(kinds)}" if kinds else ""


def statistics_fix(task: Task, step: str) -> str:
    """How to do without the "feature statistics" or the "target statistics" of `data_dependent_steps`."""
    if task.at_sites or task._has_schema:
        return "declare all scales in the schema"
    if task.table_schema() is not None or step == "feature statistics":
        return "declare the scales and categories with schema=fl.Schema(...) in fl.from_file or fl.from_frame"
    return "scale the targets with public values and pass scale_targets=False"


def data_dependent_steps(task: Task) -> Iterator[tuple[str, str]]:
    """The name and a description of each step. Generated data and images with a fixed scale have none."""
    from .recommendation import Recommendation  # which a run without privacy need not load

    if isinstance(task, Recommendation):
        yield "item catalogue", "the items that occur, and the total numbers of users and interactions"
        return
    if task.at_sites:
        counts = "each site's numbers of samples, and of test samples, by group and label"
        if noisy := dict(task)["noisy_sites"]:
            counts += f" (at {listed(noisy)}, only the totals are exact)"
        if noisy == dict(task)["clients"]:
            yield "set sizes", "each site's numbers of training, validation and test samples, and of any persons"
        else:
            yield "sample counts", counts
        if dict(task)["scales"]:
            yield "feature statistics", ("each site's count, mean and variance of the columns without a declared "
                                         "scale; the other sites see them combined")
    elif task._has_schema:
        if columns := dict(task)["undeclared_scales"]:
            yield "feature statistics", f"the mean and standard deviation of {listed(map(repr, columns))}"
        return
    elif built_in_name(task) in BUILT_IN:
        yield "feature statistics", BUILT_IN[task.name]
    elif str(getattr(task, "made_by", "")).startswith(("fl.from_frame", "fl.from_file")):
        yield "feature statistics", "each column's mean, standard deviation, median and categories, over all clients"
    elif isinstance(task, Supervised) or is_custom_class(task):
        yield "your preprocessing", "any statistics that you used to prepare the data; they cannot be inspected"
    if isinstance(task, Supervised):
        split = ", and class counts for the splits" if task.stratified and task.kind == "classification" else ""
        yield "labels and groups", f"the classes and groups that occur in the data{split}"
    if built_in_name(task) == "parkinsons" or isinstance(task, Supervised) and task.target_mean:
        yield "target statistics", "the mean and standard deviation of the targets"
