"""The Markdown of questions and slides, as HTML with MathML or as plain text."""

from __future__ import annotations

import re
from collections.abc import Callable

from latex2mathml.converter import convert
from markdown_it import MarkdownIt
from mdit_py_plugins.amsmath import amsmath_plugin
from mdit_py_plugins.dollarmath import dollarmath_plugin

CODE_OR_MARK = re.compile(r"(`[^`]*`)|([\\*_\[<&$|])")


def as_mathml(latex: str, options: dict[str, bool]) -> str:
    # latex2mathml knows neither \arg, nor \lvert and \rvert after a size such as \Bigl, nor the environment aligned.
    latex = re.sub(r"\\arg(?![a-zA-Z])", r"\\operatorname{arg}\\,", latex)
    latex = re.sub(r"(\\[bB]igg?[lr]?)\s*\\[lr]vert", r"\1|", latex)
    latex = re.sub(r"\{align(ed)?\}", "{align*}", latex)
    mathml = convert(latex, display="block" if options["display_mode"] else "inline")
    return re.sub(r"<mo>(?=&#x02016;|&#x0007C;)", '<mo stretchy="false">', mathml)  # else only one bar of a pair grows


MARKDOWN = MarkdownIt("commonmark", {"html": False}).enable("table")
MARKDOWN.use(dollarmath_plugin, allow_labels=False, allow_digits=False, double_inline=True, renderer=as_mathml)
MARKDOWN.use(amsmath_plugin, renderer=lambda latex: as_mathml(latex, {"display_mode": True}))
# Lists, tables and formulas read well as they are typed, and a choice such as "> 5" is no quotation.
STYLES = MarkdownIt("zero").enable(["fence", "backticks", "emphasis", "escape", "newline"])


def html(text: str, picture: Callable[[str], str] = str) -> str:
    """Markdown as HTML. `picture` maps the address of each image to the one that the page uses.

    >>> html("*One* `2**3` <b>")
    '<p><em>One</em> <code>2**3</code> &lt;b&gt;</p>'
    >>> "$" in html("The mean is\\n$$w / 2$$")
    False
    """
    blocks = MARKDOWN.parse(text)
    for token in (token for block in blocks for token in block.children or ()):
        if token.type == "image":
            token.attrs["src"] = picture(str(token.attrs["src"]))
    shown = MARKDOWN.renderer.render(blocks, MARKDOWN.options, {})
    return re.sub(r"(?<=\d) (?=%)", "\u00a0", shown).strip()


def plain(text: str) -> str:
    """Markdown without its marks.

    >>> plain("Write `2**32`, **not** this.")
    'Write 2**32, not this.'
    """
    paragraphs = []
    for block in STYLES.parse(text):
        words = ("\n" if token.type.endswith("break") else token.content for token in block.children or [block])
        paragraphs.append("".join(words).strip())
    return "\n".join(filter(None, paragraphs))


def literal(text: str) -> str:
    """Markdown in which only backticks have a meaning, for feedback that quotes a student's input or an exception.

    >>> plain(literal("__init__ of `a*b` got 2*3*4"))
    '__init__ of a*b got 2*3*4'
    """
    return CODE_OR_MARK.sub(lambda found: found[1] or "\\" + found[2], text)
