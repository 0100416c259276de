"""The form: every field of an experiment as a control, made from the schema, in the order of a round."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property, partial
from typing import TYPE_CHECKING, Any

import ipywidgets as w
import traitlets

from ...core.errors import BadInput
from ...core.spec.part import WATCHERS
from ...core.user_code.user_objects import map_objects
from ...experiments.experiment import Experiment
from ..kit import field_texts
from ..kit.closing import close_all
from ..kit.style import Names
from .fields import Field, Node
from .form_state import SECTIONS, USUAL, FormState, value_at
from .user_code import current_version, listed_version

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

    def __init__(self, experiment: Experiment | None = None, show: tuple[str, ...] = (),
                 fixed: Mapping[str, Any] | None = None, search: bool = True, hands_over_upload: bool = False,
                 **keys):
        self._searches = search and not show   # a lab has its own search box
        self._on_upload = partial(self.set_trait, "upload") if hands_over_upload else None
        self.host, self.before, self.only = FormState(self._accepted, fixed), {}, show
        super().__init__(**keys)
        self.add_class("fl-form")
        self.show(experiment or USUAL)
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
            search = [Search(self)] if self._searches else []
            self.children = (*search, *(section.box for section in self.sections.values()), Names())

    def _repr_mimebundle_(self, **kwargs):
        self.unfold()
        return super()._repr_mimebundle_(**kwargs)

    def show(self, experiment: Experiment) -> None:
        """Set all controls from an experiment; what was typed and refused is forgotten."""
        with self.host.mutex:
            self.host.waiting.clear()
            if experiment.name != self.host.experiment.name:
                self.before = {}
            if self.task_field:
                self.task_field.forget(experiment.task)
            self.host.experiment = experiment
            self._accepted()

    def submit(self, changes: dict[str, Any]) -> str:
        """Apply changes by dotted path, as a user would. "" where they are taken; else why not, and nothing changes."""
        return self.host.submit_all(changes, "", waits=False)

    def lock(self, locked: bool) -> None:
        """Disable the controls while a run goes; lines can still be opened."""
        self.host.locked = bool(locked)
        for node in self._built():
            node.lock(self.host.locked)

    def refresh(self) -> None:
        """Read the catalogue again: new parts are in the dropdowns, and parts that were defined again are taken."""
        with self.host.mutex, self.host.silence():
            for node in self._built():
                node.refresh()
            new, problem = self.host.tried({})
            if (new := map_objects(new or self.host.experiment, listed_version)) != self.host.experiment:
                self.host.experiment = new
            self._accepted()
            if problem:
                self.problem = problem

    @property
    def task_field(self) -> TaskField | None:
        """The dataset's field, once it has been built."""
        return next((node for node in self._built() if hasattr(node, "apply_pending")), None)

    def current(self) -> Experiment:
        """The experiment to run, with the user's file and code as they are now.

        Raises BadInput if an edit cannot be applied.
        """
        if self.task_field and not self.host.locked:
            self.task_field.apply_pending()
        experiment = map_objects(self.host.experiment, current_version)   # unlocked: it refreshes every open form
        if experiment is not self.host.experiment:
            with self.host.mutex:
                self.host.experiment = experiment
                self._accepted()
        return experiment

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
        if change.new is not self.host.experiment:
            self.show(change.new)

    def _rest(self) -> tuple[str, ...]:
        """The fields of an experiment that have no other place."""
        named = {path for paths in SECTIONS.values() for path in paths}
        return tuple(name for name in Experiment.model_fields if name not in named)

    def _built(self) -> list[Node]:
        return [node for section in vars(self).get("sections", {}).values() for node in section.nodes]

    def _accepted(self) -> None:
        """Show the experiment as it is now, and what waits."""
        self.host.remember_supplied()
        for section in vars(self).get("sections", {}).values():
            section.show()
        self.problem = " ".join(dict.fromkeys(text for _, text in self.host.waiting.values()))
        self.experiment = self.host.experiment

    def choose_method(self, name: str) -> None:
        """Replace the method with a recipe's or the user's own, and keep the setting."""
        from .method import choose

        self.before = choose(self.host, name, self.before)
