"""Numbers that are written with a unit, such as 37.6 mm, as opposed to categories, such as 2 doors, 1st or 3A."""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from typing import TYPE_CHECKING

from ...core.errors import BadInput
from ...core.identifiers import PLACEHOLDERS

if TYPE_CHECKING:
    import pandas as pd  # slow to import

MONEY = r"(?:chf|eur|usd|gbp|[$€£¥₹])"
NO_UNIT = r"(?:st|nd|rd|th|[ap]m|[ºª])$|e[-+]?\d"  # ordinals, hours of the day and exponents
UNIT = rf"(?!{NO_UNIT})(?:[$€£¥₹%‰°/]|[^\W\d_])(?:[^\s\d]|(?<=/)\d+)*[23]?(?: [^\s\d]+)?"  # mm, l/100km, m2, sq ft
QUANTITY = re.compile(rf"([-+−]?) ?({MONEY}?) ?([-+−]?\.?\d(?:[\d.,'’ ]*\d)?) ?({UNIT}|)", re.I)
CODE = re.compile(r"\d+[^\W\d_]")  # 3A, but also 180g
SPELLINGS = {"eur": "€", "usd": "$", "gbp": "£"}
# The distinct values from which a column holds measurements: 2 doors and 4 doors are categories, as are a few periods.
FEW, MANY = 5, 15
MOST_UNITS = 3  # beside whole numbers; more are codes or names: 12C, 5 Oak


def number_and_unit(text: str) -> tuple[str, str]:
    """Split a quantity. The unit has one spelling, and is empty for a plain number or any other text.

    >>> number_and_unit("37.6 mm"), number_and_unit("USD 1,200"), number_and_unit("2 Days"), number_and_unit("10-19")
    (('37.6', 'mm'), ('1,200', '$'), ('2', 'day'), ('10-19', ''))
    """
    if not (found := QUANTITY.fullmatch(text)):
        return text, ""
    unit = "".join(SPELLINGS.get(part.lower(), part.lower()) for part in found.group(2, 4))
    return found[1] + found[3], re.sub(r"(?<=\w\w)s?\.?$", "", unit)


def units_in(texts: Sequence[str]) -> dict[str, str]:
    """If these distinct texts are measurements, an example of each unit; of "" only if many numbers have none."""
    filled = [text for text in texts if text.lower() not in PLACEHOLDERS]
    units = {text: number_and_unit(text)[1] for text in filled if QUANTITY.fullmatch(text)}
    with_unit = [text for text, unit in units.items() if unit]
    counted = with_unit if 2 * len(with_unit) > len(units) else units
    examples = {units[text]: text for text in counted}
    words = len(filled) - len(units)
    return examples if with_unit and words < len(units) >= _fewest_values(units, examples, words > 0) else {}


def _fewest_values(quantities: Collection[str], units: Collection[str], has_words: bool) -> float:
    """How many distinct quantities show that they are no categories."""
    if not has_words and all(re.fullmatch(rf"{MONEY}|%", unit) for unit in units):
        return 1
    is_uniform = len(units) == 1 and not has_words
    if any(re.search(r"[.,]\d", text) for text in quantities):
        return 1 if is_uniform else FEW
    if all(CODE.fullmatch(text) or text.isdecimal() for text in quantities):
        return MANY if len(units) == 1 else float("inf")
    return FEW if is_uniform else MANY if len(units) <= MOST_UNITS else float("inf")


def require_no_units(name: str, column: pd.Series, alternative: str) -> None:
    """Raise BadInput if text that would become categories holds measurements. A categorical is taken as it is."""
    from pandas.api.types import infer_dtype

    if infer_dtype(column) == "string" and (examples := units_in(column.dropna().unique().tolist())):
        some = ", ".join(map(repr, [*examples.values()][:MOST_UNITS]))
        raise BadInput(
            f"{name} contains numbers with units ({some}); convert them to one unit and write plain numbers, or "
            + alternative
        )
