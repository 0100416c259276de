"""FedKSeed, one-byte, Ferret and Streaming DiLoCo on the loss of a language model, against plain `transformers`."""

from importlib.util import find_spec

import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy
from fedlab_widgets.contrib.seeded_updates.random_directions import normals, two_point
from fedlab_widgets.core import large_tensors
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.engine.communication import row_blocks
from fedlab_widgets.engine.plan import begin, prepare
from tests.gpu.stand_in import Card
from tests.tiny_language import tiny_model, tiny_texts

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore"),
              pytest.mark.skipif(not find_spec("transformers"), reason="needs the extra llm")]
SETTINGS = {
    "fedkseed": {"local.steps": 12, "local.lr": 1e-3},
    "one-byte": {"local.count": 12, "local.lr": 0.012},
    "ferret": {"local.steps": 2, "local.lr": 0.02, "encode.count": 600},
    "streaming-diloco": {"local.steps": 2, "local.fragments": 2},
}


@pytest.fixture(scope="module")
def path(tmp_path_factory):
    return tiny_model(tmp_path_factory.mktemp("model"))


def experiment(method, path, **changes):
    return fl.recipe(method).changed(**{
        "task": fl.from_texts(tiny_texts(60), tokenizer=path), "net": fl.HuggingFace(path=path), "rounds": 2,
        "partition": fl.IID(clients=2), "schedule": fl.Synchronous(), "local.batch": 8,
        "evaluate": fl.Evaluation(every=2, readings=(fl.Accuracy(),)), **SETTINGS[method], **changes})


def on_digits(method):
    return fl.recipe(method).changed(task=fl.Digits(), net=fl.MLP(hidden=(8, 8)), partition=fl.Dirichlet(clients=3),
                                     schedule=fl.Synchronous(), precision="float64", evaluate=fl.Evaluation(),
                                     **{"local.count" if method == "one-byte" else "local.steps": 3})


def plan_of(e, device="cpu"):
    return prepare(e, world_of(e, torch.device(device)))


def test_the_finite_difference_is_the_directional_derivative_of_the_transformers_loss(path):
    """Texts differ in length, so a mean over samples would differ from the mean over tokens. The last is padding."""
    from transformers import AutoModelForCausalLM

    world = plan_of(experiment("fedkseed", path, precision="float64")).world
    w, z = world.layout.flatten(world.net, world.dtype, world.device), normals(torch.tensor(1), world.sent, world.dtype)
    x, y = world.shards.gather(torch.arange(5)[None])
    share = torch.tensor([[0.25, 0.25, 0.25, 0.25, 0.0]], dtype=torch.float64)
    slope, loss = two_point(world, w[None], z[None], 1e-6, x, y, share)

    model = AutoModelForCausalLM.from_pretrained(path, dtype=torch.float64).eval()
    assert len((y[0, :4] >= 0).sum(1).unique()) > 1
    expected = model(nn.functional.pad(x[0, :4], (0, 1)), labels=nn.functional.pad(y[0, :4], (1, 0), value=-100)).loss
    expected.backward()
    direction = world.layout.views(z)
    derivative = sum((weight.grad * direction[f"model.{name}"]).sum() for name, weight in model.named_parameters())
    assert float(loss) == pytest.approx(expected.item(), rel=1e-6)
    assert float(slope) == pytest.approx(float(derivative), rel=1e-4)


@pytest.mark.parametrize("method", ["ferret", pytest.param("fedkseed", marks=pytest.mark.release),
                                    pytest.param("one-byte", marks=pytest.mark.release),
                                    pytest.param("streaming-diloco", marks=pytest.mark.release)])
def test_perplexity_falls(method, path, tmp_path):
    run = fl.run(experiment(method, path), out=tmp_path / "run", progress=False, workers=1)
    assert run.status == "finished" and run.history.perplexity.iloc[-1] < 0.97 * run.events[0].baseline


@pytest.mark.parametrize("method", SETTINGS)
def test_the_path_for_large_models_gives_the_same_weights(method, monkeypatch):
    plan = plan_of(on_digits(method))
    small, said = toy.run(plan, 2)
    monkeypatch.setattr(large_tensors, "LARGE", 10)
    monkeypatch.setattr(row_blocks, "BLOCK_BYTES", 1)
    large, again = toy.run(plan, 2)
    torch.testing.assert_close(large.model, small.model, rtol=0, atol=1e-10)
    assert again[-1]["train_loss"] == pytest.approx(said[-1]["train_loss"], abs=1e-10)
    assert not torch.equal(small.model, begin(plan).model)


@pytest.mark.parametrize("overlap", [0, 2])
def test_streaming_with_torchs_optimiser_gives_the_same_weights(overlap):
    e = on_digits("streaming-diloco").changed(encode=fl.Uncompressed(),
                                              local=fl.Streaming(steps=3, overlap=overlap, mix=0.25, clip=0.1))
    stacked = plan_of(e)
    plain = prepare(e, stacked.world.as_plain("a test"))
    torch.testing.assert_close(toy.run(plain, 5)[0].model, toy.run(stacked, 5)[0].model, rtol=0, atol=1e-10)


@pytest.mark.release
def test_only_untrained_models_are_said_to_start_from_random_weights(path):
    def warns(**changes):
        return any("random weights" in note for note in plan_of(fl.recipe("fedkseed").changed(**changes)).notes)

    austen = {"task": fl.Austen(context=8, stride=1000), "partition": fl.IID(clients=5)}
    texts = {"task": fl.from_texts(tiny_texts(), tokenizer=path), "partition": fl.IID(clients=5)}
    assert warns(net=fl.MLP()) and warns(net=fl.LoRA(of=fl.CharTransformer()), **austen)
    assert not warns() and not warns(net=fl.AustenTransformer(), **austen)
    assert not warns(net=nn.Sequential(nn.Flatten(), nn.Linear(64, 10)))
    assert not warns(net=fl.HuggingFace(path=path), **texts)
    assert not warns(net=fl.LoRA(of=fl.HuggingFace(path=path)), **texts)


@pytest.mark.release
@pytest.mark.parametrize("method", ["fedkseed", "one-byte", "ferret", "streaming-diloco"])
def test_another_device_gives_the_same_weights(method):
    """On the plain path, which language models take."""
    e = on_digits(method)

    def weights(device):
        return toy.run(prepare(e, world_of(e, torch.device(device)).as_plain("a test")), 1)[0].model.cpu()

    with Card():
        there = weights("cuda:0")
    torch.testing.assert_close(there, weights("cpu"), rtol=0, atol=1e-9)
