"""How the lab shows the optimiser's automatic numbers."""

from __future__ import annotations

from typing import Any

import ipywidgets as w

from ...core.language import numerals, translate
from ...core.spec.auto import AUTO
from ...experiments.automatic import automatic_changes
from ...experiments.experiment import Experiment
from ...experiments.paths import value_at
from ..kit import field_texts
from .form_state import FormState


def auto_checkbox(host: FormState, path: str, name: str) -> w.Checkbox:
    """The box beside a field that accepts "auto". Clearing it fixes the current number."""

    def toggled(change: Any) -> None:
        if not host.quiet:
            host.submit(path, AUTO if change.new else value_at(host.experiment, path))

    tooltip = translate("{setting}: set automatically", setting=name)
    box = w.Checkbox(description=AUTO, tooltip=tooltip, indent=False, layout=host.narrow)
    box.observe(toggled, "value")
    return box.add_class("fl-auto")


def automatic_numbers(former: Experiment, e: Experiment) -> str:
    """A sentence on the optimiser's automatic numbers that followed the choices, if any did."""
    optimiser = type(e.local.optimiser_in_force)
    texts = []
    for path, values in automatic_changes(former, e).items():
        label = field_texts.short_label(optimiser, path.rpartition(".")[2])
        before, after = (numerals(field_texts.brief(value)) for value in values)
        texts.append(f"{label} {before} → {after}")
    return translate("Adjusted automatically: {changes}.", changes="; ".join(texts)) if texts else ""
