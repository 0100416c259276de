"""The exercises of lessons 18 and 19 tell right from wrong, and lesson 18's bound holds."""

import json
import math
from pathlib import Path

import pytest
import torch

from fedlab_widgets.course.lesson import Lesson
from fedlab_widgets.course.questions import find
from fedlab_widgets.course.slides import deck
from fedlab_widgets.course.teacher import asked_in

from ...cells import run_cell

pytestmark = pytest.mark.slow

COURSE = Path(__file__).parents[3] / "notebooks"
BOUND, ADAM, LAYER, MERGE = "distance-bound", "implement-fedadam", "lora-layer", "merge-adapters"
FACTORS = "U[:, :rank] * root, root[:, None] * Vh[:rank]"
MISTAKES = {
    BOUND: [(" ** steps", ""), ("+ drift", "+ 0"), ("(1 - contraction**t) / (1 - contraction)", "t"), ("lr**2", "lr")],
    ADAM: [
        ("w + lr", "w - lr"),
        ("v.sqrt()", "v"),
        ("(v.sqrt() + eps)", "(v + eps).sqrt()"),
        ("update**2", "update.abs()"),
        ("(1 - beta1) * ", ""),
        ("), m, v", ")"),
    ],
    LAYER: [("x @ W.T + ", ""), (" + x @ A.T @ B.T", ""), ("x @ W.T + x @ A.T @ B.T", "x @ W.add_(B @ A).T")],
    MERGE: [
        (".sqrt()", ""),
        (".sqrt()", " ** 0"),
        (".sum(0)", ".mean(0)"),
        ("weights[:, None, None]", "1 / len(Bs)"),
        ("As.shape[1]", "5"),
        (FACTORS, "mean"),
    ],
}


def function(name, code=None):
    question = find(name)
    space = {"torch": torch}
    exec(code or question.solution, space)
    return space[question.wanted]


def mark_of_edit(name, old, new):
    question = find(name)
    assert old in question.solution
    return question.mark(function(name, question.solution.replace(old, new)))


def cell_with(lesson, text):
    return next(code for code in Lesson.read(COURSE / f"{lesson}.ipynb").code if text in code)


@pytest.mark.parametrize("name", MISTAKES)
def test_each_mistake_gets_its_own_advice(name):
    marks = [mark_of_edit(name, *edit) for edit in MISTAKES[name]]
    assert all(mark.right is False and "Error" not in mark.said for mark in marks), marks
    assert len({mark.said.rpartition(": ")[2] for mark in marks}) == len(marks)


@pytest.mark.parametrize("name", MISTAKES)
def test_the_starter_code_is_no_attempt(name):
    question = find(name)
    starter = cell_with(question.lesson.stem, f"def {question.wanted}(")
    assert question.mark(function(name, starter)).right is None


def test_the_bound_holds_on_quadratics_and_is_not_vacuous():
    random = torch.Generator().manual_seed(0)
    curvatures = 0.1 + 3 * torch.rand(2, 1000, generator=random).double()  # [clients, problems]
    minima = torch.randn(2, 1000, generator=random).double()
    optimum = (curvatures * minima).sum(0) / curvatures.sum(0)
    zeta = (curvatures * (optimum - minima)).abs().mean(0)
    mu, smoothness = curvatures.aminmax(dim=0)
    lr = 1 / smoothness
    for steps in (2, 5):
        w = optimum  # so that only the drift counts
        ratios = []
        for t in range(1, 20):
            w = (minima + (1 - lr * curvatures) ** steps * (w - minima)).mean(0)
            ratios.append((w - optimum).abs() / function(BOUND)(t, 0, lr, steps, mu, smoothness, zeta))
        assert 0.1 < torch.stack(ratios).max() <= 1


@pytest.mark.parametrize("steps", [1, 2, 5, 50])
@pytest.mark.parametrize("target", [1, 0.1, 0.001])
def test_the_corollarys_rounds_reach_the_target(steps, target):
    random = torch.Generator().manual_seed(0)
    curvatures = 0.1 + 3 * torch.rand(2, 1000, generator=random).double()  # [clients, problems]
    minima = torch.randn(2, 1000, generator=random).double()
    optimum = (curvatures * minima).sum(0) / curvatures.sum(0)
    zeta = (curvatures * (optimum - minima)).abs().mean(0)
    mu, smoothness = curvatures.aminmax(dim=0)
    e0 = 5
    c = (2 * zeta * (steps - 1) / (mu * target * steps)).clamp(min=1)
    lr = 1 / (c * steps * smoothness)
    rounds = (c * smoothness / mu * math.log(2 * e0 / target)).ceil()
    assert (function(BOUND)(rounds, e0, lr, steps, mu, smoothness, zeta) <= target).all()

    kept = (1 - lr * curvatures) ** steps  # a round is an affine map with the slope kept.mean(0)
    limit = ((1 - kept) * minima).sum(0) / (1 - kept).sum(0)
    w = limit + kept.mean(0) ** rounds * (optimum + e0 - limit)
    assert (w - optimum).abs().max() <= target


def test_the_slides_define_fedadam_before_they_use_it():
    slides = deck(json.loads((COURSE / "18_convergence.ipynb").read_bytes()), asked_in)
    first = next(slide for slide in slides if "FedAdam" in repr(slide))
    assert first.heading == "FedAdam" and "<msqrt>" in first.text


@pytest.mark.release
def test_the_lessons_constants_describe_its_run(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("FEDLAB_ROUNDS", "50")
    marks = "import torch", "heart = ", "zeta = ", "curves = ", "target = "
    cells = [cell_with("18_convergence", text) for text in marks]
    lesson = run_cell("\n".join(cells))
    curves = lesson.curves
    constants = lesson.mu, lesson.L, lesson.zeta
    bound = function(BOUND)(curves["round"], lesson.e0, lesson.lr, curves["local steps"], *constants)
    assert lesson.lr <= 1 / lesson.L
    assert curves.bound.tolist() == pytest.approx(bound.tolist())
    assert (curves.run <= curves.bound).all()
    assert curves.run.min() < lesson.e0 / 20
    for steps in (1, 2):
        guaranteed = lesson.rounds[steps]["guaranteed round"]
        later = curves[(curves["local steps"] == steps) & (curves["round"] >= guaranteed)]
        assert lesson.rounds[steps]["measured round"] < guaranteed and later.bound.max() <= lesson.target
    assert lesson.rounds[5]["guaranteed round"] == "none"
