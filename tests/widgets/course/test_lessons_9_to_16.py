"""The final exercises of lessons 9 to 16 reject plausible mistakes, and hand calculations match the library."""

import math

import numpy as np
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.course.questions import find

# (question, a part of its solution, what a student might write instead)
MISTAKES = [
    ("implement-krum", " ** 2", ""),
    ("implement-krum", "1:len(updates) - f - 1", ":len(updates) - f - 2"),
    ("implement-krum", "- f - 1", "- f"),
    ("implement-krum", "[:select]", "[:1]"),
    ("implement-norm-clipping", "norms.quantile(0.5)", "norms.median()"),
    ("implement-norm-clipping", ".clamp(max=1)", ""),
    ("implement-norm-clipping", "(weights * scale) @ updates", "(scale[:, None] * updates).mean(0)"),
    ("implement-norm-clipping", "(bound / norms.clamp(min=1e-12)).clamp(max=1)", "norms.clamp(max=bound) / norms"),
    ("implement-decomposition", " / np.log(2)", ""),
    ("implement-decomposition", "torch.xlogy(q, q)", "(q * q.log())"),
    ("implement-decomposition", "local(grid).min()", "min(local(p), local(p.sum(2, keepdim=True)))"),
    ("implement-decomposition", "pooled - unique, local(p) - unique", "local(p) - unique, pooled - unique"),
    ("implement-gap-intervals", "2 * len(sizes)", "2"),
    ("implement-gap-intervals", "below[:, 0], above[:, 1]", "below[:, 0], below[:, 1]"),
    ("implement-gap-intervals", "100 * ", ""),
    ("implement-parity-penalty", "logits.softmax(dim=1)", "logits.softmax(dim=1).detach()"),
    ("implement-parity-penalty", "logits.softmax(dim=1)", "logits"),
    ("implement-parity-penalty", "group.min() == group.max()", "False"),
    ("implement-ditto", "strength / 2", "strength"),
    ("implement-ditto", "train(v, x, y, shared, mu)", "train(shared, x, y, shared, mu)"),
    ("implement-ditto", "train(v, x, y, shared, mu)", "train(v, x, y, start, mu)"),
    ("implement-ditto", "len(y) / total", "1 / len(clients)"),
    ("implement-gossip", "torch.maximum(degree[:, None], degree[None])", "degree[:, None]"),
    ("implement-gossip", "weights, rounds", "weights, 1"),
    ("implement-paired-interval", "(2 * comparisons)", "comparisons"),
    ("implement-paired-interval", "(2 * comparisons)", "2"),
    ("implement-paired-interval", "seeds - 1", "seeds"),
    ("paired-standard-error", "differences.std()", "(first.var() + second.var()).sqrt()"),
    ("paired-standard-error", "std()", "std(correction=0)"),
    ("interval-verdict", "-0.5 <= low and high <= 0.5", "low <= 0 <= high"),
    ("implement-paired-test", "means.abs() >= differences.mean().abs()", "means >= differences.mean()"),
    ("implement-paired-test", "- 1e-12", "+ 1e-12"),
]


def written(question, code):
    space = {"np": np, "torch": torch}
    exec(code, space)
    return space[question.wanted]


@pytest.mark.slow
@pytest.mark.parametrize("name, part, mistake", MISTAKES)
def test_a_mistake_fails_the_comparison(name, part, mistake):
    question = find(name)
    assert part in question.solution
    mark = question.mark(written(question, question.solution.replace(part, mistake)))
    assert mark.right is False and "Error" not in mark.said, mark.said


def test_the_krum_score_by_hand():
    updates = torch.tensor([[1.0], [2.0], [4.0], [8.0], [100.0]])
    selected = fl.Krum(f=1).finish([updates], torch.ones(5), 5)
    assert (updates - selected).square().flatten().sort().values[1:3].sum() == find("krum-score").answer


def test_the_bank_with_fair_branches_has_only_redundant_disparity():
    parts = fl.decompose([[[18, 8], [72, 2]], [[2, 72], [8, 18]]])
    question = find("which-component")
    assert tuple(name for name in question.choices if getattr(parts, name) > 1e-9) == question.right


def test_the_family_wise_error_rate():
    assert math.isclose(find("family-wise-error").answer, 100 * (1 - 0.95**40), abs_tol=0.05)
