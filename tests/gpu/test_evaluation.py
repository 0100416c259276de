"""Evaluation on a GPU gives the CPU's results in few passes and with few waits."""

from functools import partial

import pytest
import torch
from torch import nn
from torch.nn import functional as F
from torch.utils.data import DataLoader, Dataset

import fedlab_widgets as fl
from fedlab_widgets.core.evaluation import on_gpu
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.engine.metrics.evaluation import measure
from fedlab_widgets.engine.plan import begin, prepare

from ..tiny_language import tiny_model, tiny_texts

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::UserWarning")]
N = 600
GENERATOR = torch.Generator().manual_seed(0)
X, Y = torch.randn(N, 1, 6, 6, generator=GENERATOR), torch.randint(3, (N,), generator=GENERATOR)
SEEN = []   # batch sizes in eval mode


class Model(nn.Module):
    """The hook keeps it on the plain path."""

    def __init__(self, outputs=3, middle=nn.Identity, finish=lambda out: out):
        super().__init__()
        with torch.random.fork_rng(devices=[]):
            torch.manual_seed(0)
            self.first, self.middle, self.last = nn.Linear(36, 8), middle(), nn.Linear(8, outputs)
        self.finish = finish
        self.register_forward_pre_hook(lambda module, inputs: None if module.training else SEEN.append(len(inputs[0])))

    def forward(self, x):
        return self.finish(self.last(self.middle(self.first(x.flatten(1)))))


class Noisy(Dataset):
    def __len__(self):
        return N

    def __getitem__(self, i):
        return X[i] + torch.rand(()), int(Y[i])


class Sequences(Dataset):
    def __len__(self):
        return N

    def __getitem__(self, i):
        return X[i].flatten()[:1 + i // 40, None], int(Y[i])


class MeanOverPadding(nn.Linear):
    def forward(self, x):
        return super().forward(x.mean(1))


def arrays(y=Y, **options):
    return fl.from_arrays(X, y, test=0.5, **options)


def with_penalty(outputs, y):
    return F.cross_entropy(outputs[0], y) + outputs[1]


MERGED = {
    "classes": lambda: (arrays(metrics=["f1_macro", "auc"], group=X[:, 0, 0, 0] > 0), Model()),
    "loss by group": lambda: (arrays(metrics=["loss"], group=X[:, 0, 0, 0] > 0), Model()),
    "class weights": lambda: (arrays(loss=nn.CrossEntropyLoss(torch.tensor([1., 5, 25]))), Model()),
    "loss of the batch": lambda: (arrays(loss=lambda out, y: F.cross_entropy(out[0], y) + out[1].std()),
                                  Model(finish=lambda out: (out, out.exp()))),
    "scaled regression": lambda: (arrays(X[:, 0, 0, 0] * 100 + 1000), Model(1)),
    "dense regression": lambda: (arrays(X.flatten(1).repeat(1, 2) + 3, kind="regression"), Model(72)),
    "multilabel": lambda: (arrays((X.flatten(1).repeat(1, 2) > 0).float(), kind="multilabel"), Model(72)),
    "segmentation": lambda: (arrays((X[:, 0] > 0).long() + (X[:, 0] > 1), loss=nn.CrossEntropyLoss(ignore_index=0)),
                             Model(108, finish=lambda out: out.view(-1, 3, 6, 6))),
    "augmented": lambda: (fl.from_datasets(Noisy(), test=0.5), Model()),
}
UNMERGED = {
    "batch statistics": lambda: (arrays(), Model(middle=partial(nn.BatchNorm1d, 8, track_running_stats=False))),
    "sequence over the batch": lambda: (arrays(), Model(finish=lambda out: out.cumsum(0))),
    "returns a penalty": lambda: (arrays(loss=with_penalty), Model(finish=lambda out: (out, out.var()))),
    "largest batch": lambda: (arrays(), Model(finish=lambda out: out + out.new_zeros(64, 3)[:len(out)])),
    "fixed batch": lambda: (fl.from_datasets(DataLoader(Noisy(), 16, drop_last=True), test=0.5),
                            Model(finish=lambda out: out.view(16, 3))),
    "padding": lambda: (fl.from_datasets(Sequences(), test=0.5), MeanOverPadding(1, 3)),
}


def planned(task, net, device, **fields):
    experiment = fl.Experiment(task=task, net=net, partition=fl.IID(clients=4), **fields)
    plan = prepare(experiment, world_of(experiment, torch.empty(0, device=device).device))
    return plan, begin(plan)


def evaluated(plan, state):
    SEEN.clear()
    tables = measure(plan, state)
    return {"counts": tables.counts.flatten().tolist() + tables.test_counts.flatten().tolist(),
            "losses": [*tables.losses.tolist(), tables.test_loss], "scores": tables.scores or {},
            "clients": tables.by_client or [], "groups": tables.by_group or {}}


def assert_same(found, expected):
    for name, values in expected.items():
        assert found[name] == pytest.approx(values, rel=1e-4, abs=1e-6), name


@pytest.mark.parametrize("name, kind", [*((name, "cuda") for name in MERGED | UNMERGED), ("class weights", "mps")])
def test_results_are_those_of_the_cpu(gpu, name, kind):
    task, net = (MERGED | UNMERGED)[name]()
    expected = evaluated(*planned(task, net, "cpu"))
    with gpu(kind=kind) as card:
        plan, state = planned(task, net, kind)
        card.counts.clear()
        assert_same(evaluated(plan, state), expected)
    assert kind == "mps" or card.counts["waits"] <= 10
    assert name not in MERGED or max(SEEN) == N // 2


def test_personalised_models(gpu):
    task, net, fields = arrays(), nn.Sequential(nn.Flatten(), nn.Linear(36, 3)), {"personalise": fl.FineTune()}
    expected = evaluated(*planned(task, net, "cpu", **fields))
    with gpu():
        assert_same(evaluated(*planned(task, net, "cuda", **fields)), expected)


@pytest.mark.parametrize("lazy, plain, most", [(False, True, 100), (True, True, 100), (False, False, 10)])
def test_passes_shrink_when_memory_runs_out(gpu, lazy, plain, most):
    def small_card(name, result):
        if armed and name in ("addmm", "baddbmm", "bmm") and result.numel() > 8 * most:
            failures.append(name)
            raise torch.OutOfMemoryError("CUDA out of memory.")
        return result

    task, armed, failures = fl.from_datasets(Noisy(), test=0.5) if lazy else arrays(), False, []
    net = Model() if plain else nn.Sequential(nn.Flatten(), nn.Linear(36, 8), nn.ReLU(), nn.Linear(8, 3))
    with gpu(after=small_card):
        plan, state = planned(task, net, "cuda")
        expected, armed = evaluated(plan, state), True
        assert_same(evaluated(plan, state), expected)
        assert failures
        most = 0
        with pytest.raises(torch.OutOfMemoryError):
            evaluated(plan, state)


@pytest.mark.release
@pytest.mark.parametrize("kind, labels", [("gpt2", None), ("bert", [0, 1] * 40)])
def test_text_of_several_clients_is_padded_into_one_pass(gpu, tmp_path, kind, labels):
    pytest.importorskip("transformers")
    path = tiny_model(tmp_path, kind, layers=1)
    task, net = fl.from_texts(tiny_texts(80), labels=labels, tokenizer=path), fl.HuggingFace(path=path)
    expected = evaluated(*planned(task, net, "cpu"))
    with gpu() as card:
        plan, state = planned(task, net, "cuda")
        passes = []
        plan.world.net.register_forward_pre_hook(lambda *_: passes.append(1))
        assert_same(evaluated(plan, state), expected)
    assert 2 <= len(passes) <= 4 and card.counts["launches"]   # clients, the test set, and two for the trial


@pytest.mark.release
def test_a_loss_that_reads_the_outputs_of_a_hugging_face_model(gpu):
    transformers = pytest.importorskip("transformers")
    config = transformers.ResNetConfig(num_channels=1, embedding_size=4, hidden_sizes=[4], depths=[1], num_labels=3)
    net = transformers.ResNetForImageClassification(config)
    net.register_forward_pre_hook(lambda _, inputs: SEEN.append(len(inputs[0])))
    task = arrays(loss=lambda outputs, y: F.cross_entropy(outputs.logits, y) + outputs.logits.std())
    expected = evaluated(*planned(task, net, "cpu"))
    with gpu():
        assert_same(evaluated(*planned(task, net, "cuda")), expected)
    assert max(SEEN) == N // 2


def test_the_size_follows_free_memory_only_when_it_is_short(gpu):
    def size(memory):
        with gpu(memory=memory):
            return on_gpu.PassSize(planned(arrays(), Model(), "cuda")[0].world).of(torch.empty(1, 3, 224, 224), Y)

    assert size(80 * 10**9) == size(6 * 10**9) == 55 and size(10**9) == 6


def test_results_are_read_in_instalments_if_they_are_large(gpu, monkeypatch):
    # Small blocks, as of a CNN.
    monkeypatch.setattr("fedlab_widgets.engine.metrics.scoring.row_width", lambda model, x: None)
    with gpu():
        plan, state = planned(*MERGED["classes"](), "cuda")
        expected = evaluated(plan, state)
        monkeypatch.setattr(on_gpu, "UNREAD", 1)
        monkeypatch.setattr(on_gpu, "MOST_SAMPLES", 130)
        assert_same(evaluated(plan, state), expected)
    assert max(SEEN) == 120
