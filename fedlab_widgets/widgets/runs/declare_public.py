"""Shows what a private model's export needs to treat as public, with a button that declares it and trains again."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from html import escape
from typing import Any

import ipywidgets as w

from ...drawing.html_table import html_table
from ...experiments.experiment import Experiment
from ...parts.partition.base import unpooled
from ...parts.partition.iid import IID
from ...parts.task.arrays import Arrays
from ...parts.task.declaring import with_schema
from ...parts.task.schema_proposal import Proposal, plain_scale
from ...readers.tables.declared_schema import Schema
from ..state.settings.client_roles import client_count

WHY = (
    "This private model is not saved, because it would reveal your table's exact scales and categories. "
    "A new run can use the values below, which are rounded from your data. Whoever gets that model can read them, "
    "and ε does not cover them."
)
LOOK = """<style>
.fl-public{line-height:1.4}.fl-public p{margin:4px 0}
.fl-public>div{max-height:14em;overflow-y:auto;width:fit-content;max-width:100%;padding:0 8px;margin:6px 0;
border:1px solid var(--jp-border-color1)}
.fl-public table{border-collapse:collapse;font-size:12px;margin:0}
.fl-public :is(th,td){padding:2px 16px 2px 0;text-align:left;overflow-wrap:anywhere;
border-bottom:1px solid var(--jp-border-color2)}
</style>"""


class DeclarePublic(w.VBox):
    """Hidden until `offer` is called. The button calls `start_with` with the changes of the settings."""

    def __init__(self, start_with: Callable[[dict[str, Any]], None]) -> None:
        self.changes: dict[str, Any] = {}
        self.text = w.HTML()
        self.button = w.Button(
            description="Declare these public and train again",
            icon="check",
            button_style="primary",
            tooltip="Train with these values as the table's schema. Then save the new model",
            layout=w.Layout(width="auto", align_self="flex-start"),
        )
        self.button.on_click(lambda _: start_with(self.changes))
        super().__init__([self.text, self.button], layout=w.Layout(display="none"))

    def offer(self, e: Experiment, task: Arrays, proposal: Proposal) -> None:
        """Show a schema for the experiment's task. Raises BadInput if the table can no longer be read with it."""
        declared, notes = with_schema(task, proposal.schema), [*proposal.notes]
        changes: dict[str, Any] = {"task": declared}
        if not unpooled(e.partition)._assigns_alone(declared, e.local.protects_persons):
            changes["partition.of" if e.partition.pools else "partition"] = IID(clients=client_count(e) or 1)
            notes.append("The partition becomes IID, since ε holds for your file only if no row moves another.")
        self.changes = changes
        rows = [*_public_values(proposal.schema)]
        table = html_table([f"{len(rows):,} columns", "What becomes public"], rows)
        self.text.value = (
            f'{LOOK}<div class=fl-public><p role="alert">{WHY}</p>'
            f'<div tabindex="0" role="group" aria-label="What becomes public">{table}</div>'
            f"<p>{escape(' '.join(notes))}</p></div>"
        )
        self.layout.display = None

    def hide(self) -> None:
        self.text.value, self.layout.display, self.changes = "", "none", {}


def _public_values(schema: Schema) -> Iterator[tuple[str, str]]:
    """Categories come first, because they are the most likely to reveal someone."""
    yield schema.outcome, ", ".join(schema.labels) or _about(schema.outcome_scale)
    if schema.sensitive:
        yield ", ".join(schema.group_columns), ", ".join(schema.groups)
    yield from ((name, ", ".join(values)) for name, values in schema.categories)
    yield from ((name, _about(scale)) for name, scale in schema.numbers)


def _about(scale: Any) -> str:
    mean, deviation = plain_scale(scale)
    return f"about {mean} ± {deviation}{' days' if isinstance(mean, str) else ''}"
