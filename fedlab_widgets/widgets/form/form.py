"""The form: every field of an experiment as a control, made from the schema, in the order of a round."""

from __future__ import annotations

from functools import cached_property, partial
from typing import TYPE_CHECKING

import ipywidgets as w
import traitlets

from ...core.errors import BadInput
from ...core.spec.part import WATCHERS
from ...experiments.experiment import Experiment
from ...experiments.labels import capitalised
from ...experiments.paths import has_path, owner_at
from ..kit import field_texts
from ..kit.closing import close_all
from ..kit.style import Names
from ..state.settings.settings import Settings
from .fields import Field, Node
from .form_state import SECTIONS, FormState

if TYPE_CHECKING:   # a lab opens with its form closed, and without the recipes and parts of its menus
    from .section import Section
    from .task_field import TaskField


class Form(w.VBox):
    """A lab's settings as a form.

    Args:
        settings: Those that it shows and edits.
        show: The paths of the only settings to show. Raises BadInput for one that is no setting.

    >>> form = Form(Settings(Experiment()))
    >>> form.field("rounds").control.value = 0
    >>> form.settings.experiment.rounds, form.settings.problem[:25]
    (30, 'rounds = 0 is not allowed')
    """

    upload = traitlets.Any()   # the panel for the user's file while it is open, which the lab shows

    def __init__(self, settings: Settings, show: tuple[str, ...] = ()):
        self.settings, self.host, self.only = settings, FormState(settings), show
        self._titles = {self._title(path): (path,) for path in show} or {
            title: paths or self._rest() for title, paths in SECTIONS.items()}
        super().__init__()
        self.add_class("fl-form")
        self.settings.observe(self._follow, "revision")
        self.settings.observe(self._follow_lock, "is_locked")
        self.settings.observe(self._ask_for_data, "awaited_data")
        WATCHERS.add(self)

    @cached_property
    def sections(self) -> dict[str, Section]:
        """The lines of the form by their titles, made when somebody wants to see them."""
        from .method import Method
        from .remedies import Remedies
        from .section import Section
        from .task_field import TaskField

        makers = {"method": Method, "fairness": Remedies,
                  "task": partial(TaskField, on_upload=partial(self.set_trait, "upload"))}
        made = {title: Section(self.host, title, paths, makers) for title, paths in self._titles.items()}
        for section in made.values():
            section.show()
            if self.only:
                section.toggle()
        return made

    def unfold(self) -> None:
        """Put the lines into the page."""
        if not self.children:
            self.children = (*(section.box for section in self.sections.values()), Names())

    def refresh(self) -> None:
        """Read the catalogue again: new parts are in the dropdowns, and parts that were defined again are taken."""
        with self.host.mutex, self.host.silence():
            for node in self._built():
                node.refresh()
            problem = self.settings.refresh()
            self._follow()
            if problem:
                self.settings.problem = problem

    @property
    def task_field(self) -> TaskField | None:
        """The dataset's field, once it has been built."""
        return next((node for node in self._built() if hasattr(node, "apply_pending")), None)

    def reveal(self, path: str) -> None:
        """Open the line in which a setting stands."""
        for section in self.sections.values():
            if path.split(".")[0] in [p.split(".")[0] for p in section.paths] and not section.open:
                section.toggle()
                return

    def _title(self, path: str) -> str:
        """What the line of a single setting is called. Raises BadInput for a path that an experiment has not."""
        if not has_path(self.host.experiment, path):
            raise BadInput(f"show = {path!r} is not a setting of an experiment; use paths such as 'partition' or "
                           "'local.lr'")
        owner, name = owner_at(self.host.experiment, path)
        return capitalised(field_texts.label(type(owner), name))

    def fields(self) -> list[Field]:
        """Every field there is now, sections that were never opened included."""
        for section in self.sections.values():
            section.build()
        return [leaf for node in self._built() for leaf in node.leaves()]

    def field(self, path: str) -> Field:
        """The field at a dotted path. Raises BadInput for a path that has none now."""
        likely = [section for section in self.sections.values() if path in section.paths]   # building all is slow
        for section in (*likely, *self.sections.values()):
            for leaf in (leaf for node in section.build() for leaf in node.leaves()):
                if leaf.path == path:
                    return leaf
        raise BadInput(f"{path!r} has no field in the form; the fields are "
                       f"{', '.join(f.path for f in self.fields())}")

    def close(self) -> None:
        """Close the form with all that is in it."""
        if self.comm is not None:
            super().close()
            WATCHERS.discard(self)
            close_all(self)

    def _follow(self, _: object = None) -> None:
        """Show the experiment as it is now, and what waits."""
        for section in vars(self).get("sections", {}).values():
            section.show()

    def _follow_lock(self, _: object) -> None:
        for node in self._built():
            node.lock(self.settings.is_locked)

    def _ask_for_data(self, _: object) -> None:
        if self.task_field or self.settings.awaited_data:
            self.field("task").show(self.settings.experiment.task)

    def _rest(self) -> tuple[str, ...]:
        """The fields of an experiment that have no other place."""
        named = {path for paths in SECTIONS.values() for path in paths}
        return tuple(name for name in Experiment.model_fields if name not in named)

    def _built(self) -> list[Node]:
        return [node for section in vars(self).get("sections", {}).values() for node in section.nodes]
