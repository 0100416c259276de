"""Emulators by hand, what clients get and what the owner keeps, and the papers' claims on Austen."""

from copy import deepcopy

import pandas as pd
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy
from fedlab_widgets.contrib.offsite.emulator import blocks_of, clustered, hidden_states, linear_cka, uniform
from fedlab_widgets.engine.metrics.evaluation import measure, readings
from tests.small_recipes import small_recipe

from ...parts.net.test_hugging_face import save_tokenizer

pytestmark = pytest.mark.filterwarnings("ignore:accuracy and loss refer to")
DEEP = fl.CharTransformer(width=4, layers=5, heads=1)
BLOCK = 12 * 16 + 13 * 4          # weights
TABLES = 2 * 7 * 4 + 7 + 6 * 4 + 8   # tokens and head, places, last norm


def small(**net):
    return fl.Experiment(task=toy.tokens(), net=fl.Offsite(**{"of": DEEP, "kept": 2, "rows": 20} | net), rounds=2,
                         partition=fl.IID(clients=3), distribute=fl.FrozenOnce(), local=fl.SGD(steps=1),
                         evaluate=fl.Evaluation(readings=(fl.Accuracy(),)))


def test_cka_by_hand():
    # X'X = diag(2, 2); its first column alone has Y'Y = 2 and X'Y = (2, 0): 4 / (sqrt(8) 2).
    x = torch.tensor([[1.0, 0], [-1, 0], [0, 1], [0, -1]])
    turned = 3 * x @ torch.tensor([[0.6, 0.8], [-0.8, 0.6]]) + 5
    assert linear_cka([x, turned, x[:, :1], 0 * x])[0].tolist() == pytest.approx([1, 1, 0.5 ** 0.5, 0])


def test_blocks_that_stand_for_others():
    assert sorted(set(uniform(20, 8))) == [0, 3, 5, 8, 11, 14, 16, 19]   # multiples of 19 / 7
    alike = torch.tensor([0.9, 0.8, 0.2, 0.7, 0.5]).diag(1)   # cut at 0.2, then at 0.5
    assert [clustered(alike, kept) for kept in (1, 2, 3, 6)] == [
        [2] * 6, [1, 1, 1, 4, 4, 4], [1, 1, 1, 3, 3, 5], [0, 1, 2, 3, 4, 5]]


@pytest.mark.slow
def test_clients_learn_nothing_from_withheld_blocks():
    world = toy.plan_of(small()).world
    assert {name.split(".")[2] for name in world.layout.names} == {"0", "3"} and world.net.order == [0, 2]
    spoilt = world.net.with_weights({n: p * torch.nan for n, p in world.net.withheld.named_parameters("withheld")})
    x = world.data.test_x
    assert torch.equal(spoilt(x), world.net(x)) and spoilt.plugged_in()(x).isnan().all()


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:net = Offsite freezes a model with random weights")
def test_the_owner_gets_its_net_back_with_other_ends(tmp_path):
    e = small(choose="clustered", repeat=True, distil=2)
    run, plain = fl.run(e, out=tmp_path / "run", progress=False), toy.plan_of(e.changed(net=DEEP)).world
    whole, last = run.model().plugged_in(), run.history.iloc[-1]
    moved = {name[:8] for name, p in plain.net.named_parameters() if not torch.equal(p, whole.get_parameter(name))}
    assert moved == {"blocks.0", "blocks.4"}
    for name, net in (("", run.model()), ("plugged_in_", whole), ("zero_shot_", plain.net)):
        out, y = net(plain.data.test_x).detach(), plain.data.test_y
        assert last[f"{name}loss"] == pytest.approx(float(torch.nn.functional.cross_entropy(out, y)), rel=1e-5)
        assert last[f"{name}accuracy"] == pytest.approx(float((out.argmax(1) == y).double().mean()))


@pytest.mark.slow
@pytest.mark.parametrize("repeat", [False, True])
def test_the_emulator_is_sent_once_and_a_repeated_block_too(repeat):
    e = small(repeat=repeat)
    plan = toy.plan_of(e)
    assert len(blocks_of(plan.world.net.net)) == 4 + repeat
    ends, emulator = 3 * 4 * 2 * BLOCK, 3 * 4 * (2 * BLOCK + TABLES)
    assert [(s["bytes_up"], s["bytes_down"]) for s in toy.run(plan, 2)[1] if s["event"] == "RoundEnded"] == [
        (ends, ends + emulator), (ends, ends)]


@pytest.mark.slow
@pytest.mark.parametrize("repeat, order, tuned", [(False, [0, 1, 4, 5], [0, 2, 3]),
                                                  (True, [0, 1, 1, 4, 4, 5], [0, 4, 5])])
def test_an_inner_block_is_tuned_at_its_own_depth_and_plugged_in(repeat, order, tuned):
    net = fl.CharTransformer(width=4, layers=6, heads=1)
    e = small(of=net, inner=1, repeat=repeat).changed(partition=fl.IID(clients=1),
                                                      local=fl.SGD(lr=0.1, steps=2, batch=None))
    plan, owner = toy.plan_of(e), deepcopy(toy.plan_of(e.changed(net=net)).world.net)
    emulator = deepcopy(owner)
    emulator.blocks = torch.nn.ModuleList(deepcopy(owner.blocks[i]) for i in order)
    optimiser = torch.optim.SGD([p for i in tuned for p in emulator.blocks[i].parameters()], 0.1)
    shards = plan.world.shards
    x, y = shards.gather(shards.offsets[0] + torch.arange(shards.largest))
    for _ in range(2):
        optimiser.zero_grad()
        torch.nn.functional.cross_entropy(emulator(x), y).backward()
        optimiser.step()
    for i in tuned:
        owner.blocks[order[i]] = emulator.blocks[i]
    ours = plan.world.module(toy.run(plan, 1)[0].model)
    torch.testing.assert_close(ours.plugged_in().state_dict(), owner.state_dict())
    torch.testing.assert_close(ours.net.state_dict(), emulator.state_dict())


@pytest.mark.slow
def test_distillation_leaves_inner_blocks_as_the_owner_has_them():
    e = small(inner=1, distil=2)
    ours, owner = (toy.plan_of(each).world.net for each in (e, e.changed(net=DEEP)))
    torch.testing.assert_close(ours.plugged_in().state_dict(), owner.state_dict(), atol=0, rtol=0)


@pytest.mark.slow
def test_distilling_brings_the_emulator_nearer():
    def error(steps):
        world = toy.plan_of(small(distil=steps)).world
        ours, due = (hidden_states(net, world.data.test_x)[-1] for net in (world.net.net, world.net.plugged_in()))
        return (ours - due).square().mean().item()

    assert error(30) < error(0) / 2


@pytest.mark.parametrize("fields, words", [
    ({"ends": 3}, ("net.ends = 3", "1 to 2")), ({"kept": 4}, ("net.kept = 4", "1 to 3")),
    ({"of": fl.MLP()}, ("net.of = MLP", "austen_transformer")), ({"of": fl.LoRA(of=DEEP)}, ("no trainable weights",)),
    ({"inner": 3}, ("net.inner = 3", "0 to 2")), ({"inner": 2, "distil": 1}, ("net.inner = 2", "0 to 1")),
    ({"of": fl.Offsite()}, ("wraps an offsite model",))])
def test_refused(refused, fields, words):
    refused(lambda: toy.plan_of(small(**fields)), *words)


@pytest.mark.slow
def test_remarks():
    notes = " ".join(toy.plan_of(small(kept=3).changed(distribute="broadcast")).notes)
    assert "drops no block" in notes and "excludes the emulator" in notes


@pytest.mark.release
@pytest.mark.parametrize("kind, lora", [("gpt2", False), ("llama", False), ("bert", False), ("llama", True)])
def test_on_a_model_of_transformers(kind, lora, tmp_path):
    hf = pytest.importorskip("transformers")
    torch.manual_seed(0)
    config = hf.AutoConfig.for_model(kind, vocab_size=128, hidden_size=8, num_hidden_layers=5, num_attention_heads=2,
                                     intermediate_size=8, initializer_range=0.3, bos_token_id=0, eos_token_id=0)
    path = save_tokenizer(tmp_path / "model", 120)
    (hf.AutoModelForMaskedLM if kind == "bert" else hf.AutoModelForCausalLM).from_config(config).save_pretrained(path)
    net = fl.HuggingFace(path=path)
    plain = toy.plan_of(small().changed(net=net)).world
    before = torch.nn.functional.cross_entropy(plain.net(plain.data.test_x).logits, plain.data.test_y).item()
    for i, how in enumerate(({"distil": 5}, {"choose": "clustered", "repeat": True})):
        e = small(of=fl.LoRA(of=net) if lora else net, **how).changed(local=fl.AdamW(lr=0.01, steps=8, keep=True))
        run = fl.run(e, out=tmp_path / str(i), progress=False)
        first, last = (run.history.iloc[at] for at in (0, -1))
        assert last.zero_shot_loss == pytest.approx(before, rel=1e-5)
        assert last.plugged_in_loss != first.plugged_in_loss   # among random blocks it need not fall
        assert last.train_loss < first.train_loss and len(blocks_of(run.model().plugged_in())) == 5


@pytest.mark.release
def test_the_claims_of_the_papers():
    offsite = fl.recipe("offsite")
    ways = {"offsite": offsite, "uniform": offsite.changed(**{"net.distil": 0}), "crash": small_recipe("crash"),
            "full": offsite.changed(net=fl.AustenTransformer(), **{"local.lr": 0.003})}
    found = {}
    for name, e in ways.items():
        for seed in range(5 if name in ("uniform", "crash") else 3):
            plan = toy.plan_of(e.changed(seed=seed, **{"evaluate.every": e.rounds, "evaluate.clients": 1}))
            state, said = toy.run(plan, e.rounds)
            found[name, seed] = readings(e, measure(plan, state), e.rounds).metrics | {
                way: sum(s.get(way, 0) for s in said) / 1e6 for way in ("bytes_up", "bytes_down")}
    table = pd.DataFrame(found).T.sort_index().filter(regex="loss|accuracy|bytes")
    print(table.round(3).to_string(), table.groupby(level=0).mean().round(3).to_string(), sep="\n")
    ours, full = table.loc["offsite"], table.loc["full"].loss
    assert ((ours.zero_shot_loss > ours.loss) & (ours.loss > ours.plugged_in_loss)).all()
    assert ((ours.zero_shot_loss - ours.plugged_in_loss) / (ours.zero_shot_loss - full)).between(0.6, 1).all()
    assert (table.loc["crash"].plugged_in_loss < ours.zero_shot_loss[0]).all()
