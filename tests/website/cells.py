"""Run one cell of a notebook, with only the earlier statements that it needs."""

import ast

from nbformat import NotebookNode

from fedlab_widgets.widgets.lab.lab import Lab


def variables(statement: ast.stmt, context: type) -> set[str]:
    return {node.id for node in ast.walk(statement) if isinstance(node, ast.Name) and isinstance(node.ctx, context)}


def statements_of(cells: list[NotebookNode]) -> list[str]:
    """The last cell's statements, after those of earlier cells that it needs. The others may train for minutes."""
    *earlier, own = (ast.parse(cell.source).body for cell in cells if cell.cell_type == "code")
    wanted = {name for statement in own for name in variables(statement, ast.Load)}
    for statement in reversed([statement for cell in earlier for statement in cell]):
        defined = {statement.name} if hasattr(statement, "name") else variables(statement, ast.Store)
        if defined & wanted or isinstance(statement, (ast.Import, ast.ImportFrom)):
            own.insert(0, statement)
            wanted = wanted - defined | variables(statement, ast.Load)
    return [*map(ast.unparse, own)]


def run_last(cells: list[NotebookNode]) -> tuple[object, dict]:
    """What the last cell shows, and the variables."""
    *before, last = statements_of(cells)
    scope = {"__name__": "__main__"}
    exec("\n".join(before), scope)
    return eval(last, scope), scope


def lab_of(cells: list[NotebookNode]) -> Lab:
    """The lab that the last cell shows, or whose parts it shows if it is named `lab`."""
    shown, scope = run_last(cells)
    return shown if isinstance(shown, Lab) else scope["lab"]
