"""A sweep over federated fine-tuning methods on DistilGPT-2: the table of the results page.

    python tests/speed/language_methods.py full lora
    python tests/speed/language_methods.py lora --validate --set rounds=2 --set "schedule.clients=[0,1]"

Four clients hold one novel by Jane Austen each. The test text comes from the last chapters of these novels. Learning
rates can be chosen with --validate, which scores earlier chapters that are neither trained nor tested on.
"""

import argparse
import json

import fedlab_widgets as fl
from fedlab_widgets.core import events
from fedlab_widgets.readers.shipped import read_austen
from fedlab_widgets.readers.text.tokenizer import tokenizer_of

MODEL, CLIENTS, CONTEXT, ROUNDS = "distilbert/distilgpt2", 4, 64, 4
TRAIN, VALIDATION, TEST = slice(0, 12), slice(-8, -6), slice(-4, None)   # chapters of each novel
PASSAGES = 4   # per held-out chapter


def adam(lr):
    return fl.AdamW(lr=lr, steps=5, batch=2, weight_decay=0, keep=False)


def offsite(model, **fields):
    return {"net": fl.Offsite(of=model, kept=2, rows=128, **fields), "distribute": fl.FrozenOnce(), "local": adam(3e-4)}


# The changes to the common experiment, from the Hugging Face model.
METHODS = {
    "full": lambda model: {"local": adam(1e-4)},
    "lora": lambda model: {"net": fl.LoRA(of=model, rank=4, alpha=8), "local": adam(3e-3)},
    "ffa-lora": lambda model: {"net": fl.LoRA(of=model, rank=4, alpha=8, freeze_a=True), "local": adam(1e-2)},
    "fedex-lora": lambda model: {"net": fl.ExactLoRA(of=model, rank=4, alpha=8, residual_rank=60), "local": adam(3e-3)},
    "adapters": lambda model: {"net": fl.Bottleneck(of=model, width=16, layers=("@outputs",)), "local": adam(3e-3)},
    "mos": lambda model: {"net": fl.MixtureOfShards(of=model, rank=4, pool=1), "local": adam(1e-2)},
    "prompt-tuning": lambda model: {"net": fl.SoftPrompt(of=model), "local": adam(3e-2)},
    "offsite": lambda model: offsite(model, distil=30),
    "crash": lambda model: offsite(model, choose="clustered", repeat=True),
    "streaming-diloco": lambda model: {   # needs about 12 GB of memory
        "local": fl.Streaming(steps=4, batch=2, lr=1e-4, weight_decay=0), "distribute": fl.Changes(),
        "encode": fl.Float4(), "server": fl.ServerMomentum(lr=0.7, beta=0.9, nesterov=True), "rounds": 3},
}


def passages(path, chapters):
    """Evenly spaced passages of CONTEXT tokens from some chapters of each client's novel."""
    tokenizer, found = tokenizer_of("model", path), []
    for novel in list(read_austen().values())[:CLIENTS]:
        for chapter in novel[chapters]:
            ids = tokenizer(chapter, add_special_tokens=False, verbose=False)["input_ids"]
            starts = (i * len(ids) // PASSAGES for i in range(PASSAGES))
            found += [tokenizer.decode(ids[start:start + CONTEXT]) for start in starts]
    return found


def experiment(path, validate):
    texts = {title: novel[TRAIN] for title, novel in list(read_austen().items())[:CLIENTS]}
    task = fl.from_texts(texts, tokenizer=path, context=CONTEXT, validation=0,
                         test=passages(path, VALIDATION if validate else TEST))
    return fl.Experiment(task=task, net=fl.HuggingFace(path=path), partition=fl.Natural(), rounds=ROUNDS,
                         evaluate=fl.Evaluation(every=ROUNDS))


def further(run):
    """The columns that a sweep lacks."""
    return {"untuned": next(event for event in run.events if isinstance(event, events.Started)).baseline,
            "upload": run.history.bytes_up.sum() / 1e6, "download": run.history.bytes_down.sum() / 1e6}


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("methods", nargs="+", choices=METHODS)
    parser.add_argument("--model", default=MODEL, help="hub name or folder of a causal model")
    parser.add_argument("--validate", action="store_true", help="score the validation text instead of the test text")
    parser.add_argument("--set", action="append", default=[], metavar="FIELD=JSON", help="change the experiment")
    given = parser.parse_args()
    changes = {field: json.loads(value) for field, value in (text.split("=", 1) for text in given.set)}
    common = experiment(given.model, given.validate)
    methods = {name: {"aggregate": fl.Mean(weights="uniform")} | METHODS[name](common.net) | changes
               for name in given.methods}
    found = fl.sweep(common, {"method": methods}, seeds=1, read=further, workers=1)
    print(found.data.filter(regex="^(method|untuned|upload|download|seconds|(plugged_in_)?perplexity)$").to_string())
