"""The drawing of disparity for the runs on a board, in a lab or on a shared page."""

from __future__ import annotations

from dataclasses import replace

from ...core.errors import BadInput
from ...disparity.predictions import ATOMS
from ...disparity.rates_chart import WIDTH, Extent, Panel, rates_html
from ...runs.figures.group_rates import panel_of
from .plotted_run import PlottedRun


def disparity_picture(
    run: PlottedRun,
    round: int | None = None,
    criterion: str = "parity",
    reference: PlottedRun | None = None,
    width: int = WIDTH,
) -> str:
    """Each group's rate, overall and at each client, above one bar of bits, in the language that is spoken.

    Nothing is solved here, so it takes milliseconds. Under another criterion than parity, the bits are those that
    `FairnessFeed` has put into `judged`: draw again when they arrive. For a shared page, pass the runs of
    `Disclosure.plotted`; the drawing then lacks the names and sizes that they lack.

    Args:
        run: The selected run.
        round: Each run shows its last evaluation up to this round; for None, its last of all.
        criterion: A key of `CRITERIA`.
        reference: A run to draw at the left. It is left out if it has no counts of the same groups by that round.
        width: The width in pixels at which text has its normal size. The height is about 300 pixels.

    Returns:
        The HTML of `drawing.svg.svg`, with its own title, legend and definitions, in which users' text is escaped.
        It is "" if the run has no groups to compare by that round.
    """
    own = _panel(run, round, criterion)
    if own is None:
        return ""
    runs, panels = [run], [own]
    other = _panel(reference, round, criterion) if reference else None
    if reference and other and other.predictions.groups == own.predictions.groups:
        runs = [reference, run]
        panels = [replace(panel, title=each.name or each.title) for panel, each in ((other, reference), (own, run))]
    # Scales that fit the last round too hold still while the slider moves.
    ends = [panel for each in runs if (panel := _panel(each, None, criterion))]
    return rates_html(panels, Extent().fitting(ends), width)


def _panel(run: PlottedRun, round: int | None, criterion: str) -> Panel | None:
    with run.lock:
        events = list(run.events)
        judged = {number: dict(row) for number, row in run.judged.get(criterion, {}).items()}
    try:
        panel = panel_of(run.made, events, round, criterion)
    except BadInput:
        return None
    earlier = [number for number in judged if round is None or number <= round]
    bits = dict(panel.bits)
    if criterion != "parity" and earlier:
        bits = judged[max(earlier)]
    ranged = [number for number, row in judged.items() if "unique_hi" in row]
    if ranged and "unique_hi" not in bits:
        bits |= {f"{atom}_hi": judged[max(ranged)][f"{atom}_hi"] for atom in ATOMS}
    return replace(panel, bits=bits, shows_sizes=all(client.get("groups") for client in run.clients))
