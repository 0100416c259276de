"""What the search box says of a paper that has a notebook in the gallery."""

from __future__ import annotations

from html import escape
from pathlib import Path

from ...core.language import translate
from ...core.spec.bibliography import expand
from ...experiments.demonstrations.papers import Paper

# Where the gallery is, from a notebook of the course, of a checkout, or beside a copy of the course.
GALLERIES = ("gallery", "../gallery", "../../gallery", "notebooks/gallery", "fedlab-course/gallery")


def paper_reply(paper: Paper) -> str:
    """As HTML: the paper's name, what its notebook found, and the reference."""
    source = f"<p class=fl-search-note>{escape(expand(paper.source))}</p>"
    return f"<p><b>{escape(paper.name)}</b></p>{notebook_line(paper)}{source}"


def notebook_line(paper: Paper | None) -> str:
    """As HTML: the notebook's claim, result and link; "" without a notebook."""
    if paper is None or not paper.notebook:
        return ""
    claim = f"{translate('Claim in the notebook:')} {paper.claim}"
    return f"<p>{escape(claim)} {escape(paper.result)} {_link(paper.notebook)}</p>"


def _link(notebook: str) -> str:
    """Jupyter's address ends in the open notebook's path, so a link from the working folder leads to another."""
    for path in (f"{folder}/{notebook}" for folder in GALLERIES):
        if Path(path).is_file():
            return f'<a href="{escape(path)}" target=_blank>{escape(translate("Open the notebook"))}</a>'
    return escape(
        translate("The command fedlab lab opens the course, which has gallery/{notebook}.", notebook=notebook)
    )
