"""The Examples menu of the lab."""

from __future__ import annotations

from collections.abc import Callable

import anywidget
import traitlets

from ...core.language import language, speaking, translate
from ...experiments.published_titles import TITLES
from ..kit.explain import files
from ..state.settings.quick_starts import STARTS, QuickStart


class ExamplesMenu(anywidget.AnyWidget):
    """A menu button that lists the examples and the published settings; `chosen` is called with the picked one."""

    _esm = files("examples.js")
    label = traitlets.Unicode("").tag(sync=True)
    entries: traitlets.List = traitlets.List().tag(sync=True)   # [title, description]
    disabled = traitlets.Bool(False).tag(sync=True)

    def __init__(self, chosen: Callable[[QuickStart], None]) -> None:
        examples = [[translate(example.title), translate(example.point)] for example in STARTS]
        published = [[translate("Reproduce: {title}", title=title), ""] for title in TITLES.values()]
        super().__init__(label=translate("Examples"), entries=[*examples, *published])
        self.chosen, self._language = chosen, language()
        self.on_msg(self._asked)

    def _asked(self, _widget: object, message: object, _buffers: object) -> None:
        if isinstance(message, dict) and message.get("index") in range(len(self.entries)):
            index = message["index"]
            self.chosen(STARTS[index] if index < len(STARTS) else self._published([*TITLES][index - len(STARTS)]))

    def _published(self, name: str) -> QuickStart:
        """The setting's first case. It has no baseline, and may take long, so the lab loads it without starting."""
        from ...experiments.published import SETTINGS  # imports parts that the lab does not otherwise need

        setting = SETTINGS[name]
        case = setting.cases[0]
        with speaking(self._language):
            point = translate("Published: {value:g}, as {measure}. Start runs one seed of the case “{case}”; "
                              "fl.reproduce(\"{name}\") runs all and lists the remaining differences. "
                              "Source: {source}.", value=case.published, measure=setting.measure.text, case=case.name,
                              name=name, source=setting.source)
        return QuickStart(setting.title, point, "", case.experiment)
