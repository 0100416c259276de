"""What everyday phrases mean, as patterns over the concepts of `vocabulary.toml`. Earlier patterns choose first."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any

from ...core.errors import BadInput
from ...core.spec.part import catalogue
from ...parts.encode.quantise import levels_for
from ...parts.privatise.gaussian import CentralDP
from .client_ids import checked_ids, choose_clients, merge_ids
from .comparisons import has_attack, read_baseline
from .field_labels import merge_labels, read_labels
from .lexicon import Meaning, choices_of
from .names import path_of, read_choices, read_names, read_numbers, read_rest
from .numbers import PARTS
from .sentence import SOFT, Match, Sentence, Word
from .settings import CLIENT_LEVEL, Settings

Rule = Callable[[Settings, Match], None]
BAD = "(LIE|LIAR)"
SOME = "# (OF N)? OF? ALL? UNKNOWN? CLIENT?"   # "two of the ten hospitals", "30 % of them"
END = "(?=STOP|AND|WITH|$)"
DEGREE = "(VERY|SLIGHTLY|MANY)"
SIZED = "(ROUND|EPOCH|STEP|WIDTH|CLIENT|MODEL|NETWORK|LAYER|FIELD)"
COMPARATIVES = ("MORE", "LESS", "LONGER", "SHORTER", "WIDER", "NARROWER")


class NotUnderstood(Exception):
    """Raised by a rule, before it writes anything, for words that match its pattern but mean something else."""


def read(sentence: Sentence, s: Settings) -> None:
    """Write all that a sentence asks for into the settings."""
    applied: set[Rule] = set()

    def apply(rules: list[tuple[str, Rule]]) -> None:
        for pattern, rule in rules:
            for match in sentence.take(pattern):
                s.why = f"“{match.quote}”"
                try:
                    if rule not in (resize, choose_clients, device) and (match.numbers or match.has("IDS")):
                        if rule in applied:   # a second group: "5 hospitals and 5 banks"
                            raise NotUnderstood
                        applied.add(rule)
                    rule(s, affirmed(match) if match.has(*COMPARATIVES) else match)   # "no less" is not "none"
                except NotUnderstood:
                    sentence.release(match)

    read_baseline(sentence, s)
    _gaps(sentence)
    merge_labels(sentence, s)
    merge_ids(sentence)
    _by_context(sentence)
    _opposition(sentence)
    _ambiguous(sentence)
    apply(DEVICES)
    apply(METHODS)
    read_names(sentence, s)
    read_labels(sentence, s)
    read_numbers(sentence, s, of_named=True)
    read_choices(sentence, s)
    apply(ATTACKS)
    for words in sentence.find("LIAR | LIE CLIENT | CLIENT ~ LIE"):
        article = sentence.beside(words[0], -1, ())
        subject = sentence.beside(article, -1, ("", "OF", "CLIENT"))   # "one is a liar", "make client 2 a liar"
        counted = subject.tag in ("N", "SHARE", "NOT", "IDS")
        if article.text in ("a", "an") and not counted:
            article.tag, article.value = "N", 1
    apply(PHRASES)
    read_numbers(sentence, s)
    read_choices(sentence, s)   # of the parts that phrases have brought
    apply(SIZES)
    read_rest(sentence, s)


def _by_context(sentence: Sentence) -> None:
    """Words that mean something else beside others."""
    for words in sentence.find("FROM # (?=TO) | INSTEAD # | (?<=STOP) NOT # (?=STOP|$)"):
        for word in words:   # the number that was there before
            word.tag, word.used = "", True
    for _, word, _ in sentence.find("N DIFFERENT CLIENT"):   # twelve different hospitals are only twelve
        word.tag = "" if word.text in ("different", "distinct") else word.tag
    for words in sentence.find("N (OF N?)? DIFFERENT? NAME"):
        if "digits" in (last := words[-1]).meaning.names and words[0].value < 10:
            # Two digits are labels; two handwritten digits name the data as well.
            sentence.words.insert(sentence.words.index(last), Word(last.text, last.start, last.end, "LABEL"))
            last.used = last.text in ("digit", "digits")
    for number, *_, word in sentence.find("SHARE OF? CLIENT? (HONEST|RELIABLE)"):   # the others are not
        number.value, word.tag = round(1 - number.value, 12), "LIE" if word.tag == "HONEST" else "DROPOUT"
    for *_, word in sentence.find("EACH N"):
        word.tag = "" if word.text in ("one", "single") else word.tag
    for word, *_ in sentence.find("N CLIENT? UPDATE"):
        word.tag = "SINGLE" if word.text == "single" else word.tag
    for words in sentence.find(f"(?<!FIELD) SHARE OF? FIELD | LESS OF? {SIZED} SHARE | MODEL SHARE"):
        for word in words:   # "half the step size" is no step size of 0.5
            word.tag = "TIMES" if word.tag == "SHARE" and word.text.isalpha() else word.tag
    for word, *_ in sentence.find("WITH # OF? CLIENT"):   # an attack by three clients, not with three
        word.tag = "FROM" if word.text == "by" else word.tag
    for word in sentence.words:
        if word.text in ("small", "tiny", "little") and sentence.beside(word, 1).tag == "CLIENT":
            word.tag = "UNKNOWN"
        if word.text == "half" and "number" in [w.text for w in sentence.onward(word, 1)[:2]]:
            word.tag = "TIMES"
        if word.text.endswith(("rd", "th")) and word.text in PARTS and sentence.beside(word, -1, ()).text in (
                "the", "and"):
            word.tag = "UNKNOWN"   # the third client is no third of them
        if word.tag in ("DIFFERENT", "SAME") and (thing := sentence.beside(word, 1, ())).tag in (
                "FIELD", "SLOT") and "partition" not in thing.meaning.slots:
            word.tag = ""   # a different seed says nothing of the data
        if word.text == "poisoning":
            word.tag = "WRONG" if sentence.beside(word, 1).tag in ("DATA", "LABEL") else "LIE"
        if word.text in ("students", "pupils", "people") and sentence.beside(word, -1, ()).tag == "N":
            word.tag = "CLIENT"


def _gaps(sentence: Sentence) -> None:
    """Tag a gap between groups or clients that is to shrink. Elsewhere the word names a field or a metric."""
    for word in sentence.words:
        between = sentence.beside(word, 1, ("", "OF", "ALL")).tag if sentence.beside(word, 1).tag == "OF" else ""
        if not (word.text in ("gap", "gaps", "inequality") or word.text == "difference" and between == "GROUP"):
            continue
        verb = sentence.beside(word, -1, ("", "GROUP", "CHOICE", "FAIR", "PARITY", "OPPORTUNITY", "ODDS"))
        if verb.tag not in ("LESS", "SAVE", "NARROWER", "CLOSE"):
            verb = sentence.beside(word, 1, ("", "OF", "GROUP", "AND", "CLIENT"))   # "make the gap smaller"
            if verb.text not in ("smaller", "narrower"):
                continue
        metric = sentence.beside(word, -1, ())   # the mitigations for groups equalise predictions, not accuracy
        if between == "CLIENT" or between in ("", "GROUP") and metric.text != "accuracy":
            verb.tag, word.tag, word.meaning = "CLOSE", "GAP", Meaning()
            metric.used |= metric.text == "accuracy"


def _opposition(sentence: Sentence) -> None:
    """One is against an attack, drift or bias. Before anything else "avoid" is a negation, and "against" unclear."""
    for word in (word for word in sentence.words if word.tag == "AGAINST"):
        target = sentence.beside(word, 1, ("", *SOFT)).tag
        opponent = word.text in ("against", "versus", "vs", "despite") and (
            has_attack(sentence) or sentence.beside(word, -1, ("", *SOFT)).tag in ("ROBUST", "PROTECT"))
        if word.text == "fix" and target == "FIELD":
            word.tag = ""
        elif not opponent and target not in ("DRIFT", "BIAS"):
            word.tag = "NOT" if word.text.startswith(("avoid", "prevent")) else "REFUSED"


def _ambiguous(sentence: Sentence) -> None:
    """Words of a plain request whose meaning depends on the others."""
    of_model = any(w.tag in ("MODEL", "LAYER") or {*w.meaning.names} & {*catalogue("net")} for w in sentence.words)
    for word in sentence.words:
        before, after = sentence.beside(word, -1, ()), sentence.beside(word, 1, ())
        counted = after.tag == "N" and sentence.beside(after, 1, ()).tag in ("ROUND", "EPOCH", "STEP", "CLIENT")
        if counted and word.text in ("add", "another"):
            word.tag = "ADD"
        elif word.text in ("show", "compare", "check", "test") and sentence.beside(word, 1).tag in (
                "PARITY", "OPPORTUNITY", "ODDS", "EACH"):
            word.tag = "SHOW"
        elif (word.text == "dropout" and of_model and "CLIENT" not in (before.tag, after.tag)
              or word.text == "samples" and before.tag == "N"   # data, not client sampling
              or word.text == "by" and before.tag == "FIELD" and after.tag == "SHARE" and after.text[-1].isdigit()
              or word.text in ("vs", "versus") and not has_attack(sentence)):
            word.tag = "REFUSED"
    for _, unit in [*sentence.find("(?<!EACH) N ROUND")][1:]:   # a second stage
        unit.tag = "REFUSED"


def affirmed(m: Match) -> Match:
    """A match for a rule that has no negative form: "remove 2 clients" does not ask for two."""
    if m.negated:
        raise NotUnderstood
    return m


def not_understood(s: Settings, m: Match) -> None:
    raise NotUnderstood


def nothing(s: Settings, m: Match) -> None:
    """Understood, and nothing is to change."""


def recipe(name: str) -> Rule:
    return lambda s, m: None if m.negated else s.recipe(name)


def part(slot: str, name: str, **fields: Any) -> Rule:
    return lambda s, m: s.reset(slot) if m.negated else s.suggest(slot, name, **fields)


def field(path: str, value: Any) -> Rule:
    def rule(s: Settings, m: Match) -> None:
        at = s.inner(*path.split(".")) if "." in path else path
        if m.negated:
            s.reset(at)
        elif at not in s.asked:
            s.set(at, value)
    return rule


def _by_degree(m: Match, very: float, slightly: float) -> float | None:
    return slightly if m.has("SLIGHTLY") else very if m.has("VERY", "MANY") else None


def _of_clients(s: Settings, m: Match, write: Callable[[float], None]) -> None:
    """Hand on the share of the clients that is meant; "2 of 20" also says how many there are."""
    if any(w.tag == "FIELD" and {"q", "fraction", "share"}.isdisjoint(w.meaning.fields) for w in m.words):
        raise NotUnderstood   # "attacker rate 0.2" is a share, but "attacker learning rate 0.2" is not
    some, *whole = m.numbers
    if whole:
        s.set(s.inner("partition", "clients"), whole[0])

    def share() -> None:
        if not m.has("SHARE") and some > s.clients:
            raise BadInput(f"“{m.quote}” are more than the {s.clients} clients; say fewer, or more clients.")
        write(some if m.has("SHARE") else some / s.clients)
    s.later(share)


def share(path: str) -> Rule:
    return lambda s, m: _of_clients(s, affirmed(m), lambda value: s.set(path, value))


def wrong_labels(s: Settings, m: Match) -> None:
    part("attack", "label_flip")(s, m)
    for word in m.words:   # later patterns say how many
        if word.tag in ("WRONG", "LIE") and not m.negated:
            word.tag, word.used = "LIE", False


def liars(s: Settings, m: Match) -> None:
    if m.negated and (m.numbers or m.has("IDS")):   # "remove 2 attackers" does not end the attack
        raise NotUnderstood
    if m.negated or m.numbers[:1] == [0]:
        s.reset("attack")
        return
    if s.get("attack") is None:
        s.suggest("attack", "sign_flip")
    if m.has("IDS"):
        s.later(lambda: s.set("attack.malicious", checked_ids(s, m)))
    elif m.numbers:
        share("attack.malicious")(s, m)


def robust(s: Settings, m: Match) -> None:
    if m.negated or s.get("aggregate.part") == "mean":
        part("aggregate", "median")(s, m)


def tolerate(s: Settings, m: Match) -> None:
    if affirmed(m) and s.get("aggregate.f") is None:
        robust(s, m)
    else:
        s.set("aggregate.f", m.numbers[0])


def take_part(s: Settings, m: Match) -> None:
    def write(value: float) -> None:
        if s.get("schedule.sampler.q") and ("schedule.sampler" in s.asked or s.get("privatise")):
            s.set("schedule.sampler.q", value)   # its epsilon rests on this way of drawing
            return
        count = max(1, round(value * s.clients)) if value else 0
        sized = [path for path in ("schedule.size", "schedule.sample", "schedule.sampler.size") if s.get(path)]
        if not sized:
            s.suggest("sampler", "uniform_sampler")
        s.set([*sized, "schedule.sampler.m"][0], count)

    if affirmed(m).numbers[1:] == [] and not m.has("SHARE") and s.get("partition.part") == "natural":
        s.suggest("sampler", "uniform_sampler", m=m.numbers[0])
    else:
        _of_clients(s, m, write)


def everybody(s: Settings, m: Match) -> None:
    if m.negated:
        s.later(lambda: s.suggest("sampler", "uniform_sampler", m=max(1, s.clients // 2)))
    else:
        s.reset("schedule.sampler")


def clients(s: Settings, m: Match) -> None:
    s.set(path_of(m.words[-1], s) or s.inner("partition", "clients"), affirmed(m).numbers[0])


def evaluate_every(s: Settings, m: Match) -> None:
    every = affirmed(m).numbers[0]
    s.set("evaluate.every", round(1 / every) if m.has("SHARE") and every else every)


def device(s: Settings, m: Match) -> None:
    if m.negated:   # "the GPU instead of the CPU" has chosen already
        s.device = s.device or ("cpu" if m.has("GPU") else "cuda")
    else:
        s.device = "cpu" if m.has("CPU") else f"cuda:{m.numbers[0]}" if m.numbers else "cuda"


def criterion(s: Settings, m: Match) -> None:
    """A fairness criterion sets the mitigation that is there to it, or brings one that enforces it."""
    if m.has("SEE", "EVALUATE", "SHOW"):
        s.notes.append("Every run with groups reports demographic parity, equal opportunity and equalised odds.")
    elif m.negated:
        s.reset("fairness")
    else:
        gap, there = "odds" if m.has("ODDS") else "parity" if m.has("PARITY") else "opportunity", s.get("fairness")
        adjustable = [i for i, mitigation in enumerate(there) if "gap" in mitigation]
        if adjustable:
            s.set(f"fairness.{adjustable[0]}.gap", gap)
        elif "fairness" not in s.asked:
            s.suggest("fairness", "parity_prices" if gap == "parity" else "fair_thresholds")
            if gap != "parity":
                s.set(f"fairness.{len(there)}.gap", gap)
        elif gap != "parity":
            s.notes.append("Only group thresholds can target equalised odds." if gap == "odds" else
                           "Only group thresholds and FairFed can target equal opportunity.")
            raise NotUnderstood


def group_gap(s: Settings, m: Match) -> None:
    """A smaller gap between groups. Men and women also say which groups."""
    if affirmed(m).has("PARITY", "OPPORTUNITY", "ODDS"):
        criterion(s, m)
    elif "fairness" not in s.reasons:
        s.suggest("fairness", "reweigh")
    sensitive = dict(s.places()).get("task.sensitive")
    if sensitive and "sex" in choices_of(sensitive.annotation) and {"men", "women"} & {w.text for w in m.words}:
        s.set("task.sensitive", "sex")


def different(s: Settings, m: Match) -> None:
    if m.has("SAME") != m.negated:
        s.suggest("partition", "iid")
    elif m.negated and "nothing" in m.quote:
        s.suggest("partition", "dirichlet", alpha=0.1)
    elif "partition" in s.asked and s.get("partition.part") == "iid":   # two values for one setting
        s.choose(catalogue("partition")["dirichlet"])
    elif (alpha := _by_degree(m, 0.1, 1.0)) or "partition" not in s.asked:
        s.suggest("partition", "dirichlet", alpha=alpha or 0.5)


def private(s: Settings, m: Match) -> None:
    if CLIENT_LEVEL.search(m.quote):   # it names the mechanism, so no other stands in for it
        if m.negated:
            s.reset("privatise")
            return
        s.choose(CentralDP)
    slot = "local" if s.get("privatise") is None and "noise_multiplier" in s.get("local") else "privatise"   # DP-SGD
    if m.negated:
        s.end_privacy(slot)
        return
    epsilon = _by_degree(m, 1.0, 8.0)
    if s.get(slot) is None and m.has("LESS"):
        raise NotUnderstood
    if s.get(slot) is None:
        s.suggest("privatise", "central_dp", **{"epsilon": epsilon} if epsilon else {})
    elif m.has("MORE", "LESS"):
        by = 2 if m.has("MORE") else 0.5
        for path, factor in ((f"{slot}.epsilon", 1 / by), (f"{slot}.noise_multiplier", by)):
            _scale(s, path, factor)
    elif epsilon and not {f"{slot}.epsilon", f"{slot}.noise_multiplier"} & {*s.asked}:
        s.bring(f"{slot}.epsilon", epsilon)


def sparse(s: Settings, m: Match) -> None:
    """The top 10% are kept, but a sparsity of 10% is what is dropped. "Sparsify to 10%" may mean either."""
    words = " ".join(word.text for word in affirmed(m).words)
    dropped = re.search(r"sparsity|(%|cent) sparse|sparsif\w+ by", words)
    if not dropped and "spars" in words and not re.search("top|largest|biggest|important", words):
        raise NotUnderstood
    if s.get("encode.fraction") is None:
        s.suggest("encode", "top_k")
    s.set("encode.fraction", round(1 - m.numbers[0], 12) if dropped else m.numbers[0])


def bits(s: Settings, m: Match) -> None:
    count = m.numbers[0]
    if count not in (*range(1, 17), 32, 64):
        raise BadInput(f"“{m.quote}” is not allowed: give a whole number of bits from 1 to 16, or 32 or 64.")
    if count == 64:
        s.set("precision", "float64")
    elif name := {1: "sign", 16: "float16", 32: "uncompressed"}.get(int(count)):
        if s.get("encode.part") == "quantise":   # "quantise to one bit"
            s.asked.pop("encode", None)
        part("encode", name)(s, m)
    else:
        part("encode", "quantise", levels=levels_for(int(count)))(s, m)


def compress(s: Settings, m: Match) -> None:
    if m.negated or "encode" not in s.reasons:
        part("encode", "quantise", levels=127)(s, m)


def few_bytes(s: Settings, m: Match) -> None:
    """Half of all bytes are the model on its way down, which no codec shortens: so clients also meet half as often."""
    def write() -> None:
        if "encode" in s.reasons and s.get("encode.part") != "uncompressed":
            return
        if s.get("encode.part") == "uncompressed":
            s.suggest("encode", "quantise", levels=127)
        work = "local.epochs" if s.get("local.epochs") else "local.steps"
        if {"rounds", work} & {*s.asked} or not s.get(work) or s.get("rounds") < 2:
            s.notes.append("A codec shortens only what clients send. Fewer rounds would save downloads too.")
        else:
            _scale(s, "rounds", 0.5)
            _scale(s, work, 2)
            s.notes.append("Clients meet half as often, to save downloads too. Very different clients then learn less.")

    if m.negated and m.has("SAVE", "FEW"):
        s.reset("encode")
    elif m.negated == m.has("MANY") or m.has("SAVE", "FEW", "LESS"):   # "not much traffic", but not "much bandwidth"
        s.later(write)


def layers(s: Settings, m: Match) -> None:
    path = s.inner("net", "hidden")
    tags = [word.tag for word in affirmed(m).words]
    depth, *widths = m.numbers if tags.index("N") < tags.index("LAYER") else [0, *m.numbers]
    if not isinstance(old := s.get(path), list):
        raise BadInput(f"“{m.quote}” does not fit net = {s.get('net.part')}, which has no list of layers; add “mlp”.")
    depth = min(int(depth), 9) or (len(old) if m.words[0].text.endswith("s") else 1)   # the net refuses nine
    s.bring(path, widths if len(widths) > 1 else (widths or old[:1]) * depth)


def _scale(s: Settings, path: str, factor: float, plus: float = 0) -> bool:
    def scaled(value: float) -> float:
        new = value * factor + plus
        return round(new, 12) if isinstance(value, float) else max(1, int(new + 0.5))

    if (old := s.get(path)) and path not in s.asked and isinstance(old[0] if isinstance(old, list) else old,
                                                                   (int, float)):
        s.set(path, [*map(scaled, old)] if isinstance(old, list) else scaled(old))
    return path in s.asked


def resize(s: Settings, m: Match) -> None:
    """"More rounds", "half the step size", "three times as many clients", "five more rounds"."""
    if m.has("CLIENT", "LIE", "LIAR") and "number" not in m.quote and any(
            w.tag in COMPARATIVES and w.text.endswith("er") and w.text != "fewer" for w in m.words):
        raise NotUnderstood   # "larger clients" are not more clients
    path: str | None
    if m.has("LONGER", "SHORTER", "LONG"):
        path = "rounds"
    elif m.has("LIE", "LIAR"):
        path = next((at for at in ("attack.malicious", "attack.malicious_count") if type(s.get(at)) in (int, float)),
                    None)
    elif owners := [w for w in m.words if w.tag in ("ROUND", "EPOCH", "STEP", "CLIENT", "FIELD")]:
        path = path_of(owners[-1], s)
    else:
        path = s.inner("net", "hidden" if s.get(s.inner("net", "hidden")) else "width")
    down = m.has("LESS", "SHORTER", "NARROWER")
    factor, plus = (m.numbers or [2])[0], 0.0
    if m.has("N"):
        factor, plus = 1, -factor if down else factor
    elif m.has("SHARE") and m.has("MORE", "LESS") and not m.has("TO"):
        factor = 1 - factor if down else 1 + factor
    elif down and factor > 1:
        factor = 1 / factor
    if path and path.endswith(".noise_multiplier") and s.get(path) is None and factor and not plus:
        path, factor = path.removesuffix("noise_multiplier") + "epsilon", 1 / factor   # the target sets the noise
    if m.negated or "every" in m.quote.lower() or not (path and _scale(s, path, factor, plus)):
        raise NotUnderstood


DEVICES: list[tuple[str, Rule]] = [
    ("GPU (N (?=STOP|AND|WITH|$))? | CPU", device),
]
METHODS: list[tuple[str, Rule]] = [
    ("SERVER ~ NOT (TO|UNKNOWN)* (SEE|TRAIN) ~ (UPDATE|SINGLE|CLIENT|SEND) | "
     "NOT SERVER (TO|FROM)? SEE ~ (UPDATE|SINGLE|SEND) |"
     " HIDE ~ (SERVER|UPDATE) | UPDATE ~ HIDE | UPDATE NOT SEE ~ SERVER", part("encode", "secure_aggregation")),
    ("NOT WITH? SERVER (?!TO? (FIELD|SEE|CURIOUS|TRAIN ~ (UPDATE|DATA)))", recipe("gossip-common-start")),
    ("(TRAIN|ALL|CLIENT) ~ ALONE (?!DATA)", recipe("local-only")),
    ("POOL | ALL DATA WITH? N (SERVER|CLIENT)", recipe("centralised")),
]
ATTACKS: list[tuple[str, Rule]] = [
    ("WRONG TRAIN? (LABEL|DATA) | (LABEL|DATA) WRONG | LIE LABEL", wrong_labels),
]
PHRASES: list[tuple[str, Rule]] = [
    ("(EVALUATE|SEE|SHOW) ~ (EACH N|SHARE) ROUND", evaluate_every),
    ("EACH N ROUND", not_understood),   # what is to happen so often?
    ("EVALUATE WITH? N CLIENT", lambda s, m: s.set("evaluate.clients", affirmed(m).numbers[0])),
    ("(CLOSE USED?)? GAP OF ALL? CLIENT CLOSE?", lambda s, m: part("fairness", "qffl")(s, affirmed(m))),
    ("(CLOSE (USED|GROUP|FAIR|PARITY|OPPORTUNITY|ODDS)*)? GAP (OF ALL? GROUP (AND GROUP)?)? CLOSE?", group_gap),
    ("(SEE|EVALUATE|SHOW|ENFORCE|FAIR)* WITH? (PARITY|OPPORTUNITY|ODDS) FAIR?", criterion),
    (f"ADD N {SIZED}", resize),
    (f"TOLERATE OF? N {BAD}*", tolerate),
    (f"ONLY? IDS (SEND|TO|WITH)? {BAD}+ | {BAD}+ (USED|WITH|FROM|STOP)? ONLY? IDS {END}", liars),
    ("(ALL CLIENT? JOIN?)? EXCEPT IDS JOIN? | (ONLY|INCLUDE) IDS (JOIN|TRAIN)? | IDS ONLY | IDS NOT? JOIN | JOIN IDS"
     "| (?<=NOT) IDS | (?<=DROP) IDS | IDS (?=OFF)", choose_clients),
    (f"(^|(?<=STOP)|(?<=AND)) (TRAIN WITH)? IDS {END}",
     lambda s, m: (choose_clients if len(m.words[-1].ids) > 1 else not_understood)(s, m)),
    (f"{SOME} (TO|SEND|WITH|TRAIN|UNKNOWN){{0,2}} ({BAD}+|WRONG CLIENT|WRONG UPDATE|NOT HONEST) (CLIENT? OF N)?",
     liars),
    (f"{BAD}+ (WITH|FROM|OF|TO|FIELD|USED)* (SHARE (OF N?)?|N OF N?) (?=CLIENT? (STOP|AND|WITH|AGAINST|USED|$))"
     f"| {BAD} (TO|WITH)? N {END} | {BAD} (WITH|USED)* FROM N CLIENT | {BAD} STOP SHARE (OF CLIENT)? {END}", liars),
    (f"(ROBUST|PROTECT|TOLERATE) ~ AGAINST? ~ {BAD}+ | {BAD} (ROBUST|TOLERATE)", robust),
    (f"AGAINST {BAD}+", nothing),
    (f"(MORE|LESS|TIMES MANY?) {BAD}", resize),
    (f"FEW? OF? CLIENT? {BAD}+ | WRONG (CLIENT|UPDATE) | NOT HONEST", liars),
    ("HONEST", lambda s, m: s.reset("attack") if affirmed(m) else None),
    (f"(MORE|LESS) PRIVATE | {DEGREE}* OF? (PROTECT ~)? PRIVATE PROTECT? ({DEGREE}+ {END})? | PROTECT DATA", private),
    ("ROBUST | PROTECT ~ AGAINST | PROTECT (MODEL|SERVER|SLOT)", robust),
    ("CURIOUS LIE?", part("probe", "gradient_inversion")),
    (f"{SOME} (OF|TO|PERROUND)? (DROPOUT|DROP) | DROPOUT (FIELD|OF|TO|WITH)* SHARE | DROP SHARE OF? CLIENT",
     share("schedule.dropout")),
    ("DROPOUT | NOT RELIABLE | CLIENT DROP", field("schedule.dropout", 0.2)),
    ("RELIABLE", field("schedule.dropout", 0.0)),
    ("VERY* (SLOW|WRONG|SLIGHTLY) (CLIENT|UNKNOWN)? NETWORK+ | NETWORK+ (VERY|QUITE|UNKNOWN)* (SLOW|WRONG)",
     part("network", "access_lines", up=1.0, down=5.0)),
    ("TIMES SLOW", lambda s, m: s.set("schedule.slow_factor", affirmed(m).numbers[0])),
    (f"{SOME} (VERY|MANY)? (SLOW|STRAGGLER)+ | STRAGGLER (FIELD|OF|TO)* SHARE", share("schedule.slow")),
    ("(FEW OF?)? (STRAGGLER | SLOW CLIENT | CLIENT (VERY|MANY)? SLOW)", field("schedule.slow", 0.2)),
    ("SPARSE+ ~ SHARE | SHARE ~ SPARSE | SEND SHARE OF EACH? (UPDATE|FIELD)", sparse),
    ("SPARSE", part("encode", "top_k")),
    ("N BIT", bits),
    ("COMPRESS", compress),
    (f"JOIN? {SOME} TO? (JOIN+ ~ PERROUND|JOIN+|(TRAIN|WITH|UNKNOWN)? PERROUND) (OF N)?"
     f"| (JOIN|CLIENT PERROUND) (FIELD|AMOUNT|OF|TO)* (SHARE (OF N)?|N OF N|N (?=OF|STOP|AND|$))"
     "| PERROUND SERVER? JOIN? # (OF N)? OF? CLIENT", take_part),
    ("(ALL|EACH) ~ JOIN | ALL CLIENT? PERROUND", everybody),
    ("N (OF N?)? DIFFERENT? LABEL | LABEL EACH CLIENT TO? N",
     lambda s, m: s.suggest("partition", "shards", shards=affirmed(m).numbers[0])),
    (f"{DEGREE}* (DIFFERENT|UNEVEN) {DEGREE}* (DATA|CLIENT)? AMOUNT | AMOUNT ~ {DEGREE}* (DIFFERENT|UNEVEN) {DEGREE}*"
     f"| (?<=CLIENT) MANY? MORE DATA | {DEGREE}* (DIFFERENT|UNEVEN) OF (DATA|JOIN)", part("partition", "quantity")),
    ("MANY OF? DATA (AND|STOP)+ CLIENT? VERY? FEW (?=DATA|STOP|AND|$)"
     "| FEW DATA (AND|STOP)+ CLIENT? VERY? MANY (?=DATA|STOP|AND|$)", part("partition", "quantity")),
    ("FAIR (TO|OF|WITH|ALL|EACH|UNKNOWN)+ CLIENT | (?<!N) CLIENT FAIR (?!~ GROUP)", part("fairness", "qffl")),
    ("MORE? FAIR | (NOT|LESS|AGAINST) USED? ~ BIAS | GROUP SAME", part("fairness", "reweigh")),
    ("PERSONAL | (N|DIFFERENT)? MODEL (WITH? EACH CLIENT | EACH (?=STOP|AND|$)) | EACH CLIENT MODEL",
     part("personalise", "fine_tune")),
    ("NOT DRIFT SLOT", lambda s, m: s.reset("local.correct")),
    ("((LESS|SAVE|AGAINST) ~)? DRIFT",
     lambda s, m: None if s.get("local.correct") else s.suggest("correct", "proximal")),
    (f"N (MORE|LESS) {SIZED} | (MORE|LESS) OF? {SIZED} WITH (SHARE|N) {END}", resize),
    ("(?<!FIELD) N (FEW? UNKNOWN? CLIENT (?!#) | (?=(VERY|SLIGHTLY|QUITE|DIFFERENT|SAME|USED){1,3} CLIENT))", clients),
    (f"{DEGREE}* (DATA|LABEL)? (DIFFERENT|UNEVEN)+ (~ {DEGREE}+ (?=STOP|AND|WITH|FROM|OF (?!CLIENT)|$))?", different),
    (f"VERY? SAME+ (?=~ (DATA|CLIENT|LABEL|SLOT)) | (DATA|CLIENT|SLOT|ALL|USED) ~ VERY? SAME+ (?!{SIZED})"
     "| (?<=NOT) SAME", different),
    (f"(VERY? (FEW|LESS|SAVE|MANY) ~)+ BYTES (SAVE|VERY)? | BYTES (~ (FEW|LESS|SAVE|VERY))+ | BYTES {END}"
     "| SEND VERY? (FEW|LESS|MANY) | (FEW|LESS|SAVE) (UPDATE|DATA SEND) | UPDATE TO? (FEW|LESS)", few_bytes),
    (f"WIDTH N ((AND|STOP) N)+ {END}", lambda s, m: s.set(s.inner("net", "hidden"), affirmed(m).numbers)),
    ("N? LAYER (OF|WITH|WIDTH|AMOUNT|EACH|MODEL|NETWORK|USED)* N ((AND|STOP)? N)* "
     "(WIDTH | (?=STOP|AND|WITH|EACH|$)) | N LAYER", layers),
    (f"TIMES (MANY|MORE|LESS|OF|AMOUNT)* ({SIZED}|LONG|LONGER|WIDER)"
     f"| (LESS OF?)? {SIZED} TIMES (MORE|LESS|WIDTH|AMOUNT)?"
     f"| SHARE (MANY|MORE|LESS|OF)* (ROUND|EPOCH|STEP|WIDTH|LONG|MODEL) | SHARE (MANY|MORE|LESS)? CLIENT {END}",
     resize),
]
SIZES: list[tuple[str, Rule]] = [
    (f"(MANY|SLIGHTLY)? ((MORE|LESS) OF? {SIZED} | LONGER | SHORTER | NETWORK? (WIDER|NARROWER) NETWORK?)", resize),
    (f"{SIZED} (MANY|SLIGHTLY)? (MORE|LESS)", resize),
    (f"(?<=CLIENT) USED* STOP N OF {END}", lambda s, m: s.set(s.inner("partition", "clients"), m.numbers[0])),
    ("VERY? MANY OF? (USED|UNKNOWN|FEW)* CLIENT", field("partition.clients", 100)),
    ("VERY? FEW OF? (USED|UNKNOWN)* CLIENT", field("partition.clients", 5)),
    ("VERY? QUICK VERY? (?!NETWORK|CLIENT) | FEW OF? ROUND", field("rounds", 10)),
    ("VERY? LONG | MANY OF? ROUND", field("rounds", 100)),
]
