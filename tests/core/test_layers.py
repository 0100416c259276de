"""A folder imports only folders above it, no folders import each other, and the core does not import contrib."""

import ast
from functools import cache
from pathlib import Path

import networkx
import pytest

import fedlab_widgets
from fedlab_widgets.core.spec import index

ROOT = Path(fedlab_widgets.__file__).parent
FILES = set(ROOT.rglob("*.py"))
LAYERS = ("core", "drawing", "readers", "disparity", "parts", "experiments", "engine", "runs", "studies", "sites",
          "widgets", "course", "contracts", "cli")
# Each module of stored/ imports, and is imported, as if it were in the layer that it serves.
STORED = {
    "__init__": "core",
    "earlier_custom_parts": "runs",
    "earlier_datasets": "readers",
    "earlier_frames": "parts",
    "earlier_labs": "widgets",
    "earlier_notes": "core",
    "earlier_origins": "parts",
    "earlier_privacy": "engine",
    "earlier_runs": "engine",
    "earlier_encoding": "readers",
    "earlier_tables": "readers",
    "earlier_texts": "readers",
    "migration": "core",
    "privacy_corrections": "runs",
    "revisions": "core",
    "sweep_versions": "studies",
}
# Public methods that lead the other way: Experiment.forecast and .problems, Run.panel, and each save_page.
DOORS = {("experiments/experiment.py", "engine"), ("runs/run.py", "widgets"), ("studies/compare.py", "widgets"),
         ("studies/sweep_results.py", "widgets")}
# The only places that reach research code, each inside a function: methods such as Run.samples, the two front ends of
# the client explorer, and a correction to the privacy reports of old runs.
LATE_IMPORTS = {"runs/run.py", "cli/__init__.py", "widgets/lab/who_is_alike.py", "stored/privacy_corrections.py"}


def statements(node, late):
    """The statements that run, without those in functions unless `late`."""
    for child in ast.iter_child_nodes(node):
        for_typing = isinstance(child, ast.If) and ast.unparse(child.test) == "TYPE_CHECKING"
        if not (for_typing or isinstance(child, ast.expr)) and (late or not isinstance(child, ast.FunctionDef)):
            yield child
            yield from statements(child, late)


@cache
def imported(path, late=True):
    """What a file imports of the package, as paths below it; not for type checkers alone."""
    here, found = ("fedlab_widgets", *path.relative_to(ROOT).parent.parts), []
    for node in statements(ast.parse(path.read_text(encoding="utf-8")), late):
        if isinstance(node, ast.ImportFrom):
            base = here[:len(here) - node.level + 1] if node.level else ()
            names = (*base, *(node.module.split(".") if node.module else ()))
            found += [(*names, alias.name) for alias in node.names]
        elif isinstance(node, ast.Import):
            found += [tuple(alias.name.split(".")) for alias in node.names]
    return [names[1:] for names in found if names[0] == "fedlab_widgets" and names[1:]]


def test_the_top_is_these_folders():
    assert {p.name for p in ROOT.iterdir() if p.is_dir() and p.name not in ("__pycache__", "data", "notebooks")} == {
        *LAYERS, "stored", "contrib"}
    assert {p.name for p in ROOT.glob("*.py")} == {"__init__.py", "__main__.py"}


def test_every_module_for_stored_data_has_a_layer():
    assert {path.stem for path in (ROOT / "stored").rglob("*.py")} <= STORED.keys()
    assert set(STORED.values()) <= set(LAYERS)


@pytest.mark.slow
@pytest.mark.parametrize("layer", ["core", "engine"])
def test_training_loads_nothing_for_stored_data(layer):
    paths = (ROOT / layer).rglob("*.py")
    assert [path.name for path in paths if any(names[0] == "stored" for names in imported(path, late=False))] == []


def layer_of(names):
    return STORED[names[1]] if names[0] == "stored" else names[0]


def files_of(layer):
    stored = [path for path in (ROOT / "stored").glob("*.py") if STORED[path.stem] == layer]
    return [*(ROOT / layer).rglob("*.py"), *stored]


@pytest.mark.slow
def test_imports_point_down():
    found = {(path.relative_to(ROOT).as_posix(), other) for here, layer in enumerate(LAYERS)
             for path in files_of(layer) for other in map(layer_of, imported(path)) if other in LAYERS[here + 1:]}
    assert found == DOORS


@pytest.mark.slow
@pytest.mark.parametrize("folder", ["parts", "widgets", "contrib"])
def test_no_circle_between_its_folders(folder):
    inside = {p.name for p in (ROOT / folder).iterdir() if p.is_dir()}
    links = networkx.DiGraph([
        (path.relative_to(ROOT / folder).parts[0], other[1]) for path in (ROOT / folder).rglob("*/*.py")
        for other in imported(path) if other[0] == folder and other[1] in inside])
    links.remove_edges_from([*networkx.selfloop_edges(links)])
    assert [*networkx.simple_cycles(links)] == []


def file_of(names):
    """The file that an import reads: the module that it names, or else the one that holds the name."""
    places = ROOT.joinpath(*names), ROOT.joinpath(*names[:-1])
    files = (file for place in places for file in (place / "__init__.py", place.with_suffix(".py")))
    return next(file for file in files if file in FILES)


@pytest.mark.slow
def test_no_circle_of_imports_has_more_than_20_files():
    """Imports in functions count. Those of the package's own `__init__.py` do not, since it only exports names."""
    links = networkx.DiGraph([(path, file_of(names)) for path in FILES - {ROOT / "__init__.py"}
                              for names in imported(path)])
    largest = max(networkx.strongly_connected_components(links), key=len)
    assert len(largest) <= 20, sorted(path.relative_to(ROOT).as_posix() for path in largest)


@pytest.mark.slow
@pytest.mark.parametrize("folder", ["store", "report", "comparison", "export", "figures", "privacy"])
def test_what_is_below_the_facade_does_not_import_it(folder):
    paths = (ROOT / "runs" / folder).rglob("*.py")
    importers = [path.name for path in paths if any(names[:2] == ("runs", "run") for names in imported(path))]
    assert importers == [], "take a StoredRun instead of a Run"


def is_research(names):
    """Whether an import leads to contrib, also by a part's name in its slot's folder."""
    part = index.CLASSES.get(names[-1]) if names[0] == "parts" and len(names) == 3 else None
    return names[0] == "contrib" or part and index.family_of(part.module)


@pytest.mark.slow
def test_the_core_reaches_research_code_only_through_the_listed_late_imports():
    found = {path.relative_to(ROOT).as_posix() for layer in LAYERS for path in files_of(layer)
             if any(map(is_research, imported(path)))}
    assert found == LATE_IMPORTS
    assert not [name for name in found if any(map(is_research, imported(ROOT / name, late=False)))]


@pytest.mark.slow
def test_research_code_imports_no_application():
    used = {layer_of(other) for path in (ROOT / "contrib").rglob("*.py") for other in imported(path)}
    assert used.isdisjoint(LAYERS[LAYERS.index("sites"):])
