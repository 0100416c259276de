"""Every code check accepts solutions that differ from the model solution, and explains wrong ones."""

import copy
import itertools
import math
import statistics
import tomllib
from pathlib import Path

import numpy as np
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.course.questions import find

from .test_exercises_1_to_8 import starter_code

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("error:my data")]   # students would see a check's warnings
NAMES = [name for path in sorted(Path(fl.__file__).with_name("course").glob("texts/*.toml"))
         for name, fields in tomllib.loads(path.read_text(encoding="utf-8")).items() if "check" in fields]
# These checks train a model for every answer. `test_questions.py` runs their model solutions.
TRAINING = {"implement-round", "implement-fedavg", "implement-baselines", "implement-scaffold", "implement-ditto",
            "my-fedavg", "my-scaffold", "my-top-k", "my-ditto"}
HELPERS = ("one-round", "implement-krum", "implement-parity-penalty")   # which other solutions call
MEAN = "sum(n * update for n, update in zip(weights, updates)) / sum(weights)"
LOAD = "model.load_state_dict(mean)"
NOISE = "noise_multiplier * clip * torch.randn_like(total)"
# A whole function, or a replacement (old, new) in the model solution.
CORRECT = {
    "one-round": ["lambda w, n: (w + np.mean(n)) / 2"],
    "many-rounds": ["lambda w, n, r: (np.mean(n) + (w - np.mean(n)) / 2**t for t in range(1, r + 1))"],
    "implement-round": [("return model", "return copy.deepcopy(model).double()")],
    "weighted-mean": ["lambda s, m: np.average(m, axis=0, weights=s)", "lambda s, m: np.dot(s, m) / sum(s)"],
    "federated-averaging": [("model = np.average(", "model[:] = np.average(")],
    "my-mean": [(MEAN, "weights @ updates / weights.sum()"), (MEAN, "np.average(updates, axis=0, weights=weights)"),
                (MEAN, "[weights.dot(c) / sum(weights) for c in updates.T]"), ("@fl.part", ""), (".double()", "")],
    "implement-fedavg": [(LOAD, f"{LOAD}; print(F.cross_entropy(model(x), y))"),
                         (LOAD, f"{LOAD}; F.cross_entropy(model(x), y).backward()"),
                         ("local(x[batch])", "local(x)[batch]"),
                         ("torch.randperm(len(y)).split(", "torch.utils.data.DataLoader(range(len(y)), ")],
    "accuracy-of-guessing": ["lambda a, b: np.mean(np.array(b) == statistics.mode(a))"],
    "part-of-the-way": ["lambda a, b, c: 1 - (c - b) / (c - a)"],
    "implement-baselines": [(".item()", "")],
    "careful-step": ["lambda w, s, g, mu: (1 - mu / 10) * w + (mu * s - g) / 10"],
    "strips": ["lambda x, n: x.argsort().argsort() // (len(x) / n)"],
    "implement-scaffold": [("p -= lr * (g - own + shared)", "p.sub_(g.double() + shared - own, alpha=lr)")],
    "keep-largest": ["lambda u, k: u * (abs(u) >= sorted(abs(u))[-k])"],
    "send-one": [("total = update + residual", "residual += update; total = residual")],
    "implement-top-k": [("topk(k, dim=1).indices", "argsort(1)[:, -k:]")],
    "waiting-share": ["lambda m: statistics.mean((max(m) - t) / max(m) for t in m)"],
    "report-weights": ["lambda r: (r > 0) / np.maximum(r, 1)"],
    "implement-fedfix": [("periods[k] * pending[k]", "pending[k].mul_(periods[k])")],
    "rebuild": ["lambda w, b: b @ w / (b @ b)"],
    "hide": ["lambda a, b, c, ab, ac, bc: [a - ab + ac, b + ab - bc, c - ac + bc]"],
    "implement-secure-aggregation": [("signed / 2**20", "signed.numpy() / 2**20"),
                                     ("message % 2**32", "message.numpy() & 0xFFFFFFFF")],
    "true-share": ["lambda y: np.clip(2 * y - 0.5, 0, 1)"],
    "clip-row": ["lambda u, m: np.multiply(u, min(1, m / (math.hypot(*u) + 1e-6)), out=u)"],
    "implement-dp-fedavg": [(NOISE, "torch.distributions.Normal(0, noise_multiplier * clip).sample(total.shape)")],
    "trimmed-mean": [("ordered = sorted(numbers)", "numbers.sort(); ordered = numbers")],
    "my-rule": [("ordered[4:-4].mean(0)", "np.sort(updates.double().numpy(), 0)[4:16].mean(0)")],
    "implement-krum": [("torch.cdist(updates, updates) ** 2", "(updates[:, None] - updates).double().pow(2).sum(2)")],
    "success-rate": ["lambda p, y, t: sum((p == t) & (y != t)) / sum(y != t)"],
    "farthest": [("np.argsort(distances)[-count:]", "set(np.argsort(-distances)[:count])")],
    "implement-norm-clipping": [("norms.clamp(min=1e-12)", "(norms + 1e-6)")],
    "gap-code": ["lambda g, y: 100 * (np.average(y, weights=g == 'man') - np.average(y, weights=g != 'man'))"],
    "hidden-gap": ["lambda: ((0, 5), (10, 5))"],
    "implement-decomposition": [("tables = []", "tables, p = [], p.float()")],
    "band-code": ["lambda g: (sorted(g)[int(0.025 * len(g))], sorted(g)[int(0.975 * len(g))])"],
    "shuffle-code": [("mixed = random.permutation(group)", "mixed, yes = group, random.permutation(yes)")],
    "implement-model-replacement": [("update.detach()", "update")],
    "design-audit": ["lambda k, n: abs(k[:, 0] / n[:, 0] - k[:, 1] / n[:, 1]) > 2.81 * np.sqrt((0.25 / n).sum(1))"],
    "implement-gap-intervals": [(", dtype=sizes.dtype", "")],
    "people-right": ["lambda s: 40 * s + min(60 * s, 20) + min(60 - 60 * s, 40)"],
    "threshold-for": ["lambda scores, share: np.quantile(scores, 1 - share)"],
    "implement-parity-penalty": [("0 * positive.sum()", zero) for zero in
                                 ("0", "torch.zeros(1)", "torch.tensor(0.0, requires_grad=True)")],
    "pulled": ["lambda n, own, common, k: np.average([own, common], weights=[n, k])"],
    "share-that-gains": ["lambda a, b: sum(x > y for x, y in zip(a, b)) / len(a)"],
    "implement-ditto": [("torch.stack(personal)", "[torch.nn.Parameter(w) for w in personal]")],
    "mix-ring": ["lambda v: (np.roll(v, 1) + v + np.roll(v, -1)) / 3",
                 ("return mixed", "values[:] = mixed; return values")],
    "models-sent": ["lambda t, n: n * {'complete': n - 1, 'one peer': 1}.get(t, 2)"],
    "implement-gossip": [("(weights, rounds) @ models", "(weights.double(), rounds) @ models.double()")],
    "paired-standard-error": ["lambda a, b: statistics.stdev((a - b).tolist()) / math.sqrt(len(a))"],
    "interval-verdict": [("-0.5 <= low and high <= 0.5", "max(abs(low), abs(high)) < 0.5")],
    "implement-paired-interval": [("ppf(1 - 0.05", "isf(0.05")],
    "clearly-better": ["lambda a, b: np.greater.outer(a, b).all()"],
    "chance-of-luck": ["lambda n: math.factorial(n) ** 2 / math.factorial(2 * n)"],
    "implement-paired-test": ["lambda a, b: np.mean([abs(np.dot(s, (a - b).numpy())) > abs(float(sum(a - b))) - 1e-9 "
                              "for s in itertools.product([1, -1], repeat=len(a))])"],
    "leak-auc": ["lambda s, y: np.mean([(a > b) + (a == b) / 2 for a in s[y == 1] for b in s[y == 0]])"],
    "implement-vertical-step": [("[copy.grad for copy in received]", "(z.grad.double() for z in received)")],
    "contributions-2": [("totals / len(orders)", "dict(enumerate(totals / math.factorial(n))).values()")],
    "masks-2": ["lambda a, b: np.bitwise_and(a, b, out=b).sum() / a.sum()"],
    "blocks": ["lambda day: reversed([2**i for i in range(10) if day >> i & 1])"],
    "reputation-1": ["lambda a, b: torch.cosine_similarity(torch.tensor(a), torch.tensor(b), dim=0).relu()"],
    "seeds-rebuild": [("weights = weights - ", "weights -= ")],
    "optimisers-meet": [("sum(ends) / len(ends) - weight", "(torch.tensor(ends) - weight).mean()")],
    "devices-merge": [("return merged", "new = np.array(model); new[:] = merged; return new")],
    "corrected-mean": [("mean = models.mean(axis=0)", "models = torch.tensor(models); mean = models.mean(0)")],
    "votes-1": ["lambda s: np.argsort(np.argsort(s))", "lambda s: map(sorted(s).index, s)"],
    "who-aggregates-2": ["lambda order, online, n: sorted(online, key=order.index)[:n]"],
    "my-fedavg": [("value.item()", "value.detach()")],
    "my-scaffold": [("(c - c_k) @ flat(model)", "((c - c_k) * (flat(model) - start)).sum()")],
    "my-top-k": [("topk(k, dim=1).indices", "argsort(dim=1)[:, -k:]")],
    "my-gaussian": [("total + deviation * torch.randn_like(total)", "torch.normal(total, deviation)")],
    "my-krum": [("updates.isfinite().all(dim=1)", "updates.norm(dim=1).isfinite()")],
    "my-parity-penalty": [("0 * logits.sum()", "torch.tensor(0.0)")],
    "my-ditto": [("own.state_dict()", "copy.deepcopy(own.state_dict())")],
    "distance-bound": [(" * (1 - contraction**t)", "")],
    "implement-fedadam": [("m = beta1 * m + (1 - beta1) * update", "m.lerp_(update, 1 - beta1)")],
    "lora-layer": [("x @ W.T + x @ A.T @ B.T", "torch.nn.functional.linear(x, W + B @ A)")],
    "merge-adapters": [("U[:, :rank] * root, root[:, None] * Vh[:rank]", "[-mean @ Vh[:rank].T, -Vh[:rank]]")],
}
WRONG = {
    "my-scaffold": [("(c - c_k)", "(c_k - c)"), ("self.epochs * len(loader)", "self.epochs"), ("lr) - c", "lr)"),
                    ("c_k + change", "change"), ("reply.samples / samples", "reply.weight")],
    "my-top-k": [("totals.abs()", "totals"), ("updates + residuals", "updates"), ("totals.scatter", "updates.scatter")],
    "my-gaussian": [(" * self.clip", ""), ("randn_like", "rand_like"), ("total + ", ""),
                    ("updates * (self.clip / norms).clamp(max=1)", "updates.clamp(-self.clip, self.clip)")],
    "my-krum": [("self.f - discarded", "self.f"), (".all(", ".any("), (", self.select", ""), ("<= 2", "< 2")],
    "my-parity-penalty": [("logits[real], groups[real]", "logits, groups"), ("(penalties)", "(penalties).detach()")],
    "my-ditto": [("self.mu / 2", "self.mu"), ("- anchor", "- flat(model).detach()"), ('"own" in client.state', "False"),
                 ("self.personal(copy.deepcopy(model), loader, client)", "copy.deepcopy(model)")],
    "weighted-mean": ["lambda s, m: np.average(m, axis=-1, weights=s)"],
    "my-mean": [(MEAN, "weights @ updates"), (MEAN, "updates @ weights / sum(weights)"), (MEAN, "updates.mean()")],
    "trimmed-mean": ["lambda n, cut: np.median(n) if cut else np.mean(n)", ("sorted(numbers)", "sorted(set(numbers))")],
    "my-rule": [("[4:-4]", "[5:-5]"), ("[4:-4].mean(0)", ".quantile(0.5, 0)"), ("mean(0)", "mean(1)")],
    "threshold-for": [("best_first[people - 1]", "best_first[:people]")],
    "mix-ring": [("/ 3", "// 3")],
}


def define(name, change=("", "")):
    question = find(name)
    space = {"np": np, "torch": torch, "fl": fl, "copy": copy, "math": math, "statistics": statistics,
             "itertools": itertools, "__name__": __name__}
    if question.lesson.stem[0].isdigit():
        exec(starter_code(question.lesson.stem), space)
    if isinstance(change, str):
        return eval(change, space)
    assert change[0] in question.solution
    exec("\n".join([*(find(helper).solution for helper in HELPERS), question.solution.replace(*change)]), space)
    return space[question.wanted]


def converted(value, convert):
    if isinstance(value, (list, tuple)):
        return [converted(item, convert) for item in value]
    return convert(np.array(value.tolist() if hasattr(value, "tolist") else value, dtype=float))


@pytest.mark.filterwarnings("ignore:__array_wrap__")   # one solution mixes tensors and arrays, as a student may
@pytest.mark.parametrize("name", [name for name in NAMES if name not in TRAINING])
def test_other_solutions(name):
    for right, changes in (True, CORRECT[name]), (False, WRONG.get(name, ())):
        for change in changes:
            mark = find(name).mark(define(name, change))
            assert mark.right is right and "Error" not in mark.said, (change, mark.said)
    if name in ("my-fedavg", "my-scaffold", "my-ditto"):   # their last `return` is optional, or fails in its caller
        return
    before, _, after = find(name).solution.rpartition("return ")
    mark = find(name).mark(define(name, (find(name).solution, before + after)))
    assert mark.right is None and "`return`" in mark.said, mark.said


@pytest.mark.release
@pytest.mark.parametrize("name", sorted(TRAINING))
def test_other_solutions_that_train(name):
    test_other_solutions(name)


RETURN_TENSORS = ("implement-parity-penalty", "implement-fedadam", "merge-adapters")   # with which a lesson then trains
RETURN_NUMBERS = [name for name in NAMES if find(name).wanted.islower()
                  and name not in (*RETURN_TENSORS, "interval-verdict")
                  and not ("implement" in name and "return model" in find(name).solution)]
FINAL = ("implement", "design")   # the checks of a lesson's final exercise train or simulate


@pytest.mark.parametrize("name", [name for name in RETURN_NUMBERS if not name.startswith(FINAL)])
def test_the_values_of_a_result_decide_and_not_its_type(name):
    solution = define(name)

    def marked(convert):
        return find(name).mark(lambda *given: converted(solution(*given), convert))

    for convert in (np.asarray, np.ndarray.tolist, lambda a: torch.tensor(a).float().requires_grad_()):
        assert (mark := marked(convert)).right, mark.said
    for convert in (lambda a: a * np.nan, lambda a: 100 * a + 1, lambda a: np.stack([a, a, a])):
        assert (mark := marked(convert)).right is False and "Error" not in mark.said, mark.said


@pytest.mark.release
@pytest.mark.parametrize("name", [name for name in RETURN_NUMBERS if name.startswith(FINAL)])
def test_the_values_decide_in_the_final_exercises_too(name):
    test_the_values_of_a_result_decide_and_not_its_type(name)
