"""Clients with different nets: each is trained, read and handed out with its own."""

import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import plan_of, run, table
from fedlab_widgets.widgets.state.settings.settings import Settings
from tests.prepared_features import predicted_indices

pytestmark = pytest.mark.filterwarnings("ignore:the server sees")
BOTH = pytest.mark.parametrize("local", [fl.AnswerDistillation(rows=20, batch=None),
                                         fl.FeatureDistillation(rows=6, batch=None, drop_every=1, head_steps=1)],
                               ids=["fedmd", "fedd2s"])


def test_a_list_of_nets_is_one_for_each_kind(mixed):
    e = mixed().changed(net=["logistic", {"part": "mlp", "hidden": [3]}])
    assert e.net == fl.DifferentNets(nets=(fl.Logistic(), fl.MLP(hidden=(3,))))
    assert fl.Experiment.from_json(e.to_json()) == e


@pytest.mark.slow
def test_a_run_hands_out_and_counts_each_clients_own_net(mixed, tmp_path, refused):
    e = mixed(task=table(), net=[fl.Logistic(), fl.MLP(hidden=(3,))], partition=fl.IID(clients=4))
    done, shards = fl.run(e, out=tmp_path / "run", progress=False), plan_of(e).world.shards
    weights = [12, 26, 12, 26]   # 5 x 2 + 2, and 5 x 3 + 3 + 3 x 2 + 2
    assert [sum(p.numel() for p in done.model(i).parameters()) for i in range(4)] == weights
    assert done.clients.weights.tolist() == weights and done.clients.net.tolist() == [0, 1, 0, 1]
    assert "model 0 has 12 and model 1 has 26" in done.methods_text()
    for i in range(4):   # the table that the disparity panel reads
        at = shards.held_out(torch.tensor([i]))[0]
        cells = 4 * shards.group[at] + 2 * shards.y[at] + torch.tensor(predicted_indices(done, shards.x[at], i))
        assert done.counts()[i].flatten().tolist() == cells.bincount(minlength=8).tolist()
    assert sum(done.views["nets"][-1][1].values) / 2 == pytest.approx(done.history.accuracy.iloc[-1], abs=1e-5)
    refused(done.model, "no global model")


@pytest.mark.slow
def test_plain_sgd_trains_the_same_net_as_a_training_that_goes_kind_by_kind(mixed):
    plain, by_kind = (run(plan_of(mixed(local=local, attack=fl.LabelFlip(malicious=(1, 2)))), 1)[0].own.touched
                      for local in (fl.SGD(), fl.FeatureDistillation(mu=0, rows=2)))
    torch.testing.assert_close(plain, by_kind)


@pytest.mark.slow
@BOTH
def test_plain_pytorch_trains_the_same_models(mixed, local, tmp_path):
    e = mixed(net=[fl.CNN(channels=2, hidden=4), fl.MLP(hidden=(5,))], local=local)
    fast, plain = (fl.run(e, tmp_path / str(plain), fl.OneByOne(plain=plain)) for plain in (False, True))
    for client in range(4):
        torch.testing.assert_close(fast.model(client).state_dict(), plain.model(client).state_dict())


class Narrow(fl.Net):
    name = "narrow"

    def build(self, inputs, outputs):
        return nn.Sequential(nn.Flatten(), nn.Linear(inputs.numel(), 7))


@pytest.mark.parametrize(("fields", "words"), [
    ({"net": [fl.Logistic(), Narrow()]}, ("net.nets.1", "[7]", "[10]", "one logit per class")),
    ({"net": []}, ("net.nets",)),
    ({"local": "sgd", "distribute": "broadcast", "encode": "secure_aggregation"}, ("each architecture", "one model")),
    ({"net": fl.WarmStart(of=fl.DifferentNets())}, ("outermost",)),
    ({"net": "mlp", "distribute": "broadcast"}, ("sends no weights", "LocalLayers")),
    ({"server": "server_momentum"}, ("no global model to update",)),
    ({"aggregate": "voted_labels"}, ("mixes models",)),
    ({"personalise": "fine_tune"}, ("needs a global model",)),
    ({"probe": "label_inference"}, ("analyses weight updates",)),
    ({"net": ["mlp", "logistic"], "local": "feature_distillation"}, ("net.nets.1", "hidden layer")),
    ({"encode": "secure_aggregation", "local": "feature_distillation"}, ("only the sum",)),
])
def test_what_is_refused_says_why(mixed, refused, fields, words):
    refused(lambda: plan_of(mixed(**fields)), *words)


def test_the_form_allows_it_with_fedavg():
    assert not Settings(fl.Experiment()).submit({"net": "different_nets"})
