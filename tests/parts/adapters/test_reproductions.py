"""The tables of the page on adapters. Settings were chosen with the seed 100."""

import numpy as np
import pytest
import torch
from torch.nn.functional import cross_entropy

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy
from fedlab_widgets.engine.metrics.evaluation import measure

pytestmark = pytest.mark.release
SEEDS = 0, 1, 2


def figures(name, e, figure, rounds=None, more=lambda plan, state: {}, seeds=SEEDS):
    """A figure for each seed, and the bytes that a client sends in a round; printed with what parts read."""
    found, read = [], {"evaluate.readings": "accuracy", "evaluate.clients": 1 if figure == "loss" else 100}
    for seed in seeds:
        plan = toy.plan_of(e.changed(seed=seed, **read))
        state = toy.run(plan, e.rounds if rounds is None else rounds, executor=fl.Stacked(12))[0]
        tables = measure(plan, state)
        all_read = fl.Accuracy().read(tables)
        found.append({k: all_read[k] for k in (figure, "accuracy")} | tables.own | more(plan, state))
    sent = 4 * plan.space.width
    print(f"\n{name}: {sent} bytes", {k: [round(f[k], 4) for f in found] for k in found[0]},
          f"{len(plan.world.data.test_y)} test rows, {int(tables.counts.sum())} held out", end="", flush=True)
    return np.array([f[figure] for f in found]), sent


def test_adapters_against_full_tuning():
    whole = fl.recipe("adapters").changed(net=fl.AustenTransformer(), **{"local.lr": 0.005})
    before, (full, all_bytes) = figures("frozen", whole, "loss", 0)[0], figures("full", whole, "loss")
    gains = {}
    for name in ("lora", "adapters", "mos", "prompt-tuning"):
        loss, sent = figures(name, fl.recipe(name), "loss")
        gains[name] = (before - loss) / (before - full)
        print(f"; {gains[name].round(3)} of the gain at {sent / all_bytes:.3f} of the bytes", end="")
        assert sent <= 0.12 * all_bytes
    assert gains["lora"].mean() >= 0.9


@pytest.mark.parametrize("start, steps", [("ours", 400), ("without position", 200)])
def test_the_austen_transformer_ignores_any_prompt(start, steps):
    """Why prompt tuning gains nothing on it, without federation: a prompt that gets attention ruins the predictions,
    and training only switches it off. Full fine-tuning lowers the loss by more than 0.2."""
    world = toy.plan_of(fl.recipe("prompt-tuning")).world
    net, data = world.module(world.layout.flatten(world.net, world.dtype, world.device)), world.data
    if start != "ours":
        net.adapter.prompt.data -= net.net.place[0]

    @torch.no_grad()
    def loss_and_attention():
        """The test loss, and the mean share of the last token's attention that goes to the prompt."""
        h, shares = net.adapter(net.net.token(data.test_x[:256].long()) + net.net.place), []
        for block in net.net.blocks:
            seen = block.before(h)
            query, key = map(block._by_head, (block.query(seen[:, -1:]), block.key_value(seen).chunk(2, -1)[0]))
            shares.append((query @ key.mT / key.shape[-1] ** 0.5).softmax(-1)[..., :8].sum(-1).mean())
            h = block(h, False)
        return float(cross_entropy(net(data.test_x), data.test_y)), float(torch.stack(shares).mean())

    torch.manual_seed(0)
    frozen, before = float(cross_entropy(net.net(data.test_x), data.test_y)), loss_and_attention()
    optimiser = torch.optim.Adam([net.adapter.prompt])
    for step in range(steps):
        optimiser.param_groups[0]["lr"], batch = 0.1 * (1 - 0.9 * step / steps), torch.randint(len(data.y), (64,))
        optimiser.zero_grad()
        cross_entropy(net(data.x[batch]), data.y[batch]).backward()
        optimiser.step()
    after = loss_and_attention()
    print(f"\n{start}: frozen {frozen:.3f}; loss and attention {np.round(before, 3)} -> {np.round(after, 3)}", end="")
    assert before[1] < 0.02 if start == "ours" else before[1] > 0.3 and before[0] > 2 * frozen
    assert abs(after[0] - frozen) < 0.04 and after[1] < 0.1


def test_routing_against_one_lora():
    from sklearn.cluster import KMeans
    from sklearn.metrics import adjusted_rand_score

    def turns_found(plan, state):
        clusters = KMeans(4, n_init=10, random_state=0).fit_predict(state.own.gather(torch.arange(12)).numpy())
        return {"ARI": adjusted_rand_score(np.arange(12) % 4, clusters)}

    e = fl.recipe("mhr")
    routed = [figures(f"{heads} heads", e.changed(**{"net.heads": heads}), "mean_client", more=turns_found)[0]
              for heads in (4, 1)]
    one = [figures(f"LoRA of rank {r}", e.changed(net=fl.LoRA(of=e.net.of, rank=r, alpha=r), distribute="broadcast"),
                   "mean_client")[0] for r in (4, 16)]
    assert routed[0].mean() >= one[0].mean() + 0.02


def test_scales_beat_equal_ones_and_match_an_adapter_of_ones_own():
    """Both learning rates are chosen on the validation samples of seed 100, and used on seeds that chose nothing."""
    def tuned(name, e, rates):
        best = max(rates, key=lambda lr: figures(f"tuning {name}, lr {lr}", e.changed(**{"local.lr": lr}),
                                                 "mean_client", seeds=(100,))[0][0])
        return figures(f"{name}, lr {best}", e.changed(**{"local.lr": best}), "mean_client", seeds=fresh)[0]

    e, fresh = fl.recipe("scalearn"), (11, 12, 13)
    scaled = tuned("scales", e, (0.006, 0.02, 0.06))
    equal = figures("equal scales", e.changed(distribute="broadcast"), "mean_client", 0, seeds=fresh)[0]
    alone = e.changed(net=fl.Bottleneck(of=e.net.of.model_copy(update={"rows": e.net.public_rows}), width=16))
    figures("no adapter", alone.changed(distribute="broadcast"), "mean_client", 0, seeds=fresh)
    own = tuned("own adapter", alone, (0.003, 0.01, 0.03))
    assert (scaled > equal + 0.05).all() and scaled.mean() == pytest.approx(own.mean(), abs=0.05)
