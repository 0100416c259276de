"""Slides of a small lesson that has run: which there are, and a page that needs nothing else."""

import json
import re
import shutil

import pytest

import fedlab_widgets as fl
from fedlab_widgets.course.folder import course_source
from fedlab_widgets.course.slides import deck, page
from fedlab_widgets.course.teacher import asked_in, lessons, write_slides
from fedlab_widgets.course.typeset import html
from tests.cli.lesson_questions import questions_of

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


def tagged(cell):
    return cell | {"metadata": {"tags": ["slide"]}}


def outline(cells):
    return [(slide.heading, " ".join(re.sub("<.*?>", " ", slide.text).split()), [one.kind for one in slide.shown],
             bool(slide.question)) for slide in deck({"cells": cells}, asked_in)]


def test_an_untagged_lesson_keeps_every_paragraph_and_output(lesson):
    assert outline(lesson["cells"]) == [
        ("A lesson", "Who knows? Who does not?", [], False), ("A lesson", "You need Python.", [], False),
        ("First", "One. Two. Three. Four.", [], False), ("Second", "Two things: a b", [], True),
        ("Second", "Said before.", [], False), ("Second", "The curve is high .", ["figure"], False),
        ("Second", "The curve is high .", ["html"], False), ("Second", "Not said.", [], True),
        ("Second", "Not said.", ["lines"], False), *[("Second", "It printed that.", ["lines"], False)] * 2,
        ("Take along", "x y z", [], False)]


def test_a_tagged_lesson_shows_only_what_is_tagged_and_its_questions():
    assert outline([
        text("# Title", "<!-- slide -->", "Why?", "", "Prose."),
        text("## Section", "Prose.", "<!-- slide: Idea", "One.", "", "Two.", "-->", "Beneath.", "", "Prose."),
        code("print(1)", "1"), tagged(code("frame", {"text/html": TABLE})), tagged(code('fl.ask("ring-news")')),
        tagged(code("plot", {"image/png": "AA"})), tagged(code('fl.ask("slow-rounds")')),
        text("<!-- slide", "Short. -->", "", "<!-- slides are made from this -->"), code('fl.ask("cut-gradient")'),
        text("## Next", "```", "# code", "", "<!-- slide -->", "```"), tagged(code("print(2)", "2")),
    ]) == [
        ("Title", "Why?", [], False), ("Idea", "One. Two. Beneath.", ["html"], False),
        ("Idea", "One. Two. Beneath.", ["html"], True), ("Idea", "One. Two. Beneath.", ["image"], False),
        ("Idea", "One. Two. Beneath.", [], True), ("Section", "Short.", [], False), ("Section", "", [], True),
        ("Next", "", ["lines"], False)]


def test_a_folded_result_is_open():
    content = f'<pre>a &lt; b</pre><img alt="A plot" src="data:image/png;base64,AA">{TABLE}'
    cell = code("x", {"text/html": f"<details><summary>Result</summary>{content}</details>"})
    assert [one[:2] for one in deck({"cells": [cell]}, asked_in)[0].shown] == [
        ("lines", "a < b"), ("image", "data:image/png;base64,AA"), ("html", TABLE)]


def test_a_coding_question_shows_its_starter_code():
    cells = [code("def one_round(w, numbers): return w"), code("x = 1"), code('fl.ask("one-round", one_round)')]
    assert [slide.task for slide in deck({"cells": cells}, asked_in)] == [cells[0]["source"]]
    cells[0]["source"] += "\n    pass" * 16
    assert [slide.task for slide in deck({"cells": cells}, asked_in)] == [""]


@pytest.mark.slow
def test_a_page_needs_no_other_file_and_hides_answers(lesson, monkeypatch):
    monkeypatch.setattr(DRAWINGS, lambda figures, inches: ["<svg/>" for _ in figures])
    written = page(deck(lesson, asked_in))
    assert not re.findall(r"""(?:src|href)=["'](?!data:)|url\(|@import""", written)
    assert written.count("<section") == 12 and written.count("data:image/svg+xml") == 1 and "0.694" in written
    assert written.count('class="answer"') == 2 and "(1 + 2 + 6) / 3 = 3" in written
    assert "<li class=right>IID: points from everywhere</li>" in written


@pytest.mark.slow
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
    assert deck({"cells": cells}, asked_in)[0].text == "<p>No heading, <code>&lt;b&gt;</code>.</p>"


def test_formulas_are_mathml_and_prices_are_not():
    assert "<mfrac>" in html(r"$$F_k(w) = \frac{a_k}{2} w^2$$")
    assert html("In `$a$`, from $5 to $10.") == "<p>In <code>$a$</code>, from $5 to $10.</p>"


@pytest.mark.parametrize("latex", [r"$$\begin{aligned} a &= b \\ c &= d \end{aligned}$$",
                                   r"\begin{align} a &= b \\ c &= d \end{align}"])
def test_aligned_formulas_have_a_row_each(latex):
    assert html(latex).count("<mtr>") == 2 and "&amp;" not in html(latex)


@pytest.mark.parametrize("picture", ["![a](my%20plot.png)", '<img width=300 src="my plot.png">', "![a](attachment:b)"])
def test_a_slide_holds_its_pictures(tmp_path, picture):
    (tmp_path / "my plot.png").write_bytes(b"abc")
    cell = text(picture) | {"attachments": {"b": {"image/png": "YWJj"}}}
    assert 'src="data:image/png;base64,YWJj"' in deck({"cells": [cell]}, asked_in, tmp_path)[0].text


@pytest.mark.slow
@pytest.mark.parametrize("path", [*lessons(course_source()), *course_source().glob("de/*.ipynb")], ids=lambda p: p.stem)
def test_a_deck_keeps_the_questions_formulas_and_pictures(path):
    note = json.loads(path.read_bytes())
    pictures = [cell for cell in note["cells"] if cell["cell_type"] == "code"
                and re.search(r"\.(figure|diagram)\([^()]*\)$", "".join(cell["source"]))]
    for number, cell in enumerate(pictures):
        cell["outputs"] = code("", f"picture {number}")["outputs"]
    slides = deck(note, asked_in)
    assert [slide.question.name for slide in slides if slide.question] == [*questions_of(note)]
    assert {one.text for slide in slides for one in slide.shown} >= {f"picture {i}" for i in range(len(pictures))}
    for cell in note["cells"]:
        for formula in re.findall(r"^\$\$[^$]+\$\$$", "".join(cell["source"]), re.M):
            assert any(html(formula) in slide.text for slide in slides), formula
    if "<!-- slide" in str(note):
        for slide in slides:
            assert len(re.sub(r"<math.*?</math>|<.*?>", "", slide.text).split()) <= 70, slide.heading


@pytest.mark.slow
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


@pytest.mark.release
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
    assert "fedlab-still" in written
