"""One box for search and natural-language requests: it finds methods, parts and settings, and applies requests.

The lab builds the box as it opens, so the vocabulary and the recipes are imported only when somebody types.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from html import escape
from threading import Thread
from typing import TYPE_CHECKING, Any

import anywidget
import traitlets

from ...core.errors import BadInput
from ...core.language import for_the_page, language, speaking, translate, translate_label
from ...core.spec.part import Part, catalogue, paths_in
from ...core.threads import aside
from ...core.user_code.cpu_only import cpu_only
from ...experiments import labels
from ...experiments.experiment import Experiment
from ...experiments.paths import has_path, slot_path, value_at
from ...runs.preparation import ready
from ..kit import field_texts
from ..kit.explain import files
from ..kit.field_types import required_values
from ..state.baselines import baselines_for
from ..state.run_options import RunOptions, short_options
from ..state.settings.advice import more_clients
from ..state.settings.menu_words import in_menu_words
from ..state.settings.settings import Settings

if TYPE_CHECKING:
    from ...experiments.wishes.search import Hit
    from ...experiments.wishes.wish import Change, Wish
    from ..state.settings.derivation import Choices

REQUEST = "request"   # the key of the row that applies the text as a request
RUN_IN_PROGRESS = "A run is in progress. Stop it or wait for it to finish."


class Search(anywidget.AnyWidget):
    """A combobox whose results and replies float over the page. Nothing that it does starts a run.

    Args:
        settings: Those that it changes.
        reveal: Called with the path of a setting, or the name of a plot, that the user picked.
        options: The lab's, for requests such as "train on the GPU" and "compare with centralised training".

    >>> box = Search(Settings(Experiment()), print, RunOptions())
    >>> box.ask("20 clients, Krum, central DP")
    >>> box.choices[0]
    'Keep Krum, use DP-SGD'
    >>> box.pick(0)
    >>> box.settings.experiment.local.epsilon
    3.0
    """

    _esm, _css = files("language.js", "search.js"), files("search.css")
    sentences: traitlets.Dict = traitlets.Dict().tag(sync=True)
    results: traitlets.Dict = traitlets.Dict().tag(sync=True)   # {"query": text, "rows": [[key, label, kind, about]]}
    said = traitlets.Unicode("").tag(sync=True)   # the reply, as HTML
    choices: traitlets.List = traitlets.List().tag(sync=True)   # the labels of the reply's buttons
    undoable = traitlets.Bool(False).tag(sync=True)

    def __init__(self, settings: Settings, reveal: Callable[[str], Any], options: RunOptions) -> None:
        super().__init__(sentences=for_the_page())
        self.settings, self.reveal, self.options, self.language = settings, reveal, options, language()
        self.thread: Thread | None = None
        self._before: tuple[Choices, Any, Any] = settings.choices, None, None   # and the device and baseline
        self._actions: list[Callable[[], str]] = []
        self._hits: dict[str, Hit] = {}
        self.on_msg(self._received)
        settings.observe(self._dismiss, "experiment")

    def find(self, text: str) -> list[tuple[str, str, str, str]]:
        """The rows (key, label, kind, description) for a text. Enter takes the first."""
        from ...experiments.wishes.search import NAMED, search

        with speaking(self.language):
            hits = search(text)
            self._hits = {hit.key: hit for hit in hits}
            rows = [*self._supplied(text), *(hit[:4] for hit in hits)]
            preview = self._preview(text)
            request = (REQUEST, f"“{text.strip()}”", translate("Request"), preview or translate("Not understood"))
        if not rows or preview and hits and hits[0].score < NAMED:
            return [request, *rows]
        return [*rows, request] if preview else rows

    def submit(self, text: str) -> None:
        """What Enter does: take the first row for the text."""
        key = self.find(text)[0][0]
        self.ask(text) if key == REQUEST else self.choose(key)

    def ask(self, text: str) -> None:
        """Apply a natural-language request."""
        from ...experiments.wishes.wish import interpret

        self._reply(lambda: self._grant(partial(interpret, text, suit_privacy=True)))

    def choose(self, key: str) -> None:
        """Set the method or part with this key, or show the setting or plot."""
        self._reply(lambda: self._chosen(key))

    def pick(self, index: int) -> None:
        """Take one of the `choices`."""
        if 0 <= index < len(self._actions):
            self._reply(self._actions[index])

    def undo(self) -> None:
        """Go back to the settings before the last change made here."""
        if self.undoable:
            self._reply(self._undone)

    def _received(self, _widget: object, message: object, _buffers: object) -> None:
        if not isinstance(message, dict) or self.thread and self.thread.is_alive():
            return
        kind, value = message.get("kind"), message.get("value")
        if kind == "find":
            self.results = {"query": value, "rows": self.find(str(value)) if str(value).strip() else []}
        elif kind in ("submit", "ask"):   # a language model may take a minute
            self._dismiss()
            self.said = _paragraph("…")
            self.thread = aside(self.submit if kind == "submit" else self.ask, str(value))
        elif kind == "choose":
            self.choose(str(value))
        elif kind == "pick" and isinstance(value, int):
            self.pick(value)
        elif kind == "undo":
            self.undo()

    def _dismiss(self, _: object = None) -> None:
        with self.hold_sync():
            self.said, self.choices, self.undoable, self._actions = "", [], False, []

    def _reply(self, action: Callable[[], str]) -> None:
        """Do something and show what came of it."""
        undoable = self.undoable
        self._dismiss()
        with speaking(self.language):
            try:
                self.said = action()
            except Exception as error:   # on a thread nobody would see it
                why = str(error) if isinstance(error, BadInput) else f"{type(error).__name__}: {error}"
                self.said, self.undoable = _paragraph(f"{translate('Nothing changed.')} {why}", wrong=True), undoable

    def _offer(self, choices: dict[str, Callable[[], str]]) -> None:
        self._actions, self.choices = [*choices.values()], [*choices]

    def _check_unlocked(self) -> None:
        if self.settings.is_locked:
            raise BadInput(translate(RUN_IN_PROGRESS))

    def _undone(self) -> str:
        self._check_unlocked()
        choices, device, baseline = self._before
        self.settings.restore(choices)
        if device is not None:
            self.options.device = device
        if baseline in self._baselines():
            self.options.baseline = baseline
        return ""

    def _grant(self, read: Callable[[Experiment], Wish]) -> str:
        """Apply what `read` makes of the current experiment, or offer the ways out of its conflict."""
        from ...experiments.wishes.wish import Conflict

        self._check_unlocked()
        before, current = self.settings.choices, self.settings.experiment
        try:
            found = read(current)
        except Conflict as conflict:
            self._offer({label: partial(self._apply, wish, before, current) for label, wish in conflict.choices})
            reason = labels.capitalised(in_menu_words(conflict.reason, current))
            return _paragraph(translate("These settings cannot be combined. Choose what to keep:"), wrong=True) + (
                f"<p class=fl-search-note>{escape(reason)}.</p>")
        return self._apply(found, before, current)

    def _apply(self, found: Wish, before: Choices, current: Experiment) -> str:
        """Put a result into the form, which must still show `current`. Undo goes back to `before`."""
        from ...experiments.wishes.wish import EXAMPLE
        from ..state.settings.side_effects import also_changed

        self._check_unlocked()
        settings, new, notes = self.settings, found.experiment, [*found.notes]
        held = new.changed(**settings.fixed)
        if fixed := [labels.path_label(held, path) for path in settings.fixed if not _same_at(new, held, path)]:
            raise BadInput(translate("This lab keeps these settings fixed: {settings}.", settings=", ".join(fixed)))
        if found.changes and not new.task.at_sites:
            with cpu_only():
                ready(settings.adjusted(new)[0], None, "cpu")   # refuses what only the data can tell
        with settings.mutex:
            if settings.is_locked or self.settings.experiment != current:
                raise BadInput(translate("The settings changed in the meantime. Press Enter again."))
            if found.changes:
                settings.request(new, found._stated)
            device, moved = self._move(found.device, notes)
            baseline, compared = self._compare_with(found.baseline, notes)
            moved += compared
            self._before, self.undoable = (before, device, baseline), bool(found.changes or moved)
        now = settings.experiment
        if found.changes and (also := also_changed("name", new, new, now)):
            notes.append(also)
        self._offer({label: partial(self._apply, wish, before, now) for label, wish in found.choices})
        if new.privatise != before.experiment.privatise and (advice := more_clients(new)):
            notes.append(f"{advice[0]}.")
        if found.unknown and not (found.changes or moved or found.choices):
            notes.append(translate("Nothing changed. Try “{example}”.", example=EXAMPLE))
        elif not (found.changes or found.device or found.notes or found.skipped or found.baseline is not None):
            notes.append(translate("The settings already match."))
        problems = [translate("Not understood: {words}.", words=", ".join(found.unknown))] * bool(found.unknown)
        problems += [translate("Not applied: “{clause}”.", clause=clause) for clause in found.skipped]
        return "".join([_paragraph(" ".join(problems), wrong=True) if problems else "",
                        _listed(new, found.changes, moved), *map(_paragraph, notes)])

    def _move(self, wanted: str | None, notes: list[str]) -> tuple[Any, str]:
        """Choose a device. Returns the one before and the change as HTML, or (None, "") with a note on why not."""
        if wanted is None:
            return None, ""
        offered = [value for _, value in short_options()]
        fitting = [value for value in offered if value == wanted
                   or wanted == "cuda" and value not in ("auto", "cpu", "cluster")]
        if not fitting:
            notes.append(translate("No such GPU is available, so the device stays as it is."))
            return None, ""
        before, self.options.device = self.options.device, fitting[0]
        return before, _change(translate_label("Device"), str(before), fitting[0])

    def _baselines(self) -> dict[str, str]:
        labels = {"": "Previous run"} | baselines_for(self.settings.experiment)
        return {key: translate(label) for key, label in labels.items()}

    def _compare_with(self, wanted: str | None, notes: list[str]) -> tuple[str | None, str]:
        """Choose a baseline. Returns the one before and the change as HTML, or (None, "") with a note on why not."""
        if wanted is None:
            return None, ""
        offered = self._baselines()
        if wanted not in offered:
            notes.append(translate("That baseline is not available for these settings."))
            return None, ""
        before, self.options.baseline = self.options.baseline, wanted
        return before, _change(translate("Baseline"), offered.get(before, offered[""]), offered[wanted])

    def _chosen(self, key: str) -> str:
        slot, is_entry, name = key.partition("/")
        if not is_entry:
            return self._show_setting(key)
        if slot == "view":
            self.reveal(name)
            return ""
        if slot == "paper":
            from ...experiments.demonstrations.papers import papers
            from .paper_reply import paper_reply

            return paper_reply(papers()[name])
        self._check_unlocked()
        if slot == "method":
            return self._set_method(name)
        if supplied := self.settings.supplied(slot).get(name):
            return self._set_supplied(slot, supplied)
        return self._set_part(catalogue(slot)[name])

    def _set_method(self, name: str) -> str:
        from ...experiments.demonstrations.book import demonstration_of
        from ...experiments.demonstrations.papers import paper_of
        from ...experiments.recipes import BOOK
        from .paper_reply import notebook_line

        before, choices = self.settings.experiment, self.settings.choices
        self.settings.last = "method"   # which the lab offers to demonstrate
        self.settings.choose_method(name)
        is_waiting = self.settings.held_at("method") == name   # the lab offers ways out, and the demonstration
        if self.settings.experiment.name != name and not is_waiting:
            raise BadInput(self.settings.problem)
        self._before, self.undoable = (choices, None, None), self.settings.experiment != before
        way_out = translate("It does not fit the present settings. Show me where this matters replaces them.")
        return (f"<p><b>{escape(translate_label(labels.method_label(name)))}</b>: "
                f"{escape(labels.method_description(name))}</p>{notebook_line(paper_of(name))}"
                f"{_paragraph(way_out) if is_waiting and demonstration_of(BOOK[name]) else ''}"
                f"<p class=fl-search-note>{escape(BOOK[name].paper)}</p>")

    def _set_supplied(self, slot: str, part: Part) -> str:
        before, choices = self.settings.experiment, self.settings.choices
        if problem := self.settings.submit({slot: part}):
            raise BadInput(problem)
        self._before, self.undoable = (choices, None, None), True
        return f"<dl>{_change(labels.slot_label(slot), _value(getattr(before, slot)), _value(part))}</dl>"

    def _set_part(self, cls: type[Part]) -> str:
        from ...experiments.wishes.wish import with_part

        return self._grant(lambda experiment: with_part(experiment, cls, **required_values(cls)))

    def _show_setting(self, key: str) -> str:
        """Reveal a slot or field. For a field that no current part has, offer the parts that have it."""
        slot, _, name = key.partition(".")
        hit, name = self._hits.get(key), name.rpartition(".")[2]
        if not hit or not hit.owners:
            self.reveal(slot_path(key) if key != "evaluate" else "evaluate.every")
            return ""
        for path, part in paths_in(self.settings.experiment):
            if type(part) in hit.owners:
                self.reveal(f"{path}.{name}")
                return ""
        owners = sorted(hit.owners, key=lambda cls: (cls.name not in ("central_dp", "local_dp", "sgd"), cls.name))[:3]
        self._offer({translate("Use {part}", part=field_texts.title(cls)): partial(self._set_part, cls)
                     for cls in owners})
        return _paragraph(translate("“{setting}” does not apply to the current choice of “{slot}”.", setting=hit.label,
                                    slot=translate_label(labels.slot_label(slot))))

    def _supplied(self, text: str) -> list[tuple[str, str, str, str]]:
        """The user's own models, functions and data whose name contains the text."""
        return [(f"{slot}/{key}", labels.part_label(part), translate_label(labels.slot_label(slot)),
                 translate("Your own")) for slot in ("task", "partition", "net", "local", "aggregate")
                for key, part in self.settings.supplied(slot).items()
                if text.strip().lower() in labels.part_label(part).lower()][:3]

    def _preview(self, text: str) -> str:
        """What the text would set as a request, in one line; "" if it would set nothing."""
        from ...experiments.wishes.wish import Conflict, interpret

        try:
            found = interpret(text, self.settings.experiment, model="", suit_privacy=True)
        except Conflict:
            return translate("These settings conflict. Press Enter to choose what to keep.")
        except BadInput as error:
            return str(error)
        said = [f"{_label(found.experiment, change.path)}: {_value(change.after)}" for change in found.changes]
        said += [f"{translate_label('Device')}: {found.device}"] if found.device else []
        if found.baseline is not None:
            said.append(f"{translate('Baseline')}: {self._baselines().get(found.baseline, found.baseline)}")
        said += found.notes if found.choices and not found.changes else []   # so Enter asks, and takes no search result
        return " · ".join(said) or ("" if found.unknown or found.skipped else translate("The settings already match."))


def _same_at(one: Experiment, other: Experiment, path: str) -> bool:
    return has_path(one, path) and value_at(one, path) == value_at(other, path)


def _label(experiment: Experiment, path: str) -> str:
    return translate_label("Method" if path == "name" else labels.path_label(experiment, path))


def _value(value: object, defaults: bool = False) -> str:
    """A value in a few words. With `defaults`, a part that has only default settings lists those."""
    if isinstance(value, tuple) and any(isinstance(item, Part) for item in value):
        return "; ".join(map(field_texts.brief, value))
    if isinstance(value, str):
        return labels.method_label(value)
    return field_texts.brief(value, defaults and isinstance(value, Part) and not field_texts.settings(value))


def _change(label: str, before: str, after: str) -> str:
    return f"<dd>{escape(label)}: {escape(before)} → <b>{escape(after)}</b></dd>"


def _listed(experiment: Experiment, changes: tuple[Change, ...], moved: str) -> str:
    """Each reason once, and beneath it what it changed."""
    lines: dict[str, str] = {}
    for change in changes:
        lines[change.why] = lines.get(change.why, "") + _change(
            _label(experiment, change.path), _value(change.before), _value(change.after, defaults=True))
    listed = "".join(f"<dt>{escape(translate(why))}</dt>{said}" for why, said in lines.items()) + moved
    return f"<dl>{listed}</dl>" if listed else ""


def _paragraph(text: str, wrong: bool = False) -> str:
    return f"<p{' class=fl-search-wrong' * wrong}>{escape(text)}</p>"
