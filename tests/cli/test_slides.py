"""Slides of a small lesson that has run: which there are, and a page that needs nothing else."""

import json
import re
import shutil

import pytest

import fedlab_widgets as fl
from fedlab_widgets.course.folder import course_source
from fedlab_widgets.course.slides import deck, page
from fedlab_widgets.course.slides.short_text import html
from fedlab_widgets.course.teacher import asked_in, lessons, questions_of, write_slides

FIGURE = {"data": [{"type": "scatter", "y": [1, 3]}], "layout": {}}
DRAWINGS = "fedlab_widgets.course.slides.figures.drawings"
TABLE = "<table><tr><td>0.693593</td></tr></table>"


def text(*lines):
    return {"cell_type": "markdown", "source": "\n".join(lines)}


def code(source, *outputs):
    return {"cell_type": "code", "source": source, "outputs": [
        {"output_type": "stream", "name": "stdout", "text": output} if isinstance(output, str) else
        {"output_type": "execute_result", "data": output} for output in outputs]}


@pytest.fixture
def lesson():
    widget = {"application/vnd.jupyter.widget-view+json": {}, "text/plain": "Ask()"}
    return {"cells": [
        text("# A lesson", "", "**Who knows? Who does not?**", "", "You need Python."),
        code("import fedlab_widgets as fl"),
        text("## First", "", "One. Two. Three. Four.", "", "## Second", "", "Two things:", "", "- a", "- b"),
        code('fl.ask("average-by-hand")', widget),
        text("Said before.", "", "The curve is *high*."),
        code("run.figure()", {"application/vnd.plotly.v1+json": FIGURE, "text/html": TABLE}),
        code("frame", {"text/html": TABLE}),
        text("Not said."),
        code('fl.ask("who-finds-the-border")', widget),
        code("print(a)", "two\nlines"),
        text("It printed that."),
        code("series", {"text/plain": "a    1\nb    2\ndtype: int64"}),
        code("x", {"text/plain": "5"}),
        text("## Take along", "", "- x", "- y", "- z")]}


def test_a_lesson_makes_its_slides_in_its_order(lesson):
    slides = deck(lesson, asked_in)
    assert [slide.heading for slide in slides] == [
        "A lesson", "First", "Second", "Second", "Second", "Second", "Second", "Second", "Take along"]
    assert slides[0].text == "<p>Who knows? Who does not?</p>" and slides[1].text == "<p>One. Two. Three.</p>"
    assert "Two things:" in slides[2].text and slides[2].text.count("<li>") == 2
    assert [slide.question.name if slide.question else "" for slide in slides[3:7]] == [
        "average-by-hand", "", "who-finds-the-border", ""]
    assert slides[4].text == "<p>The curve is <em>high</em>.</p>" and [s.kind for s in slides[4].shown] == [
        "figure", "html"]
    assert slides[6].text == "<p>It printed that.</p>" and slides[6].shown[0].text == "two\nlines"
    assert [one.text for one in slides[7].shown] == ["a    1\nb    2"]
    assert slides[8].text.count("<li>") == 3


def test_a_page_needs_no_other_file_and_hides_answers(lesson, monkeypatch):
    monkeypatch.setattr(DRAWINGS, lambda figures, inches: ["<svg/>" for _ in figures])
    written = page(deck(lesson, asked_in))
    assert not re.findall(r"""(?:src|href)=["'](?!data:)|url\(|@import""", written)
    assert written.count("<section") == 9 and written.count("data:image/svg+xml") == 1 and "0.694" in written
    assert written.count('class="answer"') == 2 and "(1 + 2 + 6) / 3 = 3" in written
    assert "<li class=right>IID: points from everywhere</li>" in written


def test_where_no_browser_draws_figures_the_page_does(lesson, monkeypatch):
    def none(figures, inches):
        raise fl.BadInput("there is no Chrome")

    monkeypatch.setattr(DRAWINGS, none)
    lesson["cells"] += [text("## Two more"), lesson["cells"][5], lesson["cells"][5]]
    written = page(deck(lesson, asked_in))
    assert written.count('class="live"') == 3 and written.count("Plotly.newPlot(") >= 3
    assert 4e6 < len(written) < 7e6   # plotly itself is there once


def test_a_notebook_of_another_form_has_slides_too():
    assert deck({"cells": []}, asked_in) == [] and "<main>" in page([])
    cells = [text("No heading, `<b>`."), code("print(1)", "1"), text("### Small", "", "More.")]
    assert [slide.text for slide in deck({"cells": cells}, asked_in)] == ["<p>No heading, <code>&lt;b&gt;</code>.</p>"]


def test_a_formal_statement_is_shown_in_full_as_mathml():
    passage = ["Client $k$ has", "", r"$$F_k(w) = \frac{a_k}{2} w^2,$$", "", "where $a_k < 1$." + " More." * 50, ""]
    slides = deck({"cells": [text("# A lesson"), text("## Formal statement", "", *passage * 2),
                             text("## Prices", "", "In `$a$`, from $5 to $10.")]}, asked_in)
    assert [slide.heading for slide in slides[1:]] == ["Formal statement", "Formal statement", "Prices"]
    for slide in slides[1:3]:
        assert slide.text.count("<math") == 3 and "<mfrac>" in slide.text and slide.text.count("More.") == 50
    assert slides[3].text == "<p>In <code>$a$</code>, from $5 to $10.</p>"


@pytest.mark.cases("all")
@pytest.mark.parametrize("cells", [
    [text("Take 173.")], [text("Take 173.", "", "Now divide.")], [text("Take:", "", "- 173", "- 2")],
    [text("Take 173."), code("import os")], [text("Take 173."), code('fl.ask("ring-news")')],
    [code("minutes = np.array([1, 173])")], [code("size", {"text/plain": "173"}), text("Now divide.")],
    [code("frame", {"text/html": "<table><tr><td>173</table>"}), code('fl.ask("one-round", one_round)')],
    [text("<details>", "<summary>The numbers</summary>", "", "Take 173.", "", "</details>")]])
def test_the_slide_of_a_question_has_its_numbers(cells):
    cells = [text("# Title", "", "## By hand", "", "One. Two. Three. Four."), *cells, code('fl.ask("cut-gradient")')]
    assert "173" in page(deck({"cells": cells}, asked_in)[-1:]).partition("<main>")[2].partition("<button")[0]


@pytest.mark.long
def test_no_lesson_loses_a_number_above_a_question():
    for path in lessons(course_source()):
        note, above = json.loads(path.read_bytes()), ""
        slides = deck(note, asked_in)
        for cell in note["cells"]:
            source = "".join(cell["source"])
            if cell["cell_type"] == "markdown":
                above = re.split(r"(?m)^##? .*", f"{above}\n\n{re.sub(r'(?s)<details>.*?</details>', '', source)}")[-1]
            for question in asked_in(source):
                at = [slide.question for slide in slides].index(question)
                seen = " ".join(slide.text for slide in slides[:at + 1] if slide.heading == slides[at].heading)
                assert {*re.findall(r"\d+", html(above))} <= {*re.findall(r"\d+", seen)}, question.name
                above = ""


@pytest.mark.long
def test_a_cell_that_fails_is_said_and_the_others_run(tmp_path, monkeypatch):
    import nbformat.v4 as new

    cells = [new.new_markdown_cell("# It fails\n\n**Why?**"), *map(new.new_code_cell, ("1 / 0", "print('goes on')"))]
    (tmp_path / "01_it_fails.ipynb").write_text(json.dumps(new.new_notebook(cells=cells)))
    monkeypatch.setattr("fedlab_widgets.course.teacher.course_source", lambda: tmp_path)
    heard = []
    with pytest.warns(UserWarning, match="01_it_fails failed .ZeroDivisionError"):
        write_slides(tmp_path, heard.append)
    written = (tmp_path / "slides/01_it_fails.html").read_text(encoding="utf-8")
    assert heard == ["01_it_fails"] and written.count("<section") == 2 and "goes on" in written


@pytest.mark.slow
def test_slides_of_the_first_lesson(tmp_path, monkeypatch):
    first = next(course_source().glob("01_*.ipynb"))
    shutil.copy(first, tmp_path)
    monkeypatch.setattr("fedlab_widgets.course.teacher.course_source", lambda: tmp_path)
    monkeypatch.setenv("FEDLAB_ROUNDS", "2")
    write_slides(tmp_path)
    written = (tmp_path / f"slides/{first.stem}.html").read_text(encoding="utf-8")
    asked = len([*questions_of(json.loads(first.read_text(encoding="utf-8")))])
    assert written.count('class="asks"') == asked > 5 and written.count('class="opens"') == 1
    assert written.count('class="shows"') >= 2 and "Run folder" not in written
    assert "data:image/svg+xml;base64," in written or "Plotly.newPlot(" in written


def test_a_diagram_has_a_slide_of_its_own():
    drawn = {"cell_type": "code", "source": 'fl.diagram("round")', "outputs": [{"data": {"text/html": "<svg></svg>"}}]}
    cells = [{"cell_type": "markdown", "source": "# Title\n\n## Rounds\n\nThree steps."}, drawn,
             {"cell_type": "markdown", "source": "More text."}]
    slides = deck({"cells": cells}, lambda code: [])
    assert [(bool(slide.text), len(slide.shown)) for slide in slides[1:]] == [(True, 0), (False, 1)]
