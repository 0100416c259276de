"""A run that trained on a GPU gives its model back on the CPU, although the user's code names the GPU."""

import numpy as np
import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.core.user_code.cpu_only import cpu_only
from fedlab_widgets.widgets.state.settings.verdict import verdict_of

pytestmark = pytest.mark.slow
X = torch.randn(400, 6, generator=torch.Generator().manual_seed(0))
Y = (X[:, 0] > 0).long()


def trained(path, task, **fields):
    experiment = fl.Experiment(task=task, partition=fl.IID(clients=2), local=fl.SGD(steps=1, lr=0.5), rounds=1,
                               **fields)
    run = fl.run(experiment, path / "run", device="cuda", progress=False)
    assert run.status == "finished"
    return run


class Shifted(nn.Module):
    def __init__(self):
        super().__init__()
        self.body, self.head = nn.Linear(6, 4), nn.Linear(4, 2)

    def forward(self, x):
        return self.head(self.body(x.cuda()) + torch.ones(4).to("cuda") + torch.ones(4, device=torch.device("cuda:0")))


class Tagger(nn.Module):
    def __init__(self):
        super().__init__()
        self.embed, self.gru, self.head = nn.Embedding(9, 4), nn.GRU(4, 4, batch_first=True), nn.Linear(4, 2)

    def forward(self, x):
        return self.head(self.gru(self.embed(x), torch.zeros(1, x.shape[0], 4).to("cuda"))[0][:, -1])


def by_hand(model):
    return model.head(model.body(X) + 2).detach()


def test_the_lab_accepts_a_model_that_names_the_gpu(gpu):
    experiment = fl.Experiment(task=fl.from_arrays(X, Y), net=Shifted(), partition=fl.IID(clients=2))
    with gpu():
        assert verdict_of(experiment).problems == ()
        assert fl.ClientExplorer(experiment).clients == 2


def test_class_weights_on_the_gpu(gpu, tmp_path):
    with gpu():
        weights = torch.tensor([1.0, 3.0], device="cuda")
        run = trained(tmp_path, fl.from_arrays(X, Y, loss=nn.CrossEntropyLoss(weights)))
        model = run.model()
        assert {weight.device.type for weight in model.parameters()} == {"cpu"}
        assert torch.equal(model[1].weight, run.tensor("model/1.weight"))
        assert np.array_equal(run.predict(X), model(X).argmax(1))
        assert run.slices(["client"]) is not None
        assert fl.privacy_report(run.experiment).disclosures
        assert weights.is_cuda


def test_a_device_in_forward_with_and_without_the_gpu(gpu, tmp_path):
    net = Shifted()
    with gpu():
        run = trained(tmp_path, fl.from_arrays(X, Y), net=net)
        predicted = run.predict(X.cuda())
    assert np.array_equal(predicted, by_hand(run.model()).argmax(1))
    elsewhere = fl.open_run(run.path)
    assert torch.equal(by_hand(elsewhere.model(net=net)), by_hand(run.model()))
    assert np.array_equal(elsewhere.predict(X), predicted)
    assert elsewhere.slices(["client"]) is not None


@pytest.mark.release
@pytest.mark.parametrize("gpu_present", [True, False])
def test_the_export_loads_without_a_gpu(gpu, tmp_path, gpu_present):
    with gpu():
        offset = torch.tensor([0.0, 5.0], device="cuda")

        class Offset(Shifted):
            def forward(self, x):
                return super().forward(x) + offset

        run = trained(tmp_path, fl.from_arrays(X, Y), net=Offset() if gpu_present else Shifted())
        if gpu_present:
            run.save_model(tmp_path / "model")
    if not gpu_present:
        run.save_model(tmp_path / "model")
    program = torch.export.load(tmp_path / "model" / "model.pt2")
    assert "cuda" not in str(program)
    torch.testing.assert_close(program.module()(X), by_hand(run.model()) + torch.tensor([0.0, 5.0 * gpu_present]))


@pytest.mark.release
def test_tokens_and_a_hidden_state_on_the_gpu_with_local_layers(gpu, tmp_path):
    tokens = (X.abs() * 4).long() % 9
    with gpu():
        run = trained(tmp_path, fl.from_arrays(tokens, Y), net=Tagger(), distribute=fl.LocalLayers(layers=("head.*",)))
        model = run.model(1)
        expected = model.head(model.gru(model.embed(tokens))[0][:, -1]).argmax(1)
        assert np.array_equal(run.predict(tokens, client=1), expected)
        assert run.slices(["client"]) is not None


@pytest.mark.release
def test_a_character_model_writes(gpu, tmp_path):
    class Writer(nn.Module):
        def __init__(self, _shape, outputs):
            super().__init__()
            self.embed, self.head = nn.Embedding(outputs, 4), nn.Linear(4, outputs)

        def forward(self, x):
            return self.head(self.embed(x.long())[:, -1] + torch.zeros(4).to("cuda"))

    with gpu():
        run = trained(tmp_path, fl.Austen(context=8, stride=1000), net=lambda shape, outputs: Writer(shape, outputs))
        text = fl.write(run, "Emma ", 10)
        assert len(fl.write(run.experiment, "Emma ", 10)) == len(text) == 15
    assert fl.write(run, "Emma ", 10) == text


def test_changes_in_place_last_and_leave_the_gpu_tensor_alone(gpu):
    with gpu():
        total = torch.zeros(2, device="cuda")
        with cpu_only():
            total.add_(1)
            seen = torch.cat([total, torch.ones(1).to(0)])
        assert seen.is_cpu and seen.tolist() == [1, 1, 1] and total.tolist() == [0, 0]


def test_the_model_does_not_need_an_intact_event_log(gpu, tmp_path):
    with gpu():
        run = trained(tmp_path, fl.from_arrays(X, Y))
    log = run.path / "events.jsonl"
    log.write_bytes(b"?" + log.read_bytes())
    assert torch.equal(fl.Run(run.path).model()[1].weight, run.tensor("model/1.weight"))


def test_clients_are_scored_on_their_own_test_and_validation_samples(gpu, tmp_path):
    task = fl.from_arrays(X, Y, client=np.arange(400) % 3, validation=np.arange(400) < 60)
    experiment = fl.Experiment(task=task, method=fl.LocalOnly(), local=fl.SGD(steps=3), rounds=1)
    expected = fl.run(experiment, tmp_path / "cpu", device="cpu").clients
    with gpu():
        found = fl.run(experiment, tmp_path / "gpu", device="cuda").clients
    assert found.equals(expected) and found.test_samples.sum() == 68
