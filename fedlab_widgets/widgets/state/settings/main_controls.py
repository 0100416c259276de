"""The controls of the first screen: what each shows for an experiment, and the entries of its menus."""

from __future__ import annotations

import math
from typing import Any, NamedTuple, cast

from ....core.errors import BadInput
from ....core.language import translate, translate_label
from ....core.spec.auto import AUTO, auto_names
from ....core.spec.part import Part, built_in_name
from ....experiments.experiment import Experiment
from ....experiments.labels import EXAMPLES, method_label
from ....experiments.methods.identity import label_of_parts
from ....experiments.no_effect import idle_slots
from ....experiments.paths import clients_path, has_path, value_at, within
from ....experiments.privacy_choice import budget_of
from ....experiments.remedies import remedies
from ....parts.attack.base import attacker_count
from ....parts.partition.base import Partition
from ....parts.schedule.base import Sampler
from ....parts.schedule.samplers import AllClients, RoundRobin, UniformSampler
from ...kit import field_texts
from ...kit.field_texts import page
from ...kit.field_types import Scale, members, scale_of
from .privacy_questions import ANSWERS, DP_SGD, DP_SGD_LABELS, answers_of
from .trial import USUAL
from .user_code import OWN, menu_key

# Key -> (label, the glossary term that explains it).
CONTROLS = {"task": ("Dataset", "dataset"), "clients": ("Clients", "client"),
            "participation": ("Participation", "participation"), "partition": ("Partition", "non-IID"),
            "parameter": ("Parameter", "non-IID"), "device": ("Device", "device"), "rounds": ("Rounds", "round"),
            "method": ("Method", "method"), "aggregate": ("Aggregator", "aggregator"),
            "fairness": ("Fairness", "fairness mitigation"), "privatise": ("Privacy", "differential privacy"),
            "epsilon": ("ε", "privacy budget ε"), "attack": ("Attack", "malicious client"),
            "malicious": ("Malicious", "malicious client"), "epochs": ("Local epochs", "local epoch"),
            "encode": ("Compression", "compression"), "protect": ("Protect", "protected unit"),
            "trust": ("Trust", "trust model")}
# The controls of the first screen, and those that More reveals.
ROWS = (("task", "clients", "partition", "parameter", "method", "aggregate", "fairness", "privatise", "epsilon"),
        ("participation", "rounds", "epochs", "local.lr", "attack", "malicious", "encode", *ANSWERS, "device"))
PART_MENUS = ("aggregate", "fairness", "encode", "privatise", "attack")   # those that can conflict with a method
# What varying a control varies. Other data would score other samples, and other mechanisms protect other units.
AXES = {key: key for key in CONTROLS if key not in ("task", "device", *ANSWERS)} | {"privatise": "epsilon"}
# Privacy mechanisms that are parts of other slots, by their names in the Privacy menu.
PRIVATE_ELSEWHERE = {"private_sgd": "local", "secure_aggregation": "encode"}
RATIO_STOPS = (0.01, 0.02, 0.03, 0.05, 0.1, 0.2, 0.3, 0.5, 1.0, 2.0, 3.0, 5.0, 10.0, 20.0, 50.0, 100.0)
USUAL_NUMBERS: dict[str, tuple[float, ...]] = {
    "clients": (2, 5, 10, 20, 50, 100), "epsilon": (0.1, 0.3, 1, 3, 10, math.inf),
    "participation": (10, 20, 40, 60, 80, 100), "malicious": (0, 10, 20, 30, 40, 50), "epochs": (1, 2, 3, 5),
    "rounds": (1, 3, 10, 30, 100)}
FILE = "your file"   # in the Dataset menu; no part has a name with a blank
OFFER = "Your file…"
Entry = tuple[str, str, str]   # value, label, group


class Control(NamedTuple):
    """One control. `path` is the setting that it edits; without one it is read-only.

    `text` is the label of a menu's value, or the placeholder of an empty number. `stops` are a slider's values.
    """

    kind: str
    value: Any
    path: str = ""
    text: str = ""
    unit: str = ""
    stops: tuple[float, ...] = ()
    label: str = ""
    help: str = ""


def controls(e: Experiment, clients: int | None) -> dict[str, Control]:
    """Every control but the device. `clients` is their number, if the data have been partitioned."""
    count = clients_path(e.partition)
    clients = (value_at(e, count) or clients) if count else clients
    mitigations = list(remedies(e).values())
    private_at, private = privacy_part(e)
    share = _malicious_share(e, clients)
    method = translate("FedAvg (example)") if e.name in EXAMPLES else translate_label(method_label(e.name))
    method = translate_label(label_of_parts(e)) or method
    own = "" if built_in_name(e.local) else OWN + menu_key(e.local)
    is_baseline = bool(idle_slots(e)) and (e.aggregate, e.encode) == (USUAL.aggregate, USUAL.encode)
    return {
        "task": _menu("task", e.task), "clients": Control("number", clients, count),
        "participation": _participation(e, clients), "partition": _menu("partition", e.partition),
        "parameter": parameter_control(e.partition), "rounds": Control("number", e.rounds, "rounds"),
        "method": Control("menu", own or e.name, "name", field_texts.title(e.local) if own else method),
        "aggregate": _menu("" if is_baseline else "aggregate", e.aggregate),
        "fairness": Control("menu", "+".join(part.name for part in mitigations), "fairness",
                            " + ".join(field_texts.title(part) for part in mitigations) or field_texts.title(None)),
        **_privacy(e, private_at, private), "epsilon": _epsilon(private_at, private),
        "attack": _menu("" if e.distribute.pools and not e.attack else "attack", e.attack),
        "epochs": _epochs(_optimiser(e)),
        "encode": _compression(e.encode, is_baseline),
        "malicious": Control("number", _percent(share), "attack.malicious", unit="%")} | _built_in_privacy(e, private)


def shown_value(e: Experiment, key: str) -> Any:
    """The value of a control, by its key or path; None if it is empty, or the experiment has no such setting."""
    if key in CONTROLS:
        return controls(e, None)[key].value
    return value_at(e, key) if has_path(e, key) else None


def _malicious_share(e: Experiment, clients: int | None) -> float | None:
    if e.attack is None:
        return 0.0
    if isinstance(e.attack.malicious, float):
        return e.attack.malicious
    eligible = e.participation(clients).eligible if clients else ()   # a typed share is drawn among these too
    return attacker_count(e.attack, eligible) / len(eligible) if eligible else None


def privacy_part(e: Experiment) -> tuple[str, Part | None]:
    """The privacy mechanism that the Privacy menu shows, and its path."""
    if e.privatise is None:
        for name, slot in PRIVATE_ELSEWHERE.items():
            if (part := _optimiser(e) if slot == "local" else getattr(e, slot)).name == name:
                return slot, part
    return "privatise", e.privatise


def target_epsilon(e: Experiment) -> float | None:
    """The ε of that mechanism, if it has one; the smallest, if each client has its own."""
    return budget_of(privacy_part(e)[1] or {}).get("epsilon")


def _optimiser(e: Experiment) -> Part:
    return e.local.optimiser_in_force if e.local.holds_setting else e.local


def _menu(path: str, part: Part | None) -> Control:
    return Control("menu", menu_key(part) if part else "", path, field_texts.title(part))


def _privacy(e: Experiment, at: str, private: Part | None) -> dict[str, Control]:
    """The two questions, read-only where they do not apply, and the mechanism under its usual name."""
    shown = dict.fromkeys(ANSWERS, Control("menu", "", text="–")) | {"privatise": _menu("privatise", private)}
    answers = answers_of(e)
    for key, answer in zip(ANSWERS, answers or (), strict=False):
        if answer in ANSWERS[key]:
            shown[key] = Control("menu", answer, "privatise", translate(ANSWERS[key][answer]))
    if answers and at == "local" and private and built_in_name(private):
        entry = DP_SGD[answers[1]]
        shown["privatise"] = Control("menu", entry, "privatise", translate(DP_SGD_LABELS[entry]))
    return shown


def _compression(codec: Part, is_baseline: bool) -> Control:
    """Read-only while the codec is a privacy mechanism, or no updates are sent."""
    if codec.name in PRIVATE_ELSEWHERE or is_baseline:
        return Control("menu", "", text="–")
    return _menu("encode", None if codec == USUAL.encode else codec)


def _epochs(local: Part) -> Control:
    """Read-only for local training without epochs. If it counts steps, typing a number switches to epochs."""
    fields = dict(local)
    text = "–"
    if isinstance(steps := fields.get("steps"), int):
        text = translate("1 step") if steps == 1 else translate("{n:,} steps", n=steps)
    unit = AUTO if "epochs" in auto_names(local) else ""
    return Control("number", fields.get("epochs"), "local.epochs" if "epochs" in fields else "", text, unit)


def _percent(share: float | None) -> float | None:
    return None if share is None else float(f"{100 * share:.3g}")


def sampling(e: Experiment, clients: int | None) -> tuple[Sampler | None, int | None]:
    """The schedule's sampler, if it has one, and how many of the `clients` it chooses from."""
    eligible = e.participation(clients).eligible if clients else getattr(e.schedule, "clients", None)
    return getattr(e.schedule, "sampler", None), len(eligible or ()) or clients


def _participation(e: Experiment, clients: int | None) -> Control:
    sampler, eligible = sampling(e, clients)
    if sampler and eligible:
        sampler = sampler._among(eligible)
    share = None
    if isinstance(sampler, AllClients):
        share = 1.0
    elif sampler and sampler._share_field:
        share = getattr(sampler, sampler._share_field)
    elif isinstance(sampler, (UniformSampler, RoundRobin)) and eligible:
        share = min(1.0, (sampler.m if isinstance(sampler, UniformSampler) else sampler.size) / eligible)
    if share is None:
        return Control("number", None, text="–")
    return Control("number", _percent(share), "schedule.sampler", unit="%")


def parameter_control(partition: Part, at: str = "partition", groups: int = 2) -> Control:
    """The partition's first bounded number as a slider: the one that sets how non-IID it is."""
    cls = type(partition)
    for name, field in cls.model_fields.items():
        value, scale = getattr(partition, name), scale_of(field.metadata)
        if name != "clients" and scale and type(value) in (int, float):
            stops = _stops(scale, int in members(field.annotation))
            if least := round(cast(Partition, partition).without_skew(groups).get(name, 0), 3):
                stops = (least, *(stop for stop in stops if stop > least))
            return Control("slider", value, f"{at}.{name}", stops=stops,
                           label=field_texts.label(cls, name), help=page(field_texts.of_field(cls, name)))
    inner = getattr(partition, "of", None)
    if isinstance(inner, Part):
        return parameter_control(inner, f"{at}.of", groups)
    return Control("slider", None, text="–")


def _stops(scale: Scale, whole: bool) -> tuple[float, ...]:
    if whole:
        return tuple(range(int(scale.low), int(min(scale.high, scale.low + 9)) + 1))
    if scale.ratios:
        return tuple(stop for stop in RATIO_STOPS if scale.low <= stop <= scale.high)
    return tuple(scale.number(i / 20) for i in range(21))


def _epsilon(at: str, private: Part | None) -> Control:
    """The target epsilon. Without a mechanism that has one, typing a value switches differential privacy on."""
    if private is None or private.name == "secure_aggregation":
        return Control("number", None, "privatise.epsilon", text="∞")
    noise = getattr(private, "noise_multiplier", None)
    path = f"{at}.epsilon" if "epsilon" in type(private).model_fields else ""
    if isinstance(epsilon := getattr(private, "epsilon", None), tuple):
        return Control("number", None, path, text=f"{min(epsilon):g}–{max(epsilon):g}")
    return Control("number", epsilon, path, text="–" if noise is None else f"σ={noise:g}")


def _built_in_privacy(e: Experiment, shown: Part | None) -> dict[str, Control]:
    """Read-only controls for a method whose local training is itself the mechanism, such as private bandits."""
    if shown is not None or not e.local.protected_unit:
        return {}
    from ....runs.privacy.privacy_guarantees import privacy_guarantees

    try:
        guarantee = privacy_guarantees(e)[0]
    except (BadInput, IndexError):   # the data are missing, or its noise is switched off
        return {}
    name, epsilon = guarantee.mechanism, guarantee.epsilon
    return {"privatise": Control("menu", name, text=translate(name[:1].upper() + name[1:])),
            "epsilon": Control("number", None, text="–" if epsilon is None else f"{epsilon:.3g}")}


def control_at(e: Experiment, path: str) -> str:
    """The key of the control that a setting belongs to. The method stands for those without one of their own."""
    private_at, private = privacy_part(e)
    places = {clients_path(e.partition): "clients", "attack.malicious": "malicious", "local.epochs": "epochs",
              **dict.fromkeys(remedies(e), "fairness"), private_at if private else "privatise": "privatise",
              "schedule.sampler": "participation", "attack.malicious_count": "malicious"}
    slot = path.partition(".")[0]
    return next((key for at, key in places.items() if within(path, at)), slot if slot in CONTROLS else "method")
