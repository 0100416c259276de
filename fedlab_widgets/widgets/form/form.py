"""The form: every field of an experiment as a control, made from the schema, in the order of a round."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property, partial
from typing import TYPE_CHECKING, Any

import ipywidgets as w
import traitlets

from ...core.errors import BadInput
from ...core.spec.part import WATCHERS
from ...experiments.experiment import Experiment
from ...experiments.paths import value_at
from ..kit import field_texts
from ..kit.closing import close_all
from ..kit.style import Names
from ..state.settings.settings import Settings
from ..state.settings.trial import USUAL
from .fields import Field, Node
from .form_state import SECTIONS, FormState

if TYPE_CHECKING:   # a lab opens with its form closed, and without the recipes and parts of its menus
    from .section import Section
    from .task_field import TaskField


class Form(w.VBox):
    """An experiment as a form. `experiment` is always a valid one; `problem` says what the last change lacks.

    >>> from fedlab_widgets.widgets.form.form import Form
    >>> form = Form()
    >>> form.field("rounds").control.value = 0
    >>> form.experiment.rounds, form.problem[:25]
    (30, 'rounds = 0 is not allowed')
    """

    experiment = traitlets.Any()
    problem = traitlets.Unicode("")
    upload = traitlets.Any()   # the panel for the user's file while it is open, if the form's owner shows it

    def __init__(self, experiment: Experiment | Settings | None = None, show: tuple[str, ...] = (),
                 fixed: Mapping[str, Any] | None = None, **keys):
        """With a lab's `Settings`, the lab has the search box, and shows the panel for a file."""
        in_lab = isinstance(experiment, Settings)
        self.settings = experiment if in_lab else Settings(experiment or USUAL, fixed)
        self.host, self.only = FormState(self.settings), show
        self._searches = not (in_lab or show)
        self._on_upload = partial(self.set_trait, "upload") if in_lab else None
        super().__init__(**keys)
        self.add_class("fl-form")
        self.settings.observe(self._follow, "revision")
        self.settings.observe(self._follow_lock, "is_locked")
        self.settings.observe(self._ask_for_data, "awaited_data")
        self._follow()
        WATCHERS.add(self)

    @cached_property
    def sections(self) -> dict[str, Section]:
        """The lines of the form by their titles, made when somebody wants to see them."""
        from .method import Method
        from .remedies import Remedies
        from .section import Section
        from .task_field import TaskField

        makers = {"method": lambda: Method(self.host, self.choose_method), "fairness": lambda: Remedies(self.host),
                  "task": lambda: TaskField(
            self.host, "task", field_texts.label(Experiment, "task"), field_texts.of_field(Experiment, "task"),
            self._on_upload)}
        titles = {self._title(path): (path,) for path in self.only} or {
            title: paths or self._rest() for title, paths in SECTIONS.items()}
        made = {title: Section(self.host, title, paths, makers) for title, paths in titles.items()}
        for section in made.values():
            section.show()
            if self.only:
                section.toggle()
        return made

    def unfold(self) -> None:
        """Put the lines into the page."""
        from .search import Search

        if not self.children:
            search = [Search(self.settings, self.reveal)] if self._searches else []
            self.children = (*search, *(section.box for section in self.sections.values()), Names())

    def _repr_mimebundle_(self, **kwargs):
        self.unfold()
        return super()._repr_mimebundle_(**kwargs)

    def show(self, experiment: Experiment) -> None:
        """Set all controls from an experiment; what was typed and refused is forgotten."""
        self.settings.load(experiment)

    def submit(self, changes: dict[str, Any]) -> str:
        """Apply changes by dotted path, as a user would. "" where they are taken; else why not, and nothing changes."""
        return self.settings.submit(changes)

    def choose_method(self, name: str) -> None:
        """Replace the method with a recipe's or the user's own, and keep the setting."""
        self.settings.choose_method(name)

    def refresh(self) -> None:
        """Read the catalogue again: new parts are in the dropdowns, and parts that were defined again are taken."""
        with self.host.mutex, self.host.silence():
            for node in self._built():
                node.refresh()
            problem = self.settings.refresh()
            self._follow()
            if problem:
                self.settings.problem = self.problem = problem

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

    def check_shown(self) -> None:
        """Raise BadInput if `show` has a path that is no setting."""
        for path in self.only:
            self._title(path)

    def _title(self, path: str) -> str:
        """What the line of a single setting is called. Raises BadInput for a path that an experiment has not."""
        try:
            value_at(self.host.experiment, path)
        except (AttributeError, IndexError):
            raise BadInput(f"show = {path!r} is not a setting of an experiment; use paths such as 'partition' or "
                           "'local.lr'") from None
        owner, _, name = path.rpartition(".")
        called = field_texts.label(type(value_at(self.host.experiment, owner) if owner else self.host.experiment), name)
        return called[:1].upper() + called[1:]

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

    @traitlets.observe("experiment")
    def _given(self, change) -> None:
        if change.new is not self.settings.experiment:
            self.show(change.new)

    def _follow(self, _: object = None) -> None:
        """Show the experiment as it is now, and what waits."""
        for section in vars(self).get("sections", {}).values():
            section.show()
        self.problem = self.settings.problem
        self.experiment = self.settings.experiment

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
