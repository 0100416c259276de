"""Says what Start will download and compute for a pretrained backbone, before it does."""

from __future__ import annotations

from html import escape

import ipywidgets as w

from ...core.errors import BadInput
from ...core.language import language, numerals, speaking, translate
from ...core.text import size
from ...core.threads import aside
from ...experiments.experiment import Experiment
from ..state.lab_state import LabState


class BackboneNotice(w.HTML):
    """One line, which is empty unless features are missing. It asks the Hub on a thread."""

    def __init__(self, state: LabState) -> None:
        super().__init__()
        self._state, self._language = state, language()
        self._wanted: object = None

    def flush(self) -> None:
        e, is_busy = self._state.settings.experiment, self._state.is_busy
        wanted = (e.net.cached_backbone, e.task) if e.net.cached_backbone and not is_busy else None
        if wanted == self._wanted:
            return
        self._wanted = wanted
        self.value = ""
        if wanted:
            aside(self._fill, e, wanted)

    def _fill(self, e: Experiment, wanted: object) -> None:
        try:
            with speaking(self._language):
                role, text = "status", _work_ahead(e)
        except BadInput as error:
            role, text = "alert", str(error)
        if text and wanted == self._wanted:
            self.value = f'<p role="{role}" style="margin:0 4px 4px;line-height:1.3">{escape(text)}</p>'


def _work_ahead(e: Experiment) -> str:
    from ...engine.samples.features import Features
    from ...readers.features.backbone_files import download_bytes

    features = Features.of(e)
    backbone, count = features.backbone, features.missing
    if not count:
        return ""
    if backbone.path and (download := download_bytes(backbone.path)):
        text = "The first run downloads {model} ({size}) from Hugging Face, and computes features for {n:,} samples."
        return translate(text, model=backbone.title, size=numerals(size(download)), n=count)
    return translate("The first run computes features for {n:,} samples with {model}.", model=backbone.title, n=count)
