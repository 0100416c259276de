"""The final exercises of lessons 1 to 8 reject their solutions with one typical bug added."""

import ast
import json
from functools import cache
from pathlib import Path

import pytest
import torch

from fedlab_widgets.course.questions import find

pytestmark = pytest.mark.slow

NOTEBOOKS = Path(__file__).parents[3] / "notebooks"
# What earlier copies of the lessons define for their exercises, and a learner with only built-in classes.
PRELUDE = """
import copy
import math
import torch.nn.functional as F
from torch.nn.utils import parameters_to_vector, vector_to_parameters
import fedlab_widgets as learner

def local_update(model, x, y, lr):
    gradients = torch.autograd.grad(F.cross_entropy(model(x), y), list(model.parameters()))
    return -lr * parameters_to_vector(gradients)

def fedavg(*given): ...
scaffold = sparse_fedavg = dp_aggregate = fedavg
"""
BUGS = {   # exercise: (correct code, wrong code, what the check says)
    "implement-round": [
        ("optimizer.zero_grad()", "pass", "zero the gradients"),
        ("return model", "return model.state_dict()", "return the global model")],
    "my-fedavg": [
        ("optimizer.zero_grad()", "pass", "`zero_grad`"),
        ("range(self.epochs)", "range(1)", "`self.epochs`"),
        ("sum(losses) / len(losses)", "losses[-1]", "-1.25")],
    "implement-fedavg": [
        ("optimizer.zero_grad()", "pass", "Zero the gradients"),
        ("len(y) / total", "1 / len(cohort)", "weight it by its sample count"),
        (".split(batch_size)", ".split(batch_size)[:max(len(y) // batch_size, 1)]", "Keep the last"),
        ("local(x[batch]), y[batch]", "local(x), y", "trains on a batch of")],
    "implement-baselines": [
        ("copy.deepcopy(model)", "model", "local-only accuracy"),
        ("(trained(test[0]).argmax(1) == test[1])", "(trained(x).argmax(1) == y)", "evaluate it on `test`")],
    "implement-scaffold": [
        ("(steps * lr)", "lr", "After round 2"),
        ("[own - shared + (a - b)", "[(a - b)", "After round 4")],
    "implement-top-k": [
        ("totals.abs().topk", "totals.topk", "largest magnitude"),
        ("residuals = totals - sent", "pass", "its own residual")],
    "implement-fedfix": [
        ("periods[k] * pending[k]", "pending[k]", "With periods"),
        ("* pending[k]", "* local_update(model, *clients[k], lr)", "last received")],
    "implement-secure-aggregation": [
        ("message + (mask if j > k else -mask)", "message", "Client 0 should send"),
        ("(total + 2**31) % 2**32 - 2**31", "total % 2**32", "negative numbers"),
        ("total - (mask if j > k else -mask)", "total - mask", "Remove each recovered mask")],
    "implement-dp-fedavg": [
        (".clamp(max=1)", ".nan_to_num(posinf=0)", "within the bound unchanged"),
        ("/ expected", "/ len(updates)", "expected cohort size"),
        ("noise_multiplier * clip *", "noise_multiplier *", "standard deviation 0.30"),
        ("torch.randn_like(total)", "torch.randn_like(updates).sum(0)", "Add it once"),
        ("torch.randn_like(total)", "torch.randn_like(total) * bool(len(updates))", "With 0 updates"),
        ("torch.randn_like(total)", "torch.randn(total.shape, generator=torch.Generator())", "the same noise")],
}


@cache
def starter_code(lesson):
    """The imports and definitions of a lesson's notebook."""
    cells = json.loads((NOTEBOOKS / f"{lesson}.ipynb").read_text(encoding="utf-8"))["cells"]
    nodes = [node for cell in cells if cell["cell_type"] == "code" for node in ast.parse("".join(cell["source"])).body]
    return PRELUDE + "\n".join(ast.unparse(node) for node in nodes
                               if isinstance(node, ast.Import | ast.ImportFrom | ast.FunctionDef | ast.ClassDef)
                               and not getattr(node, "decorator_list", None))


def marked(question, code):
    space = {"__name__": __name__}
    exec(f"{starter_code(question.lesson.stem)}\n{code}", space)
    with torch.random.fork_rng():
        torch.manual_seed(0)
        return question.mark(space[question.wanted])


@pytest.mark.parametrize("name", BUGS)
def test_the_starter_code_is_no_try(name):
    assert marked(find(name), "").right is None


@pytest.mark.parametrize("name, right, wrong, words", [(name, *bug) for name, bugs in BUGS.items() for bug in bugs])
def test_a_bug_is_rejected_with_advice(name, right, wrong, words):
    question = find(name)
    assert question.solution.count(right) == 1
    mark = marked(question, question.solution.replace(right, wrong))
    assert mark.right is False and words in mark.said, mark.said
