"""What a cell showed and a slide can show too: figures, tables, and lines that it printed."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator
from html import unescape
from typing import NamedTuple

LINES = 12   # printed ones that a slide holds
SERIES = re.compile(r"\n(?:(?:Name|Length|Freq): .*, )?dtype: \w+$")   # the last line of a pandas.Series
DRAWN_BY_SCRIPT = "application/vnd.fedlab.widget-state+json"
FOLDED = re.compile(r"<details>\s*<summary>.*?</summary>(.*)</details>", re.S)
PNG_OR_LINES = re.compile(r'<img [^>]*?src="data:image/png;base64,([^"]*)"[^>]*>|<pre>(.*?)</pre>', re.S)


class Shown(NamedTuple):
    """kind: "figure" (plotly's JSON, in `figure`), "html", "image" (its address), "widget" (its state) or "lines"."""

    kind: str
    text: str
    code: str              # the line that showed it
    figure: dict | None = None

    @property
    def is_picture(self) -> bool:
        return self.kind in ("figure", "image", "widget") or bool(re.search(r"<(?:svg|img)\b", self.text))


def shown(cell: dict) -> list[Shown]:
    """
    >>> printed = {"output_type": "stream", "name": "stdout", "text": "1"}
    >>> shown({"source": "x = 1\\nprint(x)", "outputs": [printed]})
    [Shown(kind='lines', text='1', code='print(x)', figure=None)]
    """
    code = ("".join(cell["source"]).strip().splitlines() or [""])[-1].strip()
    outputs = [*unfolded(cell.get("outputs", ()))]
    lines = "".join("".join(one["text"]) for one in outputs if one.get("name") == "stdout").strip("\n")
    found = [Shown("lines", lines, code)] if lines.strip() and lines.count("\n") < LINES else []
    return found + [one for output in outputs if (one := _shown(output.get("data", {}), code))]


def unfolded(outputs: Iterable[dict]) -> Iterator[dict]:
    """The outputs, with the content of each `<details>` in which a lesson hides a result from its reader."""
    for output in outputs:
        folded = FOLDED.fullmatch("".join(output.get("data", {}).get("text/html", "")).strip())
        if not folded:
            yield output
            continue
        for png, lines in PNG_OR_LINES.findall(folded[1]):
            yield output | {"data": {"image/png": png} if png else {"text/plain": unescape(lines)}}
        yield output | {"data": {"text/html": PNG_OR_LINES.sub("", folded[1])}}


def _shown(data: dict, code: str) -> Shown | None:
    text = {kind: "".join(data[kind]) for kind in ("text/html", "image/svg+xml", "image/png") if kind in data}
    if "application/vnd.plotly.v1+json" in data:
        return Shown("figure", "", code, data["application/vnd.plotly.v1+json"])
    if DRAWN_BY_SCRIPT in data:
        return Shown("widget", json.dumps(data[DRAWN_BY_SCRIPT]), code)
    if "image/png" in text:
        return Shown("image", f"data:image/png;base64,{text['image/png'].strip()}", code)
    picture = text.get("image/svg+xml") or text.get("text/html", "")
    plain = "".join(data.get("text/plain", ""))
    if not picture and SERIES.search(plain):
        return Shown("lines", SERIES.sub("", plain), code)   # a table that pandas has no HTML for
    if {*data} == {"text/plain"} and plain.count("\n") < LINES:
        return Shown("lines", plain, code)
    # A widget lives in its notebook only; a bar of progress is HTML without a picture or a table.
    return Shown("html", picture, code) if re.search(r"<(?:table|svg|img)\b", picture) else None
