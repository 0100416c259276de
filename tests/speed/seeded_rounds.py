"""A round of FedKSeed and of Ferret on all weights of a language model, beside the work that no implementation avoids.

    python tests/speed/seeded_rounds.py [--model distilbert/distilgpt2] [--steps 1] [--batch 2] [--repeats 5]

Two clients train on sequences of 64 tokens. Times are CPU-seconds on one thread, without evaluation and checkpoints.
The floor is measured after each round, and consists of the model's passes in plain `transformers` and of random draws:

- FedKSeed: two forward passes and one direction per step; the server draws each direction that was used once more.
- Ferret: a forward and a backward pass per step; each direction is drawn once to project and once to reconstruct.

The floor leaves out all arithmetic on the weights, and its numbers are drawn into the cache by the package's generator,
which is faster than torch's. The last column gives the floor with torch's generator, as the papers' code uses it.
"""

import argparse
import statistics
import time
from unittest.mock import patch

import torch
import transformers

import fedlab_widgets as fl
from fedlab_widgets.contrib.seeded_updates import seeded_projection
from fedlab_widgets.core.random import bulk, seeds
from fedlab_widgets.core.types import never
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.engine.plan import begin, prepare
from fedlab_widgets.engine.round import run_round

CLIENTS, CONTEXT, CACHED = 2, 64, 1 << 18


def seconds(work, times=1):
    began = time.process_time()
    for _ in range(times):
        work()
    return time.process_time() - began


def experiment(method, args):
    return fl.recipe(method).changed(
        task=fl.Austen(tokenizer=args.model, context=CONTEXT, stride=1000), net=fl.HuggingFace(path=args.model),
        partition=fl.IID(clients=CLIENTS), schedule=fl.Synchronous(), rounds=1000,
        evaluate=fl.Evaluation(every=1000, readings=(fl.Accuracy(),)),
        **{"local.steps": args.steps, "local.batch": args.batch, "local.lr": 1e-7 if method == "fedkseed" else 1e-4})


def timed_round(plan, state):
    """The next state, the round's CPU-seconds, and how many random numbers the algorithm needs for it."""
    decoded, decode = [], fl.SeededProjection.decode

    def recording(codec, arrays, space):
        decoded.append(arrays["budgets"].long())
        return decode(codec, arrays, space)

    with patch.object(fl.SeededProjection, "decode", recording):
        began = time.process_time()
        after, _ = run_round(plan, state, fl.OneByOne().settled(plan.world), never)
        took = time.process_time() - began
    if decoded:
        return after, took, 2 * int((torch.cat(decoded) * torch.tensor(seeded_projection._sizes(plan.space))).sum())
    used = int((after.memory["local"].shared["total"] != state.memory["local"].shared["total"]).sum())
    return after, took, (CLIENTS * plan.experiment.local.steps + used) * plan.world.sent.width


def measure(method, args):
    e = experiment(method, args)
    plan = prepare(e, world_of(e, torch.device("cpu")))
    model = transformers.AutoModelForCausalLM.from_pretrained(args.model, dtype=torch.float32).eval()
    x = plan.world.shards.batch(torch.arange(args.batch))[0]
    key, room = seeds.keys(0, "floor", 0, 0), torch.empty(CACHED)

    def loss():
        return model(x, labels=x, use_cache=False).loss

    if method == "fedkseed":
        step, ours, torchs = torch.no_grad()(lambda: (loss(), loss())), bulk.normals, room.normal_
    else:   # a truncated normal number needs at least a uniform one
        step, ours, torchs = lambda: (loss().backward(), model.zero_grad()), bulk.uniforms, room.uniform_
    state, rows = begin(plan), []
    for _ in range(1 + args.repeats):   # the first is a warm-up
        state, took, numbers = timed_round(plan, state)
        passes = seconds(step, CLIENTS * args.steps)
        draws, torch_draws = (seconds(draw, 50) / (50 * CACHED) * numbers
                              for draw in (lambda: ours(key, CACHED), torchs))
        rows.append((took, passes, draws, numbers / 1e6, took / (passes + draws), passes + torch_draws))
    took, passes, draws, millions, ratio, with_torch = map(statistics.median, zip(*rows[1:], strict=True))
    ratios = [row[4] for row in rows[1:]]
    return (f"| {method} | {took:.2f} | {passes:.2f} | {draws:.2f} ({millions:,.0f} million) | {ratio:.2f} "
            f"({min(ratios):.2f} to {max(ratios):.2f}) | {with_torch:.2f} |")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("methods", nargs="*", default=["fedkseed", "ferret"])
    parser.add_argument("--model", default="distilbert/distilgpt2")
    for name, default in (("steps", 1), ("batch", 2), ("repeats", 5)):
        parser.add_argument(f"--{name}", type=int, default=default)
    args = parser.parse_args()
    torch.set_num_threads(1)
    print("| Method | Round | Passes | Draws | Round / floor | Floor with torch's generator |\n" + "| --- " * 6 + "|")
    for method in args.methods:
        print(measure(method, args), flush=True)


if __name__ == "__main__":
    main()
