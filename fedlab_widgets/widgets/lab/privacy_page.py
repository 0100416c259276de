"""The Privacy page: what leaves each client, who sees it, and whether epsilon covers it."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from html import escape

import ipywidgets as w

from ...core.errors import BadInput
from ...core.events import Event
from ...core.language import translate
from ...experiments.experiment import Experiment
from ...runs.notices import Notices
from ...runs.privacy.privacy_report import privacy_report
from ..state.settings.menu_words import in_menu_words


class PrivacyPage(w.HTML):
    """The privacy report of a run, or of settings that have not been run."""

    def show(self, e: Experiment, events: Sequence[Event] = ()) -> None:
        """Report on the run with these events; without any, on what the experiment would send."""
        about = "What the selected run sent." if events else "What a run with the current settings would send."
        notes = "".join(f"<p>{escape(translate('Note: {text}.', text=in_menu_words(text, e)))}</p>"
                        for text in Notices(events).privacy_notes)
        try:
            report = replace(privacy_report(e, events), notes=())   # they stand above it, in the menus' words
            self.value = (f'<p>{about}</p>{notes}<div role="region" aria-label="Privacy report" tabindex="0" '
                          f'style="overflow-x:auto">{report._repr_html_()}</div>')
        except BadInput as error:
            self.value = f"<p>{escape(in_menu_words(str(error), e))}</p>"
