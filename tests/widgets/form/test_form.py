"""The form without a browser: driven as the page drives it, by the values of controls and by clicks."""

import re
import threading

import ipywidgets as w
import pytest
from pydantic import Field as SpecField
from pydantic import model_validator

import fedlab_widgets as fl
from fedlab_widgets.core.spec.part import _CATALOGUE, WATCHERS, Part, catalogue
from fedlab_widgets.experiments.experiment import Evaluation
from fedlab_widgets.experiments.methods.recipes import is_method
from fedlab_widgets.experiments.paths import differences, value_at
from fedlab_widgets.experiments.recipes import BOOK
from fedlab_widgets.experiments.supplied import hidden_fields
from fedlab_widgets.parts.task.benchmarks.downloadable import Downloadable
from fedlab_widgets.widgets.form.fields import Field, PartList
from fedlab_widgets.widgets.form.form_state import SECTIONS
from fedlab_widgets.widgets.kit import field_texts

from .driving import form_of
from .recipes import VARIED

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def made():
    """One form for all tests: its 500 widgets take longer to make than most tests to run."""
    form = form_of()
    form.fields()
    return form


@pytest.fixture
def form(made):
    """The form as if it had just been made, with the fields of all sections."""
    made.settings.is_locked = False
    made.settings.load(fl.Experiment())
    made.refresh()   # parts that a test entered are gone
    WATCHERS.add(made)
    yield made
    WATCHERS.clear()   # forms hear of every new part as long as they live, and ipywidgets keeps them alive


def typed(form, path, value):
    """What the page sends when somebody edits a control."""
    control = form.field(path).control
    if isinstance(control, (w.Dropdown, w.RadioButtons)):
        options = dict(control.options) if isinstance(control.options[0], tuple) else {o: o for o in control.options}
        control.set_state({"index": list(options.values()).index(value)})
    else:
        control.set_state({"value": value})


def added(form, path, name):
    """Choose a part in a list's dropdown and press Add."""
    typed(form, path, name)
    form.field(path).add.click()


def changes(before, after):
    """The paths at which two experiments differ."""
    return {path for path, _ in differences(before, after)}


def paths_of(spec, prefix=""):
    """Every path that a spec has, parts within parts included."""
    for name in type(spec).model_fields.keys() - {*hidden_fields(type(spec))}:
        value, path = getattr(spec, name), prefix + name
        if not isinstance(value, Evaluation):
            yield path
        if isinstance(value, (Part, Evaluation)):
            yield from paths_of(value, path + ".")


def tip(widget):
    return getattr(widget, "tooltip", None) or widget.description_tooltip   # ipywidgets 8 and 7


def classes(widget):
    return getattr(widget, "_dom_classes", ())


def walk(widget):
    yield widget
    for child in getattr(widget, "children", ()):
        yield from walk(child)


# Where each slot stands in an experiment, and what else makes its parts fit.
PLACES = {"sampler": "schedule.sampler", "correct": "local.correct", "evaluate": "evaluate.readings",
          "topology": "aggregate.topology", "oracle": "local.oracle"}
FITS = {("correct", "control_variate"): fl.recipe("scaffold"), ("correct", "dynamic_regulariser"): fl.recipe("feddyn"),
        ("privatise", "central_dp"): fl.recipe("dp-fedavg"), ("privatise", "adaptive_clip"): fl.recipe("dp-fedavg"),
        ("local", "vertical"): fl.recipe("vertical")}
FITS |= {("task", name): fl.Experiment(task=name) for name, cls in catalogue("task").items()
         if issubclass(cls, Downloadable)}   # choosing one in the menu waits for its download


def test_a_partition_by_columns_can_switch_to_named_columns(form):
    form.settings.load(fl.recipe("vertical"))
    typed(form, "partition.clients|columns", "columns")
    typed(form, "partition.columns", "age, race; occupation")
    assert form.settings.experiment.partition.columns == (("age", "race"), ("occupation",))


def test_every_field_of_an_experiment_has_a_control(form):
    there = {leaf.path for leaf in form.fields()}
    assert set(paths_of(form.settings.experiment)) <= there


def test_on_opening_there_are_lines_and_no_field():
    form = form_of()
    assert form.children == () and "sections" not in vars(form)   # nobody has looked
    form.unfold()
    lines = [c.description for c in walk(form) if isinstance(c, w.Button)]
    assert [line.split(":")[0] for line in lines] == [*SECTIONS]
    assert lines[0] == "Data: Adult; sensitive attribute sex, hidden from the model"
    assert not any(hasattr(c, "value") for c in walk(form) if not isinstance(c, w.HTML))


@pytest.mark.parametrize(("slot", "name"), [
    ("aggregate", "bucketing"), ("attack", "alie"), ("correct", "contrastive"), ("distribute", "own_models"),
    ("encode", "secure_aggregation"), ("evaluate", "writing"), ("fairness", "fair_thresholds"),
    ("local", "private_sgd"),
    ("net", "different_nets"), ("network", "access_lines"), ("oracle", "grr"), ("partition", "by_columns"),
    ("personalise", "few_shot"), ("privatise", "adaptive_clip"), ("probe", "property_inference"),
    ("sampler", "by_size"), ("schedule", "buffered_async"), ("server", "adaptive"), ("task", "cifar100"),
    ("task", "points"),
    ("topology", "attack_edges")])
def test_a_part_can_be_chosen_and_shows_its_fields(form, slot, name):
    nested = {"topology": "gossip", "oracle": "heavy-hitters"}
    form.settings.load(fl.recipe(nested[slot]) if slot in nested else FITS.get((slot, name), fl.Experiment()))
    path = PLACES.get(slot, slot)
    many = isinstance(form.field(path), PartList)
    if many:
        form.settings.load(form.settings.experiment.changed(**{path: ()}))
        added(form, path, name)
    else:
        typed(form, path, name)
    assert form.settings.problem == ""
    cls, there = catalogue(slot)[name], {leaf.path for leaf in form.fields()}
    at = f"{path}.0" if isinstance(value_at(form.settings.experiment, path), tuple) else path
    assert {f"{at}.{n}" for n in cls.model_fields if n not in hidden_fields(cls)} <= there
    if not many:
        assert form.field(path).says.value


@pytest.mark.release
@pytest.mark.parametrize(("slot", "name"), [
    (slot, name) for slot, shelf in sorted(catalogue().items()) for name in sorted(shelf)
    if (slot, name) not in field_texts.NOT_BY_HAND])
def test_every_part_can_be_chosen(form, slot, name):
    test_a_part_can_be_chosen_and_shows_its_fields(form, slot, name)


def test_every_control_in_the_page_belongs_to_a_field():
    form = form_of()
    form.unfold()
    for section in form.sections.values():
        section.button.click()
    owned = {control.model_id for leaf in form.fields() for control in (leaf.control, leaf.auto) if control}
    controls = [c for c in walk(form) if hasattr(c, "value") and not isinstance(c, w.HTML)]
    assert controls and {c.model_id for c in controls} <= owned


TEXTS = {"hidden": "32, 16", "batch": "16", "clip": "2.5",
         "clients": "0, 1, 2", "name": "mine", "delta": "0.001", "cap": "5", "malicious": "1, 4",
         "epsilon": "1.5", "groups": "2", "monitor": "loss", "patience": "3", "target": "0.9",
         "validation": "0.1", "adapt_steps": "3", "adapt_shots": "5", "reference_group": "Female"}


def another(leaf):
    """A value that the control does not hold, and that its field allows."""
    control = leaf.control
    if isinstance(control, w.Dropdown):
        return next(v for _, v in control.options if v != control.value)
    if isinstance(control, w.FloatText):
        return control.value + 1 if isinstance(leaf.kind.read(2.0), int) else control.value * 0.5 + 0.2
    return not control.value if isinstance(control, w.Checkbox) else TEXTS[leaf.path.rpartition(".")[2]]


def plain(form, experiment):
    """The paths of the fields that hold a value rather than a part, as far as they are given."""
    for leaf in form.fields():
        alternative = isinstance(leaf.control, w.FloatText) or leaf.path == "partition.columns"
        empty = alternative and value_at(experiment, leaf.path) is None
        if type(leaf) is Field and not empty:
            yield leaf.path


@pytest.mark.parametrize("experiment", [fl.Experiment(attack="sign_flip", encode="top_k"), fl.recipe("dp-fedavg")])
def test_changing_a_control_changes_exactly_its_path(form, experiment):
    form.settings.load(experiment)
    tried = 0
    for path in [*plain(form, experiment)]:
        typed(form, path, another(form.field(path)))
        if form.settings.problem:   # neighbours: what privacy needs of the mean, and partial work of the epochs
            assert ("raise local.epochs" in form.settings.problem if path == "local.stragglers" else
                    "privatise = CentralDP cannot" in form.settings.problem and path.startswith("aggregate.")
            ), form.settings.problem
            assert form.settings.experiment == experiment
        else:
            changed = re.sub(r"\.\d+\..*", "", path)   # a list as a whole
            assert changes(experiment, form.settings.experiment) == {changed}
        tried += 1
        form.settings.load(experiment)
    assert tried > 18


def test_a_refused_change_validates_it_twice_at_most(form, validated):
    typed(form, "rounds", 0)
    assert len(validated) <= 2 and form.settings.problem


def test_a_change_from_elsewhere_is_taken_or_leaves_all_as_it_was(form):
    typed(form, "partition.skew", 2.0)   # waits
    before = form.settings.problem
    assert form.settings.submit({"rounds": 0}).startswith("rounds = 0 is not allowed")
    assert form.settings.experiment == fl.Experiment() and form.settings.problem == before
    typed(form, "partition.skew", 0.5)
    assert form.settings.submit({"rounds": 3, "seed": 4}) == ""
    assert (form.settings.experiment.rounds, form.settings.experiment.seed) == (3, 4)


def test_a_bad_value_stays_typed_is_said_and_leaves_the_experiment(form):
    typed(form, "partition.skew", 2.0)
    leaf = form.field("partition.skew")
    assert form.settings.experiment == fl.Experiment() and leaf.control.value == 2.0
    assert form.settings.problem.startswith("partition.skew = 2.0 is not allowed: expected a number from 0 to 1")
    assert "from 0 to 1" in leaf.wrong.value and leaf.wrong in leaf.row.children
    typed(form, "rounds", 5)
    assert form.settings.experiment.rounds == 5 and leaf.control.value == 2.0 and form.settings.problem
    typed(form, "partition.skew", 0.5)
    assert form.settings.problem == "" and leaf.wrong is None and form.settings.experiment.partition.skew == 0.5


@pytest.mark.parametrize(("path", "text", "says"), [
    ("net.hidden", "64, many", "integer"), ("net.hidden", "", "at least one item"),
    ("local.batch", "few", "integer"), ("rounds", 1.5, "integer"), ("name", "a/b", "must begin"),
    ("schedule.clients", "0.5, x", "integer")])
def test_what_cannot_be_read_is_refused_in_words(form, path, text, says):
    typed(form, path, text)
    assert says in form.settings.problem and form.field(path).control.value == text
    assert form.settings.experiment == fl.Experiment()


def test_the_radio_clears_the_other_alternative_and_remembers(form):
    typed(form, "local.epochs", 3)
    typed(form, "local.epochs|steps", "steps")
    local = form.settings.experiment.local
    assert (local.epochs, local.steps) == (None, field_texts.STARTS["local.steps"])
    assert form.field("local.steps").box in form.field("local.epochs|steps").box.children
    typed(form, "local.steps", 7)
    typed(form, "local.epochs|steps", "epochs")
    assert (form.settings.experiment.local.epochs, form.settings.experiment.local.steps) == (3, None)


def test_target_epsilon(form):
    form.settings.load(fl.recipe("dp-fedavg").changed(**{"privatise.noise_multiplier": 1.0}))
    typed(form, "privatise.noise_multiplier|epsilon", "epsilon")
    assert form.settings.experiment.privatise.epsilon == 3.0
    assert form.settings.experiment.privatise.noise_multiplier is None
    assert form.sections["Privacy"].button.description == "Privacy: Central DP, clipping norm 0.5, ε 3, δ 1e-05"


def test_a_choice_sets_what_it_needs_and_says_so(form):
    typed(form, "privatise", "central_dp")
    assert form.settings.experiment.privatise == fl.CentralDP(noise_multiplier=None, epsilon=3.0)
    assert form.settings.problem == ""
    assert form.settings.experiment.aggregate.denominator == "expected"
    assert "This also set Aggregator to Mean" in form.field("privatise").says.value
    form.settings.load(fl.Experiment())
    added(form, "local.correct", "control_variate")
    assert form.settings.experiment.local.correct == (fl.ControlVariate(),) and form.settings.problem == ""
    assert form.settings.experiment.aggregate == fl.Mean()   # it needs nothing else


def test_noise_asks_for_clients_to_hide_among(form):
    typed(form, "privatise", "central_dp")
    more = form.field("privatise").advice
    assert more.description == "With 10 clients the noise dominates the updates: use 500"
    more.click()
    assert form.settings.experiment.partition.clients == 500 and form.field("privatise").advice is None


def test_what_is_set_stays_where_it_still_has_a_meaning(form):
    typed(form, "partition.clients", 50)
    typed(form, "partition", "dirichlet")
    assert form.settings.experiment.partition == fl.Dirichlet(clients=50)


def test_a_lesson_shows_what_it_needs_and_keeps_the_rest(refused):
    form = form_of(fl.Experiment(rounds=20), show=("partition", "local.lr"), fixed={"rounds": 20})
    form.unfold()
    titles = [c.description.split(":")[0] for c in walk(form) if "fl-section" in classes(c)]
    assert titles == ["Partition", "Learning rate"]
    typed(form, "partition", "iid")
    form.settings.submit({"rounds": 5})
    assert form.settings.experiment.rounds == 20 and form.settings.experiment.partition == fl.IID()
    refused(lambda: form_of(show=("aggregator",)).unfold(), "aggregator", "not a setting of an experiment")


def test_lists_of_parts_grow_and_shrink(form):
    added(form, "local.correct", "proximal")
    typed(form, "local.correct.0.mu", 0.5)
    assert form.settings.experiment.local.correct == (fl.Proximal(mu=0.5),)
    form.field("evaluate.readings").rows[1][2].click()
    assert [r.name for r in form.settings.experiment.evaluate.readings] == ["accuracy", "decomposition"]
    form.field("local.correct").rows[0][2].click()
    assert form.settings.experiment.local.correct == ()


@pytest.fixture
def own():
    @fl.part
    class LateShare(fl.Partition):
        """Deal by a rule of my own."""

        share: float = SpecField(ge=0, le=1, description="share of rows for the first client")

        def count(self, data):
            return 2

        def assign(self, data, key):
            raise NotImplementedError

    yield LateShare
    del _CATALOGUE["partition"]["late_share"]


def test_a_new_part_appears_after_refresh_even_with_a_field_without_a_default(form, own):
    form.refresh()
    typed(form, "partition", "late_share")
    assert form.settings.experiment.partition == own(share=1.0) and form.settings.problem == ""
    assert "Share of rows" in form.field("partition.share").word.sentence
    typed(form, "partition.share", 0.25)
    assert form.settings.experiment.partition.share == 0.25


@pytest.mark.parametrize("path", ["partition", "aggregate"])   # open from the start, and in a section opened before
def test_a_new_part_is_in_the_menus_of_an_open_form_at_once(form, path):
    control, base = form.field(path).control, {"partition": fl.Partition, "aggregate": fl.Aggregate}[path]
    try:
        fl.part(type("Sudden", (base,), {"__doc__": "A part from a cell."}))
        assert "sudden" in dict(control.options).values()
        assert control.value == getattr(form.settings.experiment, path).name
        assert form.settings.experiment == fl.Experiment()
    finally:
        _CATALOGUE[path].pop("sudden", None)


def test_a_part_that_is_defined_again_shows_its_new_fields(form, own):
    form.refresh()
    typed(form, "partition", "late_share")

    class LateShare(own):
        """Deal by another rule."""

        rest: bool = False

    fl.part(LateShare)
    form.refresh()
    assert form.settings.experiment.partition.rest is False and type(form.settings.experiment.partition) is LateShare
    typed(form, "partition.rest", True)
    assert form.settings.experiment.partition.rest is True


def test_a_change_on_another_thread_waits_while_the_form_sets_its_controls(form):
    control = form.field("rounds").control
    with form.host.silence():
        worker = threading.Thread(target=control.set_state, args=({"value": 7},))
        worker.start()
        worker.join(0.2)
        assert form.settings.experiment.rounds == 30
    worker.join(5)
    assert form.settings.experiment.rounds == 7 and not worker.is_alive()


def test_a_broken_validator_is_said_and_raises_nothing(form):
    @fl.part
    class Brittle(fl.Partition):
        """Falls over when it is made."""

        clients: int = 3

        @model_validator(mode="after")
        def _fall(self):
            raise TypeError("no luck")

        def count(self, data):
            return 3

        def assign(self, data, key):
            raise NotImplementedError

    try:
        form.refresh()
        typed(form, "partition", "brittle")
        assert "no luck" in form.settings.problem and form.settings.experiment == fl.Experiment()
    finally:
        del _CATALOGUE["partition"]["brittle"]


@pytest.mark.parametrize("name", VARIED)
def test_show_sets_and_explains_every_control_and_changes_nothing(form, name):
    experiment, seen = fl.recipe(name), []
    hear = lambda change: seen.append(change["new"])   # noqa: E731
    form.settings.observe(hear, "experiment")
    form.settings.load(experiment)
    form.settings.unobserve(hear, "experiment")
    assert form.settings.experiment is experiment and seen in ([], [experiment])
    assert form.field("rounds").control.value == experiment.rounds
    assert form.field("method").control.value == name
    for path in plain(form, experiment):
        leaf = form.field(path)
        value = leaf.kind.read(leaf.control.value)
        assert (tuple(value) if isinstance(value, list) else value) == value_at(experiment, path), path
    for leaf in form.fields():
        first, example, lesson = tip(leaf.control).split("\n")[:3]
        assert leaf.control.description and len(first) > 5, leaf.path
        assert example.startswith("Example: ") and lesson.startswith("Try: "), leaf.path


@pytest.mark.release
@pytest.mark.parametrize("name", BOOK)
def test_every_recipe_can_be_shown(form, name):
    test_show_sets_and_explains_every_control_and_changes_nothing(form, name)


def test_nets_of_ones_own_stay_and_a_method_that_cannot_train_them_is_refused(form):
    form.settings.load(mine := fl.recipe("fedmd").changed(net=["logistic", "mlp"]))
    typed(form, "method", "local-only")
    assert form.settings.experiment.net == mine.net
    typed(form, "method", "fedavg")
    assert not form.settings.problem and form.settings.experiment.net == mine.net
    typed(form, "method", "fedproto")
    assert form.settings.experiment.problems() and form.settings.experiment.net == mine.net


def test_the_method_says_what_was_changed_since(form):
    typed(form, "method", "fedprox")
    assert form.settings.experiment.local.correct == (fl.Proximal(mu=0.01),)
    typed(form, "aggregate", "median")
    assert "Differs from the recipe in: Aggregator." in form.field("method").says.value
    form.settings.load(form.settings.experiment.changed(name="my own"))
    assert form.field("method").control.value == "my own"


def test_summaries_follow(form):
    said = {title: section.button.description for title, section in form.sections.items()}
    assert said["Privacy"] == "Privacy: none" and said["Attack"] == "Attack: none, all clients are honest"
    form.settings.load(fl.recipe("dp-fedavg"))
    assert form.sections["Privacy"].button.description == (
        "Privacy: Central DP, clipping norm 0.5, ε 4, δ 1e-05")
    typed(form, "attack", "sign_flip")
    assert form.sections["Attack"].button.description == "Attack: Sign flipping, 20% malicious, scale 10"
    for ids, who in (((9,), "client 9"), ((1, 4), "clients 1 and 4"), ((1, 2, 4), "clients 1, 2 and 4")):
        form.settings.load(form.settings.experiment.changed(**{"attack.malicious": ids}))
        assert f"Sign flipping, malicious {who}," in form.sections["Attack"].button.description
    typed(form, "privatise.clip", -1.0)
    assert "needs another value" in form.sections["Privacy"].button.description


def test_the_slider_and_the_number_follow_each_other(form):
    leaf = form.field("partition.skew")
    leaf.slider.set_state({"position": 0.25})
    assert form.settings.experiment.partition.skew == 0.25 and leaf.control.value == 0.25
    typed(form, "partition.skew", 0.5)
    assert leaf.slider.position == 0.5 and leaf.slider.said == "0.5"
    typed(form, "partition", "dirichlet")
    alpha = form.field("partition.alpha")
    typed(form, "partition.alpha", 0.001)
    assert form.settings.experiment.partition.alpha == 0.001 and alpha.slider.position == 0
    for number in (0.01, 0.1, 3.0, 1000.0):
        assert alpha.scale.number(alpha.scale.position(number)) == number


def test_lock_disables_every_control_and_unlock_frees_it(form):
    form.fields()
    form.settings.is_locked = True
    form.settings.load(fl.recipe("scaffold").changed(partition="dirichlet", attack="sign_flip"))
    assert all(leaf.control.disabled for leaf in form.fields())
    assert all(b.disabled for leaf in form.fields() if isinstance(leaf, PartList) for *_, b in leaf.rows)
    form.settings.is_locked = False
    assert not any(leaf.control.disabled for leaf in form.fields())


def test_closed_sections_cost_nothing_and_old_fields_are_closed():
    form = form_of()
    assert not any(section.nodes for section in form.sections.values())
    old = form.field("partition.skew").control
    typed(form, "partition", "iid")
    assert old.comm is None


@pytest.mark.parametrize(("recipes", "step"), [
    (("scaffold", "dp-fedavg", "vertical"), 1), pytest.param(BOOK, 17, marks=pytest.mark.release)])
def test_no_method_leaves_a_setting_behind(recipes, step):
    own, names = fl.Experiment().changed(**{"partition.clients": 50, "local.lr": 0.07}), [*filter(is_method, recipes)]
    form = form_of(own)
    for pair in zip(names, names[step:] + names[:step], strict=True):
        for name in (*pair, "fedavg"):
            form.settings.choose_method(name)
            # It is taken, or else it waits, with the reason.
            assert (form.settings.experiment.name == name) != bool(form.settings.problem), pair
        assert form.settings.experiment == own and not form.settings.problem, pair


def test_privacy_asks_for_epsilon_first_and_says_plainly_what_it_changed(form):
    typed(form, "privatise", "central_dp")
    assert "epsilon" in form.field("privatise").body.nodes[0].path
    assert "uniform weights, divided by the expected cohort" in form.field("privatise").says.value
