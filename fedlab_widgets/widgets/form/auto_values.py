"""How the lab shows the optimiser's automatic numbers."""

from __future__ import annotations

import ipywidgets as w

from ...core.language import translate
from ...core.spec.auto import AUTO
from ...experiments.paths import value_at
from .form_state import FormState


def auto_checkbox(host: FormState, path: str, name: str) -> w.Checkbox:
    """The box beside a field that accepts "auto". Clearing it fixes the current number."""
    tooltip = translate("{setting}: set automatically", setting=name)
    box = w.Checkbox(description=AUTO, tooltip=tooltip, indent=False, layout=host.narrow)
    host.on_edit(box, lambda is_auto: host.submit(path, AUTO if is_auto else value_at(host.experiment, path)))
    return box.add_class("fl-auto")
