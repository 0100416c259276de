"""What the README and the pages say is so: commands, links and names. tests/manual runs their examples."""

import re
import shlex
from functools import cache
from pathlib import Path

import pytest
import typer

import fedlab_widgets as fl
from fedlab_widgets import cli
from fedlab_widgets.course.folder import notebooks
from fedlab_widgets.experiments.recipes import BOOK, GROUPS

ROOT = Path(__file__).parents[1]
FOLDERS = ("data", "fedlab_widgets", "notebooks", "tests")
PAGES = {path.relative_to(ROOT).as_posix(): path.read_text(encoding="utf-8")
         for path in (ROOT / "README.md", *(page for folder in FOLDERS for page in (ROOT / folder).rglob("*.md")))}
MANUAL = "notebooks/docs/"


def blocks(language):
    """(page, text) of every block of code in a language."""
    return [(page, block) for page, text in PAGES.items()
            for block in re.findall(rf"```{language}\n(.*?)```", text, re.S)]


SHELL = [(page, line.partition("  #")[0].strip()) for page, block in blocks("sh") for line in block.splitlines()]
COMMANDS = [shlex.split(line) for _, line in SHELL if line.startswith("fedlab ")]


# --- the first screen -----------------------------------------------------------------------------------------------

def test_the_count_of_named_methods_is_right():
    from tests.experiments.methods.named_methods import NAMED

    written = [cls for cls in fl.catalogue("local").values()
               if issubclass(cls, fl.Method) and cls.__module__.startswith("fedlab_widgets.")]
    assert f"| {len(NAMED) + len(written)} named methods " in (ROOT / "README.md").read_text(encoding="utf-8")


# --- examples and commands ------------------------------------------------------------------------------------------

def commands():
    found = dict(typer.main.get_command(cli.app).commands)
    return {f"site {name}": command for name, command in found.pop("site").commands.items()} | found


@pytest.mark.slow
@pytest.mark.parametrize("words", COMMANDS, ids=" ".join)
def test_commands_are_understood(words):
    name = " ".join(words[1:3]) if words[1] == "site" else words[1]
    given = commands()[name].make_context(name, words[2 + name.count(" "):]).params   # raises for an unknown flag
    if words[1] == "run" and not given["what"].endswith(".json"):
        assert cli.read(given["what"], given["sets"] or [], given["rounds"]).rounds >= 1


def test_examples_and_commands_are_fenced_so_that_tests_find_them():
    assert blocks("python") and COMMANDS
    assert not blocks("py") + blocks("pycon"), "fence examples as python, so that they run"


def test_files_in_commands_are_there():
    files = [word for _, line in SHELL for word in re.findall(r"\b(?:tests|fedlab_widgets)/[\w/.]+", line)]
    assert files and all((ROOT / file).exists() for file in files)


@pytest.mark.slow
def test_the_table_of_short_examples_runs(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    text = PAGES["README.md"]
    names = {}
    exec(re.search(r"```python\n(.*?)fl.Lab", text, re.S)[1], names)
    experiment = names["experiment"].changed(rounds=1)
    private = experiment.changed(local=experiment.local.private(epsilon=8))
    names |= {"experiment": experiment, "changed": experiment.changed, "private": private, "run": fl.run(experiment)}
    examples = re.findall(r"`(.+?)`", re.search(r"\| To \| Write \|(.*?)\n\n", text, re.S)[1])
    assert len(examples) > 15
    for code in examples:
        assert eval(code, names) is not None, code


# --- links, names and tables ----------------------------------------------------------------------------------------

@cache
def anchors(path):
    text = path.read_text(encoding="utf-8")
    headings = {re.sub(r"[^\w -]", "", h).lower().replace(" ", "-") for h in re.findall(r"^#+ (.*)$", text, re.M)}
    return headings | {*re.findall(r'<a id="([\w-]+)">', text)}


@pytest.mark.slow
@pytest.mark.parametrize("page", PAGES)
def test_links_point_to_what_is_there(page):
    for link in re.findall(r"\]\(([^)\s]+)\)", PAGES[page]):
        file, _, heading = link.partition("#")
        if "://" in link:
            continue
        target = (ROOT / page).parent / file if file else ROOT / page
        assert target.exists(), link
        assert not heading or heading in anchors(target), link


def test_public_names_are_there():
    names = {name for text in PAGES.values() for name in re.findall(r'(?<!")\bfl\.([A-Za-z_]\w*)', text)}
    assert names and not {name for name in names if not hasattr(fl, name)} - {"NAME"}


def test_the_index_links_every_page_and_tutorial():
    linked = {Path(link).name for link in re.findall(r"\]\(([^)#]+)", PAGES[MANUAL + "index.md"])}
    there = {path.name for pattern in ("docs/**/*.md", "tutorials/*.ipynb")
             for path in ROOT.glob(f"notebooks/{pattern}")}
    assert there - linked == {"index.md"}


def test_no_page_is_outside_the_manual():
    assert not [page for page in PAGES if page.startswith(("fedlab_widgets/", "tests/"))]


def test_results_name_the_tests_that_measure_them():
    pages = [MANUAL + page for page in ("results.md", "methods.md", "fairness.md", "client-value.md")]
    files = {file for page in (*pages, "notebooks/gallery/recipes.md")
             for file in re.findall(r"\btests/[\w/]+(?:\.py)?", PAGES[page])}
    assert files and not [file for file in files if not (ROOT / file).exists()]


def test_every_recipe_is_in_a_group_of_the_catalogue():
    assert {recipe.tag for recipe in BOOK.values()} == set(GROUPS)


def test_every_lesson_has_its_place():
    named = re.findall(r"\(([\w/]+\.ipynb)\)", (ROOT / "notebooks/README.md").read_text(encoding="utf-8"))
    there = {path.relative_to(ROOT / "notebooks").as_posix() for path in notebooks(ROOT / "notebooks")}
    assert {name for name in {*named} ^ there if not name.startswith(("tutorials/", "gallery/"))} == set()
