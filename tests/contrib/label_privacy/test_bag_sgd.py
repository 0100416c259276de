"""Learning from bags: the loss and a step on paper, the noise on labels, what is refused, and the paper's formulas."""

import math
from dataclasses import replace

import numpy as np
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contrib.label_privacy.bags import bag_loss, held_out, told
from fedlab_widgets.core.types import never
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.engine.plan import begin, prepare
from fedlab_widgets.engine.round import run_round
from fedlab_widgets.parts.local import BagSGD

RHOS = (0, 0.05, 0.1, 0.2, 0.3, 0.5, 0.7, 1)


def plan_of(x, y, client=None, **fields):
    """A run on rows of one's own, in float64: one step on all bags from a model of zeros."""
    fields = {"local": BagSGD(bag=2, rho=0.5, lr=1.0, batch=100), "rounds": 1, "precision": "float64"} | fields
    task = fl.from_arrays(np.asarray(x, dtype=float), np.asarray(y), client=client, name="bags")
    e = fl.Experiment(task=task, net=fl.Logistic(), evaluate=fl.Evaluation(readings=(fl.Accuracy(),)), **fields)
    return prepare(e, world_of(e, torch.device("cpu")))


# --- the loss -------------------------------------------------------------------------------------------------------

def test_two_rows_on_paper():
    """Answers 0 and 1, and 1/4 known: the mean is off by 1/4, so 1/16, and the variance is 1/4. Of single rows the
    squares are 1/16 and 9/16, in the mean 5/16, which is both together."""
    answers, known = torch.tensor([[[0.0], [1.0]]]), torch.tensor([[0.25]])
    assert [float(bag_loss(answers, known, rho)) for rho in (0, 0.5, 1)] == [1 / 16, 1 / 16 + 1 / 8, 5 / 16]


def test_the_loss_lies_between_bag_and_instance():
    draw = np.random.default_rng(0)
    f, y = draw.normal(size=(7, 5, 3)), draw.normal(size=(7, 3))
    bag, instance = ((y - f.mean(1))**2).sum(-1), ((y[:, None] - f)**2).sum(-1).mean(1)
    for rho in RHOS:
        found = bag_loss(torch.tensor(f), torch.tensor(y), rho)
        assert np.allclose(found, (1 - rho) * bag + rho * instance, rtol=1e-13)


def test_a_step_by_an_independent_program():
    """Five bags of two rows each, cut from the client's rows in the order in which it holds them."""
    draw = np.random.default_rng(1)
    x, y = draw.normal(size=(18, 3)), draw.integers(0, 2, 18)
    plan = plan_of(x, y, np.zeros(18, dtype=int))
    shards, state = plan.world.shards, begin(plan)
    w, n = state.model.clone(), int(shards.train[0])
    net = torch.nn.Linear(3, 2).double()
    torch.nn.utils.vector_to_parameters(plan.world.layout.real.take(w), net.parameters())
    loss = 0
    for a in range(n // 2):
        rows = slice(2 * a, 2 * a + 2)
        p, label = net(shards.x[rows]).softmax(-1), torch.eye(2).double()[shards.y[rows]].mean(0)
        loss = loss + 0.5 * (label - p.mean(0)).square().sum() + 0.5 * (label - p).square().sum(-1).mean()
    (loss / (n // 2)).backward()
    expected = torch.cat([(p - p.grad).flatten() for p in net.parameters()]).detach()
    state, events = run_round(plan, state, fl.Stacked().settled(plan.world), never)
    assert torch.allclose(plan.world.layout.real.take(state.model), expected, rtol=1e-12, atol=1e-14)
    assert events[-1].train_loss == pytest.approx(float(loss.detach()) / (n // 2))


def test_steps_count_whole_bags():
    """10 rows are 3 bags of 3, in 2 steps of 2 bags; 2 rows are none."""
    assert BagSGD(bag=3, batch=2, epochs=5).steps_of(torch.tensor([10, 2, 0]), 10).tolist() == [10, 0, 0]


# --- private labels -------------------------------------------------------------------------------------------------

@pytest.mark.parametrize("labels, scale", [(2, 1 / (5 * 0.5)), (3, 2 / (5 * 0.5))])
def test_the_noise_hides_one_label(labels, scale):
    """One of 5 labels replaced moves the share of one of two labels by 1/5, and of three labels two by 1/5 each: the
    scale is that over epsilon = 1/2. A Laplace number of scale b has mean size b and deviation sqrt(2) b."""
    m, world = 20_000, plan_of(np.zeros((40, 1)), np.arange(40) % labels).world
    y = torch.zeros(m, 5, dtype=torch.int64)
    noise = told(world, torch.arange(m), y, 0.5) - told(world, torch.arange(m), y, None)
    assert float(noise.abs().mean()) == pytest.approx(scale, rel=0.03) and abs(float(noise.mean())) < 0.03 * scale
    assert float(noise.std()) == pytest.approx(math.sqrt(2) * scale, rel=0.03)
    if labels == 2:   # one share tells the other, and nothing is told twice
        assert torch.allclose(noise.sum(1), torch.zeros(m, dtype=torch.float64), atol=1e-12)


def test_labels_are_told_once():
    """A bag has the same noise whenever it is asked for, alone or among others; other bags have other noise."""
    world, y = plan_of(np.zeros((40, 1)), np.arange(40) % 2).world, torch.tensor([[0, 1]] * 6)
    found = told(world, torch.arange(0, 12, 2), y, 1.0)
    assert torch.equal(found[3:4], told(world, torch.tensor([6]), y[:1], 1.0)) and len(found[:, 0].unique()) == 6
    other = told(world, torch.arange(0, 12, 2), y, 2.0)   # the same noise, halved, would give the labels away
    assert not torch.allclose(found - 0.5, 2 * (other - 0.5))


def test_what_is_said_of_epsilon():
    local = BagSGD(bag=2, epsilon=2.0)
    plan = plan_of(np.zeros((40, 1)), np.arange(40) % 2, local=local)
    assert "epsilon = 2," in local.own_account and fl.privacy_guarantees(plan.experiment)[0].unit == "label"
    assert BagSGD().own_account == "" and "Laplace" in local.phrase() and "Laplace" not in BagSGD().phrase()


# --- bad input ------------------------------------------------------------------------------------------------------

def test_bad_input_is_refused(refused):
    refused(lambda: BagSGD(rho=1.5), "rho", "1.5")
    refused(lambda: BagSGD(epsilon=0), "epsilon", "0")
    refused(lambda: BagSGD(bag=0), "bag", "0")
    client = np.repeat([0, 1], [30, 6])   # of six rows, three are test or validation samples
    refused(lambda: plan_of(np.zeros((36, 1)), np.arange(36) % 2, client, local=BagSGD(bag=8)),
            "local.bag = 8", "3 training samples of the smallest client", "cannot span clients")
    refused(lambda: fl.Experiment(local=BagSGD(), fairness=(fl.FairWeights(),)), "FairWeights", "unknown")


def test_a_task_with_a_loss_of_its_own_is_refused(line, refused):
    refused(lambda: line(local=BagSGD(bag=1)), "custom loss", "BagSGD")


def test_too_few_bags_for_the_weights_are_told():
    """Two labels, 9 features: 20 weights. 26 rows to learn from are 6 bags of 4, which tell 12 shares, or 13 of 2."""
    x, y = np.random.default_rng(0).normal(size=(40, 9)), np.arange(40) % 2
    notes = [plan_of(x, y, np.zeros(40, dtype=int), local=BagSGD(bag=bag, rho=rho)).notes
             for bag, rho in ((4, 0.0), (2, 0.0), (4, 0.1))]
    assert [any("underdetermined" in n for n in some) for some in notes] == [True, False, False]


def test_the_loss_on_held_out_bags():
    """Of 50 rows 10 are test rows and 8 are held out: two bags of 3, behind the 32 to learn from. A model of zeros
    answers 1/2 and 1/2, so that a bag with a share s of ones costs 2 (s - 1/2)^2."""
    plan = plan_of(np.zeros((50, 1)), np.arange(50) % 2, np.zeros(50, dtype=int), local=BagSGD(bag=3))
    state, first = begin(plan), held_out(plan.world, plan.panel, 3)
    assert first.tolist() == [32, 35]
    ones = plan.world.shards.y[32:38].view(2, 3).double().mean(1)
    found = plan.experiment.local.figures(plan, replace(state, model=0 * state.model))
    assert found == {"bag_loss": pytest.approx(float(2 * (ones - 0.5).square().mean()))}
    assert plan.experiment.changed(**{"local.bag": 9}).local.figures(plan, state) == {}


# --- the paper's simulation -----------------------------------------------------------------------------------------

def estimate(x, y, rho):
    """The minimiser of `bag_loss` for answers x theta: features x [m, k, d], means y [m], by normal equations."""
    mean, rows = x.mean(1), x.reshape(-1, x.shape[-1])
    return np.linalg.solve((1 - rho) * mean.T @ mean / len(x) + rho * rows.T @ rows / len(rows), mean.T @ y / len(x))


def drawn(seed, k, psi, s2, d=100):
    """Features [m, k, d], responses [m, k] and theta of length 1, for psi d rows in bags of k and noise variance s2."""
    draw = np.random.default_rng(seed)
    x, theta = draw.normal(size=(int(psi * d / k), k, d)), draw.normal(size=d)
    theta /= np.linalg.norm(theta)
    return x, x @ theta + math.sqrt(s2) * draw.normal(size=x.shape[:2]), theta


def by_cross_validation(x, y, folds=5):
    """The rho whose estimates have the least bag loss on bags that they were not made from."""
    fold, loss = np.arange(len(x)) % folds, dict.fromkeys(RHOS, 0.0)
    for some in (fold == f for f in range(folds)):
        for rho in RHOS:
            loss[rho] += ((y[some] - x[some].mean(1) @ estimate(x[~some], y[~some], rho))**2).sum()
    return min(loss, key=loss.get)


@pytest.mark.parametrize("rho", [0, 0.3, 1])
def test_the_simulation_minimises_the_loss_that_is_trained(rho):
    x, y, _ = drawn(0, 2, 6, 1, d=10)
    theta = torch.tensor(estimate(x, y.mean(1), rho), requires_grad=True)
    bag_loss((torch.tensor(x) @ theta)[..., None], torch.tensor(y.mean(1))[:, None], rho).mean().backward()
    assert float(theta.grad.abs().max()) < 1e-13


@pytest.mark.release
def test_risks_are_those_of_the_formulas():
    """Squared distance to theta: bag loss s2 / (psi / k - 1); instance loss s2 / (k (psi - 1)) and a bias of
    (1 - 1/k)^2 + (1 - 1/k) / (k (psi - 1)). In the mean of 200 repeats within 5 %. With rho chosen by the bags alone
    (40 of them) at most 2 % above the better one."""
    print("\n k psi s2   bag (formula)   instance (formula)   rho by cross-validation")
    for k, psi, s2 in ((2, 4, 1), (2, 6, 1), (4, 12, 1), (3, 6, 4), (5, 10, 4)):
        risk, tuned = [], []
        for seed in range(200):
            x, y, theta = drawn(seed, k, psi, s2)
            y = y.mean(1)
            risk.append([((estimate(x, y, rho) - theta)**2).sum() for rho in (0, 1)])
            if seed < 40:
                tuned.append(((estimate(x, y, by_cross_validation(x, y)) - theta)**2).sum())
        bag, instance = np.mean(risk, 0)
        due = s2 / (psi / k - 1), s2 / (k * (psi - 1)) + (1 - 1 / k)**2 + (1 - 1 / k) / (k * (psi - 1))
        print(f"{k:2} {psi:3} {s2:2} {bag:6.3f} ({due[0]:.3f}) {instance:10.3f} ({due[1]:.3f}) {np.mean(tuned):12.3f}")
        assert (bag, instance) == pytest.approx(due, rel=0.05)
        assert np.mean(tuned) <= 1.02 * np.mean(risk[:40], 0).min()


@pytest.mark.release
def test_the_best_size_of_a_bag_depends_on_rho():
    """Private responses: cut to [-Y, Y], Y = 2 sqrt(log n), and Laplace noise of scale 2 Y / (k epsilon) on the means;
    20 rows a column, s2 = 1, epsilon = 2. By the formulas bags of 1 are best for the bag loss, of 4 or 5 for the
    instance loss."""
    sizes, best = (1, 2, 4, 5, 10), {}
    bound = 2 * math.sqrt(math.log(2000))
    print("\n  rho" + "".join(f"{k:8}" for k in sizes))
    for rho in (0, 0.1, 0.3, 1):
        risks = []
        for k in sizes:
            found = []
            for seed in range(40):
                x, y, theta = drawn(seed, k, 20, 1)
                noise = np.random.default_rng(seed + 1000).laplace(scale=2 * bound / (k * 2), size=len(x))
                found.append(((estimate(x, y.clip(-bound, bound).mean(1) + noise, rho) - theta)**2).sum())
            risks.append(np.mean(found))
        best[rho] = sizes[int(np.argmin(risks))]
        print(f"{rho:5}" + "".join(f"{risk:8.3f}" for risk in risks))
    assert best[0] == 1 and best[1] in (4, 5)


# --- a federation ---------------------------------------------------------------------------------------------------

@pytest.mark.release
def test_accuracy_on_adult_over_sizes_of_bags(tmp_path):
    """The recipe with and without noise, seeds 0 to 2."""
    e = fl.recipe("bag-labels").changed(evaluate=fl.Evaluation(every=20, readings=(fl.Accuracy(),)))
    print()
    for epsilon in (None, 1.0, 0.3):
        bags = {str(k): BagSGD(bag=k, epsilon=epsilon, lr=1.0, batch=128 // k) for k in (1, 4, 16, 64)}
        found = fl.sweep(e, {"local": bags}, 3, tmp_path / str(epsilon), progress=False).data
        accuracy = found.groupby("local", sort=False).accuracy
        print(f"epsilon {epsilon}:", "  ".join(f"{k}: {100 * a:.1f}" for k, a in accuracy.mean().items()),
              "  largest deviation over seeds", f"{100 * accuracy.std().max():.1f}")
        assert accuracy.mean().min() > 0.8   # the commonest label alone has 76.4 %


@pytest.mark.release
def test_held_out_bags_choose_rho(tmp_path):
    """On digits, without noise, seeds 0 to 2: where the loss on held-out bags is least, accuracy is within 1 % of the
    best. Here that is rho = 0: the paper's gain from a rho between is one of least squares on few rows."""
    e = fl.recipe("bag-labels").changed(
        task="digits", partition=fl.IID(clients=5), local=BagSGD(bag=8, lr=1.0, batch=4), rounds=40,
        evaluate=fl.Evaluation(every=40, readings=(fl.Accuracy(),)))
    found = fl.sweep(e, {"local.rho": [0.0, 0.1, 0.3, 1.0]}, 3, tmp_path / "sweep", progress=False).data
    mean = found.groupby("local.rho")[["accuracy", "bag_loss"]].mean()
    print(f"\n{mean.round(3)}")
    assert mean.accuracy[mean.bag_loss.idxmin()] > mean.accuracy.max() - 0.01
