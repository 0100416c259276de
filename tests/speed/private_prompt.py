"""DP-OPT with a real model on real text, beside the empty prompt and a prompt of real examples.

    python tests/speed/private_prompt.py CLINC_DATA [--model distilbert/distilgpt2] [--tokens 14] [--voters 45]

The task is to name the domain of a request to a voice assistant. CLINC_DATA is the folder `data` of
https://github.com/clinc/oos-eval (Larson et al., An Evaluation Dataset for Intent Classification and Out-of-Scope
Prediction, 2019; CC BY 3.0), which is not part of this package.
"""

import argparse
import json
import math
import random
import time
from pathlib import Path
from tempfile import TemporaryDirectory

import torch

import fedlab_widgets as fl
from fedlab_widgets.contrib.prompts.frozen_models import frozen_model
from fedlab_widgets.contrib.prompts.label_scores import question

DOMAINS = ("banking", "home", "travel", "work")
PER_CLIENT, TEST_PER_DOMAIN = 4, 50


def requests(folder):
    """The training set of the four domains, shuffled, and a balanced sample of their test set: (text, domain) pairs."""
    data, intents = (json.loads((folder / f"{name}.json").read_text("utf-8")) for name in ("data_full", "domains"))
    train, test, rng = [], [], random.Random(0)
    for domain in DOMAINS:
        train += [(text, domain) for text, intent in data["train"] if intent in intents[domain]]
        test += rng.sample([(text, domain) for text, intent in data["test"] if intent in intents[domain]],
                           TEST_PER_DOMAIN)
    rng.shuffle(train)
    return train, test


@torch.no_grad()
def accuracy(model, prompt, test):
    scores = frozen_model("model", model).answers([question(prompt, text) for text, _ in test], DOMAINS, None)
    return sum(DOMAINS[i] == domain for i, (_, domain) in zip(scores.argmax(1).tolist(), test, strict=True)) / len(test)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("data", type=Path)
    parser.add_argument("--model", default="distilbert/distilgpt2")
    parser.add_argument("--tokens", type=int, default=14, help="votes, one per token of the prompt")
    parser.add_argument("--voters", type=int, default=45, help="expected number of clients per vote")
    parser.add_argument("--seed", type=int, default=1)
    args = parser.parse_args()
    torch.set_num_threads(1)

    train, test = requests(args.data)
    clients = len(train) // PER_CLIENT
    task = fl.from_texts([text for text, _ in train], [domain for _, domain in train], name="CLINC150", validation=0,
                         test=([text for text, _ in test], [domain for _, domain in test]))
    experiment = fl.recipe("dp-opt").changed(
        task=task, partition=fl.IID(clients=clients), net=fl.TextPrompt(writer=args.model, length=args.tokens),
        local=fl.TokenVote(examples=PER_CLIENT, temperature=0), rounds=args.tokens, seed=args.seed,
        **{"schedule.sampler.q": args.voters / clients, "evaluate.every": args.tokens})
    began = time.process_time()
    with TemporaryDirectory() as folder:
        run = fl.run(experiment, out=Path(folder) / "run", progress=False, workers=1)
        history, prompt = run.history, run.prompt()
    print(f"{clients:,} clients, epsilon {history.epsilon.iloc[-1]:.2f}, {history.bytes_up.sum():,} bytes up, "
          f"{time.process_time() - began:.0f} CPU-seconds, prompt {prompt!r}")
    examples = "".join(next(f"{text}: {label}\n" for text, label in train if label == domain) for domain in DOMAINS)
    for name, value in (("DP-OPT", history.accuracy.iloc[-1]), ("empty prompt", accuracy(args.model, "", test)),
                        ("one real example per domain, not private", accuracy(args.model, examples, test))):
        print(f"{name}: {value:.1%} ± {math.sqrt(value * (1 - value) / len(test)):.1%} (standard error)")


if __name__ == "__main__":
    main()
