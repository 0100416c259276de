"""Make slides from a notebook's `<!-- slide -->` comments and `slide` tags, as the teaching guide describes."""

from __future__ import annotations

import base64
import mimetypes
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from urllib.parse import unquote

from ..questions import Question
from ..typeset import html
from .shown import Shown, shown

TAG = "slide"
MAX_CODE_LINES = 16  # longer starter code could not be read in a lecture hall
COMMENT = re.compile(r"^<!-- *slide(?::(?P<title>[^\n]*?))? *(?P<text>\n.*?)??-->", re.M | re.S)
HIDDEN = re.compile(r"</?details>|<summary>.*?</summary>|<!--.*?-->", re.S)
IMAGE_TAG = re.compile(r"""<img\b[^>]*?\bsrc=["']([^"']+)["'][^>]*>""")
HEADING = re.compile(r"#+ +(.+)")
# A heading, or the lines up to a blank one. Comments and fenced code may contain blank lines.
BLOCK = re.compile(r"^#+ .+|(?:^(?s:<!--.*?-->|```.*?```).*\n?|^(?!#+ ).*\S.*\n?)+", re.M)


@dataclass
class Slide:
    """One slide.

    Attributes:
        heading: Its title.
        text: Its text, as HTML.
        shown: The figures, tables and printed lines of a cell.
        question: A question, whose answer is hidden at first.
        task: The code that the question asks to complete.
        opens: Whether it is the title slide.
        dense: Whether the text is a whole paragraph, and is set smaller.
    """

    heading: str
    text: str = ""
    shown: list[Shown] = field(default_factory=list)
    question: Question | None = None
    task: str = ""
    opens: bool = False
    dense: bool = False


def deck(note: dict, asks: Callable[[str], list[Question]], folder: Path = Path()) -> list[Slide]:
    """Make the slides of a notebook that has run.

    Without any slide comment, every paragraph is a slide. Without any tag, every code cell counts as tagged.

    Args:
        note: The notebook's JSON.
        asks: Returns the questions that the code of a cell asks.
        folder: The notebook's folder, in which its pictures are found.

    Returns:
        The slides, in the notebook's order.

    Example:
        >>> cell = {"cell_type": "markdown", "source": "Skipped.\\n\\n<!-- slide: Rounds -->\\nThree steps."}
        >>> [(slide.heading, slide.text) for slide in deck({"cells": [cell]}, lambda code: [])]
        [('Rounds', '<p>Three steps.</p>')]
    """
    cells = [cell | {"source": "".join(cell["source"])} for cell in note["cells"]]
    has_comments = any(COMMENT.match(block) for cell in cells for block in _blocks(cell))
    has_tags = any(map(_is_tagged, cells))
    slides: list[Slide] = []
    section, current = "", Slide("")
    for index, cell in enumerate(cells):
        for block in _blocks(cell):
            if heading := HEADING.match(block):
                section = heading[1]
                current = Slide(section)
            elif comment := COMMENT.match(block):
                title = (comment["title"] or "").strip() or section
                text = (comment["text"] or "") + "\n" + HIDDEN.sub("", block)
                current = Slide(title, _text(text, cell, folder))
                slides.append(current)
            elif not has_comments and (text := _text(HIDDEN.sub("", block), cell, folder)):
                if block.startswith(("$$", "- ", "1. ", "|")) and current.text and _is_free(current, slides):
                    current.text += text  # a formula, list or table stays with its introduction
                else:
                    current = Slide(section, text, dense=True)
                    slides.append(current)
        if cell["cell_type"] != "code":
            continue
        tagged = _is_tagged(cell) or not has_tags
        if tagged and (outputs := shown(cell)):
            if _is_free(current, slides):
                slides.pop()
            current = replace(current, shown=outputs, dense=False)
            slides.append(current)
        for question in asks(cell["source"]):
            slide = Slide(current.heading, question=question)
            if question.check:
                slide.task = _starter_code(question, cells[: index + 1])
            elif tagged:
                if _is_free(current, slides):
                    slides.pop()
                slide.text = current.text
                slide.shown = [one for one in current.shown if not one.is_picture]
            slides.append(slide)
    if slides and not slides[0].shown and not slides[0].question:
        slides[0] = replace(slides[0], opens=True, dense=False)
    return slides


def _blocks(cell: dict) -> Iterator[str]:
    if cell["cell_type"] == "markdown":
        # A comment begins a block even if no blank line precedes it.
        yield from BLOCK.findall(COMMENT.sub(r"\n\g<0>", cell["source"]))


def _text(markdown: str, cell: dict, folder: Path) -> str:
    """A slide's HTML, with its pictures inside. It has no links, which would lead away from it."""
    text = html(IMAGE_TAG.sub(r"![](<\1>)", markdown), partial(_embedded, cell, folder))
    return re.sub(r"</?a\b[^>]*>", "", text)


def _embedded(cell: dict, folder: Path, address: str) -> str:
    """A cell's attachment or a local picture as a data URL. Any other address stays."""
    name = unquote(address)
    if attachment := cell.get("attachments", {}).get(name.removeprefix("attachment:")):
        kind, content = next(iter(attachment.items()))
        return f"data:{kind};base64,{''.join(content)}"
    kind = mimetypes.guess_file_type(name)[0] or ""
    if kind.startswith("image/") and (folder / name).is_file():
        return f"data:{kind};base64,{base64.b64encode((folder / name).read_bytes()).decode()}"
    return address


def _is_tagged(cell: dict) -> bool:
    return cell["cell_type"] == "code" and TAG in cell.get("metadata", {}).get("tags", ())


def _is_free(slide: Slide, slides: list[Slide]) -> bool:
    """Whether it is the last slide and has only text. Nothing is added to the title slide."""
    return len(slides) > 1 and slides[-1] is slide and not slide.shown


def _starter_code(question: Question, cells: list[dict]) -> str:
    """The last of the cells that defines what the question asks for, if it fits on a slide."""
    definition = re.compile(rf"^(?:def|class) {re.escape(question.wanted)}\b", re.M)
    code = next((cell["source"] for cell in reversed(cells) if definition.search(cell["source"])), "")
    return code if len(code.splitlines()) <= MAX_CODE_LINES else ""
