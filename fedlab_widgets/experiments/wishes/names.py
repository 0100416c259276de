"""What a wish calls by name: recipes, parts, and fields with their values. All of it comes from the catalogue."""

from __future__ import annotations

import re
from collections.abc import Iterator

from ...core.spec.part import Part, catalogue
from ..changes import draft
from ..labels import field_label
from ..methods.recipes import is_adapter_recipe, without_recipe
from ..paths import slot_path
from ..recipes import BOOK
from ..supplied import is_supplied
from .lexicon import choices_of
from .sentence import JOINTS, SOFT, Sentence, Word
from .settings import USUAL, Settings

# A name of both a recipe and a part means the part in these slots, whose recipes only show it off.
ALONE = ("attack", "aggregate", "encode", "fairness", "personalise")
# Concepts that are fields too; their number stands before them.
UNITS = {"ROUND": ["rounds"], "EPOCH": ["epochs"], "STEP": ["steps"], "WIDTH": ["hidden", "width"],
         "CLIENT": ["clients"], "LAYER": ["layers"]}
# The part that a field brings where nothing has it.
HOMES = {"epsilon": "privatise.central_dp", "noise_multiplier": "privatise.central_dp", "delta": "privatise.central_dp",
         "alpha": "partition.dirichlet", "skew": "partition.by_group", "mu": "correct.proximal",
         "up": "network.access_lines", "down": "network.access_lines", "latency": "network.access_lines",
         "levels": "encode.quantise", "rank": "encode.low_rank", "q": "sampler.poisson_sampler"}
PERSONAL = re.compile(r"personali|locally|local fine|then fine", re.IGNORECASE)
BETWEEN = ("", "OF", "TO", "WITH", "UPDATE", "AMOUNT", "SLOT")   # a field and its number


def read_names(sentence: Sentence, s: Settings) -> None:
    """Recipes first, since parts change them. Adapters are the last recipes, since others may bring a model."""
    found = [(word, meant) for word in sentence.words if not word.used and (meant := _meant(sentence, word))]
    if any(word.meaning.names == ["mnist"] for word, _ in found):   # "MNIST digits"
        for pair in [pair for pair in found if "digits" in pair[0].meaning.names]:
            pair[0].used = True
            found.remove(pair)
    matches = [(sentence.use([word]), word, meant) for word, meant in found]
    adapters = [meant for match, _, meant in matches
                if isinstance(meant, str) and is_adapter_recipe(meant) and not match.negated]
    matches.sort(key=lambda m: (not isinstance(m[2], str), not m[0].negated, m[2] in adapters))
    for match, word, meant in matches:
        s.why, word.is_name = f"“{match.quote}”", True
        if adapters and word.text.startswith("fine") and not match.negated and not PERSONAL.search(sentence.text):
            continue   # "fine-tune with LoRA" asks for no personalisation
        if isinstance(meant, str) and is_supplied(s.start.task):   # a dataset's recipe would keep the user's data
            meant = catalogue("task").get(meant, meant)
        left = sentence.beside(word, -1).tag == "FROM" and sentence.beside(word, 1).tag == "TO"
        if match.negated or left:
            _remove(s, meant)
        elif isinstance(meant, str):
            s.recipe(meant, _called_recipe(sentence, word))
            s.named += [(word.start, path) for path, _ in s.places()
                        if s.get(f"{path}.part") != s.get(f"{path}.part", USUAL) or path == "local.correct"]
        else:
            s.named.append((word.start, s.choose(meant)))
            if meant.slot == "attack":   # phrases say how many
                word.tag, word.used = "LIAR" if word.text.endswith("er") else "LIE", False
        for neighbour in (sentence.beside(word, step) for step in (-1, 1)):
            neighbour.used |= neighbour.tag == "NETWORK" and getattr(meant, "slot", "") in ("network", "net")
        if (after := sentence.beside(word, 1)).text.startswith("attack") and after.tag == "LIE":
            after.tag = ""


def _meant(sentence: Sentence, word: Word) -> str | type[Part] | None:
    """The recipe or part that a word names here."""
    names = word.meaning.names
    if not names:
        return None
    bare = {name.replace("_", "") for name in names}   # the recipe foolsgold, the part fools_gold
    parts = [cls for shelf in catalogue().values() for name, cls in shelf.items() if name.replace("_", "") in bare]
    before, after = ([w for w in sentence.onward(word, step) if w.meaning.slots or w.tag not in ("", "TO", "WITH")
                      and w.text != ":"][:1] for step in (-1, 1))
    slots = [slot for w in before + after for slot in w.meaning.slots]
    placed = [cls for cls in parts if cls.slot in slots]
    if "gaussian_noise" in names and not any(w.tag in ("LIE", "LIAR", "SEND") or w.text.startswith("send")
                                             for w in sentence.words):
        return catalogue("privatise")["central_dp"]
    if word.text == "adam" and "server" in slots:
        return "fedadam"
    if word.text == "momentum" and not placed:
        return None
    if word.tag != "NAME":   # an everyday word
        others = [sentence.beside(word, step, ()) for step in (-1, 1)]
        alone = others[1].tag in (*JOINTS, "WITH", "INSTEAD") and (
            others[0].tag in (*JOINTS, "WITH", "TO") or others[0].text in ("use", "the", "try", "run"))
        called = others[1].text in ("recipe", "method")
        exact = word.text.replace(" ", "_") in names
        if not exact or not (placed and word.tag != "UPDATE" or not word.tag and (alone or called)):
            return None
    recipe = next((name for name in names if name in BOOK), None)
    part = next(iter(placed or parts), None)
    whole = _called_recipe(sentence, word)
    if recipe == "gossip" and not whole:   # that recipe demonstrates how independent initialisations stall
        recipe = "gossip-common-start"
    if recipe == "local-dp" and not whole:   # the entry of the privacy menu; the recipe would replace data and model
        return part
    if recipe == "dp-sgd-local" and not whole and not word.text.endswith("local"):   # likewise
        return catalogue("local")["private_sgd"]
    if recipe and (part is None or whole or part.slot not in ALONE or getattr(part, "returns_rows", False) is True):
        return recipe
    return part


def _called_recipe(sentence: Sentence, word: Word) -> bool:
    return "recipe" in word.text or any(sentence.beside(word, step, ()).text == "recipe" for step in (-1, 1))


def _remove(s: Settings, meant: str | type[Part]) -> None:
    if isinstance(meant, str):
        if s.start.name == meant:
            s.recipe(USUAL["name"])
            del s.asked["name"]
            for path, value in without_recipe(s.start, meant).items():
                s.bring(path, draft(value))
        return
    path = slot_path(meant.slot)
    if isinstance(there := s.get(path), list):
        s.bring(path, [part for part in there if part["part"] != meant.name])
    elif s.get(f"{path}.part") == meant.name:
        s.reset(path)


def path_of(word: Word, s: Settings, brings: bool = False) -> str | None:
    """The field that a word means: that of the part named last before it, else of any that is there. brings: where
    none has it, put in the part that usually does."""
    if word.tag == "CLIENT":   # some data count their clients themselves
        counts = [s.inner("partition", "clients"), *(f"task.{name}" for name in (*word.meaning.fields, "clients"))]
        return next(filter(s.get, counts), counts[0])
    names = [*UNITS.get(word.tag, ()), *word.meaning.fields]
    paths = [path for name in names for path, _ in s.places() if f".{path}".endswith(f".{name}")
             and not isinstance(s.get(path), (dict, str))]
    if "epsilon" in names:   # some parts call a step size so; Adam's eps is not the privacy budget either
        paths = [path for path in paths if _is_budget(path, word, s)]
    for _, part in sorted(s.named, key=lambda named: (named[0] > word.start, abs(named[0] - word.start))):
        # The seed is the run's, and the step size the clients' unless a part of the server is named.
        common = {"seed"} if part == "server" and part in s.asked else {"seed", "local.lr"}
        for path in paths:
            if path.startswith(f"{part}.") and not common & {*paths}:
                return path
    paths = [path for path in paths if not path.startswith("evaluate.") or path in names]
    if "alpha" in names and (len(paths) > 1 or paths and not paths[0].startswith("partition.")) and brings:
        s.notes.append(f"Several settings are called α. Say “Dirichlet α”, or give a path such as {paths[0]}.")
        return None
    if not paths and brings and (word.tag == "FIELD" or word.text in ("rank", "levels")):
        for name in names:
            if home := HOMES.get(name.rpartition(".")[2]):
                s.suggest(*home.split("."))
                return path_of(word, s)
    return next(iter(paths), word.text if "." in word.text else None)


def _is_budget(path: str, word: Word, s: Settings) -> bool:
    """Whether the field at a path is what "epsilon" means: a privacy budget, or that of the part named just before."""
    owner, _, name = path.rpartition(".")
    if any(part == owner and start < word.start and not {*",;"} & {*s.text[start:word.start]}
           for start, part in s.named) and not owner.startswith("local"):
        return True
    cls = catalogue(owner.split(".")[0]).get(s.get(f"{owner}.part"))
    return name == "epsilon" and cls is not None and "ε" in field_label(cls, name) and not owner.startswith("fairness")


def read_numbers(sentence: Sentence, s: Settings, of_named: bool = False) -> None:
    """Give each number to the field beside it. of_named: only to fields of parts that the wish names."""
    numbers = [word for word in sentence.words if word.tag in ("N", "SHARE") and not word.used]
    # Last the clip: it is that of privacy, where another number brings privacy.
    for number in sorted(numbers, key=lambda n: "clip" in sentence.beside(n, -1, BETWEEN).meaning.fields):
        for word in _owners(sentence, number):
            pair = sorted((word, number), key=lambda w: w.start)
            s.why = f"“{sentence.text[pair[0].start:pair[1].end]}”"
            path = path_of(word, s, brings=not of_named)
            if of_named and (word.tag in ("CLIENT", "LIAR", "ROUND", "WIDTH", "SLOW") or path and not any(
                    path.startswith(f"{part}.") for _, part in s.named)):
                break
            if path is None and word.used and not of_named:   # "Dirichlet 0.3"
                path = _main_field(word, number, s)
            of_server = "SERVER" in (sentence.beside(pair[0], -1).tag, sentence.beside(pair[1], 1, ("", "WITH")).tag)
            if path == "local.lr" and of_server:
                path = "server.lr"
            is_misplaced = of_server and path and path.startswith("local.")
            if path := _own_field(path, word, s):
                if (match := sentence.use(pair)).negated or is_misplaced or _is_no_value(number, word, path, s):
                    sentence.release(match)
                else:
                    old = s.get(path)
                    s.set(path, [number.value] * max(len(old), 1) if isinstance(old, list) else number.value)
                if (verb := sentence.beside(pair[0], -1, BETWEEN)).tag in ("MORE", "LESS", "FEW", "SAVE"):
                    verb.used = True   # "raise it to 5"
                break


def _own_field(path: str | None, word: Word, s: Settings) -> str | None:
    """A method's own `server_lr` wins over the server's rate, unless the wish gives the path."""
    is_own = path == "server.lr" and "." not in word.text and s.get("local.server_lr") is not None
    return "local.server_lr" if is_own else path


def _is_no_value(number: Word, word: Word, path: str, s: Settings) -> bool:
    """Whether a number counts a field's values ("3 seeds", unlike "3 clusters"), or is the percentage of a factor."""
    about = getattr(dict(s.places()).get(path), "description", None) or ""
    plural = word.tag == "FIELD" and word.text.endswith("s") and number.start < word.start
    return (plural and not path.endswith("s") and word.text.split()[-1] not in about
            or number.text.endswith(("%", "cent")) and ("factor" in about or path.endswith(".lr")))


def _owners(sentence: Sentence, number: Word) -> Iterator[Word]:
    """The words that a number may belong to, the likeliest first."""
    left = []
    for word in sentence.onward(number, -1):
        left.append(word)
        if word.tag not in BETWEEN:
            break
    right = sentence.beside(number, 1)
    has_its_own = sentence.beside(right, 1).tag in ("N", "SHARE") and left and not left[-1].used
    counts = right.tag in UNITS and number.tag == "N"
    left.sort(key=lambda word: word.tag != "FIELD")
    near = [right, *left] if counts and not has_its_own else [*left, sentence.beside(number, 1, ()), right]
    for word in near:
        if word.tag == "CLIENT" and (number.tag == "SHARE" or word is not right and right.tag not in (
                *JOINTS, *UNITS, "FIELD", "WITH", "NAME")):
            continue
        if not word.used and (word.meaning.fields or word.tag in UNITS) and word.tag not in ("OF", "STOP") and not (
                word.tag == "EACH" and counts):
            yield word
    if right.tag != "UNKNOWN":
        yield from (word for word in near if word.used and word.meaning.names)


def _main_field(word: Word, number: Word, s: Settings) -> str | None:
    """The first field of a named part that such a number fits."""
    parts = [part for start, part in s.named if start == word.start]
    kinds = (float,) if isinstance(number.value, float) else (int, float)
    return next((path for part in parts for path, _ in s.places() if path.startswith(f"{part}.")
                 and type(s.get(path)) in kinds
                 and not path.endswith((".clients", ".malicious", ".malicious_count"))), None)


def read_choices(sentence: Sentence, s: Settings) -> None:
    """Fields that are a word ("cosine", "by race"), on or off ("no error feedback"), or taken back ("no clipping")."""
    for word in sentence.words:
        if word.used or not (word.meaning.choices or word.meaning.fields):
            continue
        near = [sentence.beside(word, step, ("", "TO", "OF")) for step in (-1, 1)]
        for path, info in s.places():
            name = path.rpartition(".")[2]
            labels = [w for w in near if {name, path} & {*w.meaning.fields}]
            choice = next((c for c in choices_of(info.annotation) if c in word.meaning.choices), None)
            if choice and (labels or word.tag == "CHOICE"):
                match = sentence.use(sorted([word, *labels], key=lambda w: w.start))
                value = info.default if match.negated else choice
            elif word.tag == "FIELD" and {name, path} & {*word.meaning.fields} and info.annotation is bool:
                match = sentence.use([word])
                value = not match.negated
            else:
                continue
            s.why = f"“{match.quote}”"
            s.set(path, value)
            break


def read_rest(sentence: Sentence, s: Settings) -> None:
    """Fields and slots without a value: "no weight decay", "no codec", "with momentum", "full batch"."""
    for word in sentence.words:
        if word.used or word.tag not in ("FIELD", "NAME", "SLOT"):
            continue
        path = slot_path(word.meaning.slots[0]) if word.tag == "SLOT" else path_of(word, s)
        before, after = sentence.beside(word, -1, ("", *SOFT)), sentence.beside(word, 1)
        if before.tag in ("NOT", "DROP", "OR") and (before.tag == "OR" or not before.used) or after.tag == "OFF":
            match = sentence.use([word])
            # A field that is not there may be a verb: "don't trust the server".
            s.why, word.used = f"“{match.quote}”", match.negated and bool(path or after.tag in (*JOINTS, "OFF", "WITH"))
            if path and match.negated and not any(w in match.quote for w in ("change", "touch")):
                if s.get("server.part") == word.text and not s.get(path):   # the only momentum there is
                    path = "server"
                s.reset("privatise" if path.endswith((".noise_multiplier", "privatise.epsilon")) else path)
        elif path == "local.momentum":
            s.why = f"“{sentence.use([word]).quote}”"
            s.set(path, 0.9)
        elif path == "local.batch" and (full := sentence.beside(word, -1, ())).text == "full":
            s.why = f"“{sentence.use([full, word]).quote}”"
            s.set(path, None)
