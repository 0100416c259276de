"""A LoRA round on DistilGPT-2 against a hand-written `peft` loop: seconds and peak memory, each in its own process.

    python tests/speed/lora_round.py [CLIENTS ...]

Both use every core, and the same model, rank, layers, optimiser and batch shape. Downloads 350 MB on first use.
"""

import os
import resource
import statistics
import subprocess
import sys
import time
from functools import partial

import torch

MODEL, RANK, STEPS, BATCH, TOKENS, LR = "distilbert/distilgpt2", 8, 1, 4, 128, 1e-3
LAYERS = ("c_attn", "c_proj", "c_fc")


def texts_of(clients):
    """For each client, as much of a chapter of Emma as fills its batches exactly."""
    from fedlab_widgets.readers.shipped import read_austen
    from fedlab_widgets.readers.text.tokenizer import token_ids, tokenizer_of

    tokenizer = tokenizer_of("model", MODEL)
    return [tokenizer.decode(token_ids(tokenizer, chapter)[:STEPS * BATCH * TOKENS + 1])
            for chapter in read_austen()["Emma"][:clients]]


def by_hand(clients, rounds):
    from peft import LoraConfig, get_peft_model, get_peft_model_state_dict, set_peft_model_state_dict
    from transformers import AutoConfig, AutoModelForCausalLM, logging

    logging.set_verbosity_error()
    logging.disable_progress_bar()
    config = LoraConfig(r=RANK, lora_alpha=2 * RANK, target_modules=LAYERS, fan_in_fan_out=True, task_type="CAUSAL_LM")
    model = get_peft_model(AutoModelForCausalLM.from_pretrained(MODEL, local_files_only=True), config).eval()
    vocabulary = AutoConfig.from_pretrained(MODEL, local_files_only=True).vocab_size
    data = torch.randint(vocabulary, (clients, STEPS, BATCH, TOKENS))   # time does not depend on the tokens
    model(data[0, 0], labels=data[0, 0], use_cache=False).loss.backward()   # as our trial batch warms up
    adapter = partial(get_peft_model_state_dict, model, save_embedding_layers=False)
    shared = {name: weight.clone() for name, weight in adapter().items()}
    for _ in range(rounds):
        began, total = time.perf_counter(), {name: torch.zeros_like(weight) for name, weight in shared.items()}
        for batches in data:
            set_peft_model_state_dict(model, shared)
            optimiser = torch.optim.AdamW([weight for weight in model.parameters() if weight.requires_grad], LR)
            for ids in batches:
                optimiser.zero_grad()
                model(ids, labels=ids, use_cache=False).loss.backward()
                optimiser.step()
            for name, weight in adapter().items():
                total[name] += weight / clients
        shared = total
        yield time.perf_counter() - began


def ours(clients, rounds):
    import fedlab_widgets as fl

    task = fl.from_texts(texts_of(clients), client=range(clients), tokenizer=MODEL, context=TOKENS, test=0,
                         validation=0)
    net = fl.LoRA(of=fl.HuggingFace(path=MODEL), rank=RANK, alpha=2 * RANK, layers=[f"*.{name}" for name in LAYERS])
    # One more round than is taken: the last would also generate a sample.
    e = fl.Experiment(task=task, net=net, local=fl.AdamW(lr=LR, steps=STEPS, batch=BATCH), rounds=rounds + 1,
                      evaluate=fl.Evaluation(every=rounds + 1))
    for event in fl.stream(e, device="cpu"):
        if type(event).__name__ == "RoundEnded":
            yield event.seconds
            if event.round == rounds:
                return


def measured(side, clients):
    """The median seconds of a round, and the process's peak resident memory in MB."""
    environment = {name: value for name, value in os.environ.items() if name != "OMP_NUM_THREADS"}
    done = subprocess.run([sys.executable, __file__, side, str(clients)], env=environment, stdout=subprocess.PIPE,
                          text=True, check=True)
    return [float(value) for value in done.stdout.split()[-2:]]


if __name__ == "__main__":
    if sys.argv[1:2] in (["ours"], ["by_hand"]):
        count = int(sys.argv[2])
        seconds = statistics.median(globals()[sys.argv[1]](count, max(1, 6 // count)))
        print(seconds, resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / (1e6 if sys.platform == "darwin" else 1e3))
        sys.exit()
    print("clients   seconds: ours  by hand  ratio   peak MB: ours  by hand  ratio")
    for count in map(int, sys.argv[1:] or (2, 20)):
        (time_a, peak_a), (time_b, peak_b) = measured("ours", count), measured("by_hand", count)
        print(f"{count:7} {time_a:15.1f} {time_b:8.1f} {time_a / time_b:6.2f} {peak_a:15.0f} {peak_b:8.0f} "
              f"{peak_a / peak_b:6.2f}", flush=True)
