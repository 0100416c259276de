"""Slides as one page of HTML that needs no other file and no network."""

from __future__ import annotations

import re
from html import escape
from pathlib import Path

from ...core.language import language, translate
from .. import typeset
from ..questions import Question
from .deck import Slide
from .figures import drawn
from .shown import Shown

HERE = Path(__file__).parent


def page(slides: list[Slide]) -> str:
    """The first slide names the page."""
    title = typeset.plain(slides[0].heading) if slides else ""
    pictures, script = drawn([slide.shown for slide in slides])
    look, moves = ((HERE / name).read_text(encoding="utf-8") for name in ("slides.css", "slides.js"))
    body = "\n".join(_slide(slide, i, len(slides), title, pictures) for i, slide in enumerate(slides, 1))
    return (f'<!doctype html>\n<html lang="{language()}">\n<head>\n<meta charset="utf-8">\n'
            f'<meta name="viewport" content="width=device-width">\n<title>{escape(title)}</title>\n'
            f"<style>\n{look}</style>\n{script}</head>\n"
            f'<body data-jp-theme-light="true">\n<main>\n{body}\n</main>\n'   # or widgets follow the system's theme
            f"<script>\n{moves}</script>\n</body>\n</html>\n")


def _slide(slide: Slide, number: int, of: int, title: str, pictures: dict[int, str]) -> str:
    kind = "opens" if slide.opens else "asks" if slide.question else "shows" if slide.shown else "tells"
    several = len([one for one in slide.shown if one.kind == "figure"]) > 1
    level = "h1" if slide.opens else "h2"
    body = f'<div class="text">{slide.text}</div>' if slide.text else ""
    if slide.shown:
        body += f'<div class="shown">{"".join(_shown(one, several, pictures) for one in slide.shown)}</div>'
    if slide.question:
        body = (body and f'<div class="given">{body}</div>') + _asked(slide.question, slide.task)
    foot = "" if slide.opens else escape(title)
    return (f'<section class="{kind}{" several" * several}{" dense" * slide.dense}" aria-label="{number} / {of}">'
            f'<{level}>{_inline(slide.heading)}</{level}><div class="body">{body}</div>'
            f"<footer><span>{foot}</span><span>{number} / {of}</span></footer></section>")


def _asked(question: Question, task: str) -> str:
    """The question with its choices; the answer is there, and hidden until it is asked for."""
    right = question.right if question.choices else ()
    button = f'<button type="button">{translate("Show me")}</button>' if question.has_key or question.explain else ""
    choices = "".join(f'<li{" class=right" * (choice in right)}>{_inline(choice)}</li>'
                      for choice in question.in_order(question.choices))
    if question.check:
        answer = f"<pre>{escape(question.solved())}</pre>" if question.solution else ""
    else:
        answer = "" if question.choices or not question.has_key else f"<p><b>{escape(question.solved())}</b></p>"
    return (f'<div class="text">{typeset.html(question.question)}</div>'
            f'{f"<pre class=task>{escape(task)}</pre>" if task else ""}'
            f'{f"<ol>{choices}</ol>" if choices else ""}{button}'
            f'<div class="answer">{answer}{typeset.html(question.explain)}</div>')


def _inline(text: str) -> str:
    return typeset.MARKDOWN.renderInline(text)


def _shown(one: Shown, several: bool, pictures: dict[int, str]) -> str:
    if one.kind == "lines":
        return f"<pre>{escape(one.text)}</pre>"
    if one.kind == "widget":
        return f'<div class="table widget" data-state="{escape(one.text)}"></div>'
    if one.kind in ("figure", "image"):
        picture = pictures.get(id(one)) or f'<img src="{escape(one.text)}" alt="{escape(one.code)}">'
        told = f"<figcaption><code>{escape(one.code)}</code></figcaption>" if several else ""
        return f"<figure>{picture}{told}</figure>"
    text = re.sub(r"<p>Run folder: .*?</p>", "", one.text)   # it was there while the lesson ran
    text = re.sub(r"(?<=<td>)-?\d+\.\d{4,}(?=</td>)", lambda number: _short(number[0]), text)
    return f'<div class="table">{text}</div>'


def _short(number: str) -> str:
    """
    >>> _short("0.693593"), _short("0.000021")
    ('0.694', '0.000021')
    """
    return f"{float(number):.3f}" if abs(float(number)) >= 0.01 else number
