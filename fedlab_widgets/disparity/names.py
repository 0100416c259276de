"""What sentences call the people, places and answers of a table: women, branches, Chur, “loan granted: yes”."""

from __future__ import annotations

import re
from collections.abc import Sequence

from ..core.data.favourable import NO, YES


def people(group: str) -> str:
    """A group by its plural, where it is a word that has one; other values stay as they are.

    >>> people("woman"), people("Man, 18 to 24"), people("Female")
    ('women', 'Men, 18 to 24', 'women')
    """
    group = ", ".join({"female": "women", "male": "men"}.get(piece.lower(), piece) for piece in group.split(", "))
    return re.sub(r"\b([Ww]om|[Mm])an\b", r"\1en", group)


def spoken(column: str) -> str:
    """The name of a column as a word.

    >>> spoken("loan_granted"), spoken("hospital_id")
    ('loan granted', 'hospital')
    """
    words = column.replace("_", " ").strip()
    return re.sub(r"(?i)(?<=\w) id$", "", words)


def many(place: str) -> str:
    """More than one of them.

    >>> many("branch"), many("city"), many("client")
    ('branches', 'cities', 'clients')
    """
    if re.search(r"[^aeiou]y$", place):
        return place[:-1] + "ies"
    return place + ("es" if re.search(r"(s|x|z|ch|sh)$", place) else "s")


def answer(column: str, value: str) -> str:
    """An answer that says yes or no only says to what.

    >>> answer("loan_granted", "yes"), answer("income", ">50K")
    ('loan granted: yes', '>50K')
    """
    return f"{spoken(column)}: {value}" if column and value.strip().lower() in YES | NO else value


def short(names: Sequence[str], place: str) -> dict[str, str]:
    """Places without the word that begins all of their names, where it only says what they are.

    >>> short(["Branch Chur", "Branch Thun"], "branch"), short(["site 1", "site 2"], "site")
    ({'Branch Chur': 'Chur', 'Branch Thun': 'Thun'}, {'site 1': 'site 1', 'site 2': 'site 2'})
    """
    first = place + " "
    told = all(name.lower().startswith(first.lower()) and name[len(first):][:2].isalpha() for name in names)
    told = told and len({name[len(first):] for name in names}) == len(set(names))
    return {name: name[len(first):] if told else name for name in names}


def capital(text: str) -> str:
    """The text as a sentence begins; a letter that stands alone is a name.

    >>> capital("women get it"), capital("b get it")
    ('Women get it', 'b get it')
    """
    return text if text[1:2] in ("", " ") else text[:1].upper() + text[1:]
