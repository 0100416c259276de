"""Every citation is in the bibliography, every entry is cited, and users' own citations stay as they wrote them."""

import json
import re

import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.spec.bibliography import cited, expand, substitute, works
from fedlab_widgets.experiments.labels import part_paper
from fedlab_widgets.experiments.recipes import book
from fedlab_widgets.runs.report.methods_text import with_references

from .bibliography import ITEM, NOTEBOOKS, PAGE, anchor, linked, listed, markdown, stale_files, work_of, write

ROOT = NOTEBOOKS.parent
YEAR = r"(?:19|20)\d\d[a-z]?\b"
CITATION = re.compile(rf"et\s+al\.,?\s+\(?(?:\w+ )?{YEAR}|[A-Z][a-z]+\s+\({YEAR}\)|[A-Z][a-z]+, {YEAR}[);]"
                      rf"|(?:ICML|ICLR|NeurIPS|AISTATS) {YEAR}|arXiv[ :]\d+|[Cc]ited\s+from\s+memory")
FEDPROX = works()["Li et al. (2020b)"]


def unknown(text):
    rest = substitute(text, lambda *_: "")
    return [rest[max(0, found.start() - 20):found.end()] for found in CITATION.finditer(rest)]


@pytest.fixture(scope="module")
def texts():
    """The paragraphs with a year or an identifier, by file, without outputs and with references as citations."""
    package = ROOT / "fedlab_widgets"
    found = {}
    for path in (ROOT / "README.md", *NOTEBOOKS.rglob("*.md"), *NOTEBOOKS.rglob("*.ipynb"), *package.rglob("*.py"),
                 *package.glob("course/texts/*.toml")):
        text = path.read_text(encoding="utf-8")
        if path.stem == "bibliography" or "<!-- Generated" in text or ".ipynb_checkpoints" in path.parts:
            continue
        if path.suffix == ".ipynb":
            text = "\n\n".join("".join(cell["source"]) for cell in json.loads(text)["cells"])
            text = ITEM.sub(lambda item: work.key if (work := work_of(item)) else item[0], text)
        text = re.sub(r"```output\n.*?```", "", text, flags=re.S)
        text = re.sub(r'"\n\s*f?"', "", text)   # a string that continues on the next line
        found[path.relative_to(ROOT)] = "\n\n".join(
            paragraph for paragraph in text.split("\n\n") if re.search(r"\d{4}", paragraph) and ">>>" not in paragraph)
    return found


@pytest.mark.slow
def test_every_citation_is_known(texts):
    problems = [f"{path}: {citation!r}" for path, text in texts.items() for citation in unknown(text)]
    assert not problems, "\n".join(["Cite by a key of bibliography.toml:", *problems])


@pytest.mark.slow
def test_every_work_is_cited(texts):
    assert works().keys() - {work.key for work in cited("\n\n".join(texts.values()))} == set()


@pytest.mark.slow
def test_the_page_and_the_lists_are_current():
    assert [path.name for path, _ in stale_files()] == [], "run python -m tests.regenerate reference"


@pytest.mark.parametrize("text", ["Nobody et al. (2020)", "(Li et al., 2020)", "Li et al. (2020z)", "Nobody (1999)",
                                  "(Nobody and Else, 2021)", "Yin et al., ICML 2018", "arXiv:1602.05629"])
def test_an_unknown_citation_is_noticed_and_left_alone(text):
    assert unknown(text) and not cited(text) and expand(text) == text


@pytest.mark.slow
def test_entries_are_consistent_and_found_in_both_forms():
    for work in works().values():
        assert re.fullmatch(YEAR, work.year) and (work.checked or work.unverified), work
        assert re.fullmatch(r"|\d{4}\.\d{4,5}|10\.\d+/\S+", work.identifier), work
        assert all(name in work.authors for name in work.surnames.removesuffix(" et al.").split(" and ")), work
        assert cited(work.key.replace(" ", "\n  ")) == cited(f"(X, {work.surnames}, {work.year}; f = 1)") == [work]
        assert work_of(ITEM.match(f"- {markdown(work)}")) is work
    assert len({anchor(work) for work in works().values()}) == len(works())


def test_the_page_lists_the_works_that_a_text_cites_without_their_reference_and_those_with_a_remark():
    remarked = {work.key for work in works().values() if work.note or work.unverified}
    citation, reference = f"See {FEDPROX.key}.", f"- {markdown(FEDPROX)}"
    assert {work.key for work in listed([f"{citation}\n\n{reference}"])} == remarked
    assert {work.key for work in listed([citation, reference])} - remarked == {FEDPROX.key}


@pytest.mark.slow
def test_lists_are_rewritten_and_nothing_else(tmp_path):
    item = f"- {markdown(FEDPROX)}\n"
    stale = [f"- {FEDPROX.key}\n", item.replace("MLSys", "ICML"), item.replace("Networks", "Nets"),
             item.replace("06127", "00000")]
    kept = [f"- {FEDPROX.key} add a term.\n", "- A. Teacher. *Übungen*. 2020."]
    code, path = {"cell_type": "code", "source": stale}, tmp_path / "lesson.ipynb"
    path.write_text(json.dumps({"cells": [{"cell_type": "markdown", "source": stale + kept}, code]}))
    assert dict(stale_files(tmp_path)).keys() == {path, tmp_path / PAGE}
    write(tmp_path)
    assert json.loads(path.read_bytes())["cells"] == [{"cell_type": "markdown", "source": [item] * 4 + kept}, code]
    assert not dict(stale_files(tmp_path))
    assert linked(FEDPROX.key, "b.md") == f"[{FEDPROX.key}](b.md#li-et-al-2020b)"


def test_recipes_parts_help_and_methods_text_share_an_entry():
    assert book.BOOK["fedprox"].source == FEDPROX.key
    for text in (book.BOOK["fedprox"].paper, part_paper(fl.Proximal), fl.Proximal.__doc__, fl.FedProx.__doc__,
                 with_references(fl.Proximal().phrase(), [fl.recipe("fedprox")])):
        assert text.count(FEDPROX.title) == text.count(FEDPROX.identifier) == 1


def test_a_built_in_method_cites_its_source_and_a_subclass_does_not():
    class Variant(fl.FedALA):
        """Another rule. Source: Li et al. (2019)"""

    assert [work.key for work in cited(fl.FedALA().phrase())] == ["Zhang et al. (2023b)"]
    assert cited(Variant().phrase()) == []


def test_a_users_citation_is_not_taken_for_ours(monkeypatch):
    @fl.part
    class OtherPaper(fl.Mean):
        """The mean. Source: Li et al. (2019)"""

        def phrase(self):
            return "the server averaged them (Li et al., 2019)"

    monkeypatch.setattr(book, "BOOK", {})
    entry, text = book.enter("mine", "Mine.", "Li et al. (2019)", aggregate=OtherPaper()), OtherPaper().phrase()
    assert entry.paper == part_paper(OtherPaper) == "Li et al. (2019)" and "References" not in OtherPaper.__doc__
    assert cited(text) and with_references(text, [entry.experiment]) == text
