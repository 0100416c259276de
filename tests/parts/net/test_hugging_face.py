"""Models of transformers, tiny and built from their configuration. All in one file: the import takes seconds."""

import json
import math
import shutil
from importlib.util import find_spec

import numpy as np
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts import contracts_of, toy
from fedlab_widgets.parts.task.benchmarks import austen
from fedlab_widgets.readers.shipped import read_austen
from fedlab_widgets.readers.text import model_folder, tokenizer

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not find_spec("peft"), reason="needs the extra llm")]
CHAPTERS = 2   # of each novel: to cut all into tokens takes seconds


def save_tokenizer(folder, tokens, text=None):
    from tokenizers import Tokenizer, decoders, models, pre_tokenizers, trainers
    from transformers import PreTrainedTokenizerFast

    made = Tokenizer(models.BPE(unk_token="[UNK]"))
    made.pre_tokenizer, made.decoder = pre_tokenizers.Metaspace(), decoders.Metaspace()
    made.train_from_iterator([text or read_austen()["Emma"][0] + " 0123456"], trainers.BpeTrainer(
        vocab_size=tokens, special_tokens=["[UNK]", "[MASK]"], show_progress=False))
    PreTrainedTokenizerFast(tokenizer_object=made, unk_token="[UNK]", mask_token="[MASK]").save_pretrained(folder)
    return str(folder)


@pytest.fixture(scope="module")
def models(tmp_path_factory):
    import transformers as hf

    torch.manual_seed(0)
    sizes = {"vocab_size": 128, "hidden_size": 8, "num_hidden_layers": 1, "num_attention_heads": 2,
             "max_position_embeddings": 20, "initializer_range": 0.3, "bos_token_id": 0, "eos_token_id": 0}
    made = {"gpt2": hf.GPT2LMHeadModel(hf.GPT2Config(**sizes)),
            "llama": hf.LlamaForCausalLM(hf.LlamaConfig(**sizes, intermediate_size=8)).bfloat16(),
            "bert": hf.BertForMaskedLM(hf.BertConfig(**sizes, intermediate_size=8)),
            "t5": hf.T5ForConditionalGeneration(hf.T5Config(vocab_size=128, d_model=8, d_kv=4, d_ff=8, num_layers=1,
                                                            num_heads=2, decoder_start_token_id=0))}
    folders = {name: save_tokenizer(tmp_path_factory.mktemp(name), 120) for name in made}
    for name, model in made.items():
        model.save_pretrained(folders[name])
    few = {title: [text[:3000] for text in chapters[:CHAPTERS]] for title, chapters in read_austen().items()}
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(austen, "read_austen", lambda: few)
        yield folders


@pytest.fixture
def copy(models, tmp_path):
    return shutil.copytree(models["gpt2"], tmp_path / "model")


def experiment(path, adapter=None, **changes):
    net = fl.HuggingFace(path=str(path))
    return fl.Experiment(
        task=fl.Austen(tokenizer=str(path), context=8, stride=100, common_tokens=20), partition=fl.IID(clients=2),
        net=adapter(of=net) if adapter else net, local=fl.AdamW(lr=0.01, steps=2, batch=None, keep=True), rounds=2,
        evaluate=fl.Evaluation(every=2, readings=(fl.Accuracy(), fl.Writing(length=4)))).changed(**changes)


def test_labels_are_the_tokens_that_follow(models):
    data = fl.Austen(tokenizer=models["gpt2"], context=8, stride=8, common_tokens=20).load()
    follow = tokenizer.tokenizer_of("", models["gpt2"]).convert_ids_to_tokens(data.x[1:100, 0].long().tolist())
    assert [data.labels[y] for y in data.y[:99]] == [t if t in data.labels else tokenizer.OTHER for t in follow]
    assert len(data.labels) == 21 and (data.y.bincount()[1:].diff() <= 0).all()


def test_chances_are_the_models_own_and_the_rest_is_one_label(models):
    from transformers import AutoModelForCausalLM

    world = toy.plan_of(experiment(models["gpt2"])).world
    x, ids = world.data.x[:5], world.net.tokenizer.convert_tokens_to_ids(list(world.data.labels[1:]))
    theirs = AutoModelForCausalLM.from_pretrained(models["gpt2"])(x.long()).logits[:, -1, :120].softmax(1)[:, ids]
    torch.testing.assert_close(world.net(x).softmax(1), torch.cat([1 - theirs.sum(1, keepdim=True), theirs], 1))


def test_a_model_that_knows_nothing_gives_the_rest_its_share(models):
    """Equal scores for 120 tokens, of which 20 are labels: the others have the score log 100."""
    world = toy.plan_of(experiment(models["gpt2"])).world
    scores = world.read(torch.zeros(world.layout.total), world.data.x[:1])
    assert scores[0].tolist() == pytest.approx([math.log(100)] + [0] * 20)


@pytest.mark.release
def test_it_keeps_the_contracts(models):
    report = fl.check_part(fl.HuggingFace(path=models["gpt2"]))
    assert set(report.kept) >= set(contracts_of("net")) - {"cuda", "cuda rounds"}


@pytest.mark.filterwarnings("ignore:.*unscaled features train poorly")
def test_rows_of_ones_own_whose_labels_are_tokens(models):
    x = np.random.default_rng(0).integers(2, 120, (40, 5))
    task = fl.from_arrays(x, np.where(x[:, 0] > 60, "y", "n"))
    world = toy.plan_of(experiment(models["bert"], task=task, **{"net.softmax": "labels"})).world
    ids, x = world.net.tokenizer.convert_tokens_to_ids(["n", "y"]), world.data.x[:3]
    with_gap = torch.cat([x.long(), torch.ones(3, 1, dtype=torch.int64)], 1)
    assert torch.equal(world.net(x), world.net.model(with_gap).logits[:, -1, ids])


def configure(folder, **changes):
    (folder / "config.json").write_text(json.dumps(json.loads((folder / "config.json").read_text()) | changes))


@pytest.mark.parametrize("spoil, said", [
    (lambda f: configure(f, n_embd=2**20), r"does not fit in memory: its 13,194,\S+ weights .* a smaller model"),
    (lambda f: save_tokenizer(f, 200), "its tokenizer has 200 tokens, but the model's vocabulary has 128; save"),
    (lambda f: save_tokenizer(f, 20, "αβγ δεζ"), r"maps \d+% of the novels to the unknown token"),
    (lambda f: [file.unlink() for file in f.glob("tokenizer*")], "contains no readable tokenizer"),
    (lambda f: (f / "model.safetensors").write_bytes(b"torn"), "contains no readable model"),
    (lambda f: (f / "model.safetensors").rename(f / "pytorch_model.bin"), "no readable model .*safetensors"),
    (lambda f: configure(f, n_positions=6), "task.context = 8 exceeds .* use at most 6"),
    (lambda f: configure(f, model_type="vit"), "contains a vit, which is not a language model"),
    (shutil.rmtree, "is neither a folder on this machine"),
])
def test_a_bad_folder_gets_a_sentence(copy, spoil, said):
    spoil(copy)
    with pytest.raises(fl.BadInput, match=said):
        toy.plan_of(experiment(copy))


def test_a_task_that_does_not_fit_gets_a_sentence(models, tmp_path):
    with pytest.raises(fl.BadInput, match="uses different token IDs than the model"):
        toy.plan_of(experiment(models["gpt2"], **{"task.tokenizer": save_tokenizer(tmp_path, 110)}))
    with pytest.raises(fl.BadInput, match="no token for the task's label 'rare'; use .* task=austen with task.tok"):
        toy.plan_of(experiment(models["gpt2"], **{"task.tokenizer": ""}))


def test_missing_weights_are_named(copy):
    configure(copy, n_layer=2)
    assert any("lacks 12 of the model's tensors" in note for note in toy.plan_of(experiment(copy)).notes)


def test_without_the_libraries_it_says_what_to_install(copy, monkeypatch):
    monkeypatch.setattr(model_folder, "find_spec", lambda name: None)
    with pytest.raises(fl.BadInput, match=r"pip install '\.\[llm\]'"):
        toy.plan_of(experiment(copy))


def test_it_writes_what_transformers_writes(models):
    net, prompt = toy.plan_of(experiment(models["gpt2"])).world.net, "Emma Woodhouse, handsome, clever"
    read = torch.tensor([tokenizer.token_ids(net.tokenizer, prompt)[-8:]])
    best = net.model.generate(read, max_new_tokens=1, suppress_tokens=[0, 1, *range(120, 128)])[0, -1]
    assert fl.write(net, prompt, 1, 0) == prompt + net.tokenizer.convert_ids_to_tokens(int(best)).replace("▁", " ")


@pytest.mark.parametrize("name, adapter", [
    ("gpt2", None),
    ("bert", fl.SoftPrompt),
    ("t5", fl.LoRA),
    ("t5", fl.SoftPrompt),
    ("gpt2", lambda of: fl.ScaledAdapters(of=of, steps=2)),
])
def test_every_kind_of_model_learns(models, name, adapter):
    said = toy.run(toy.plan_of(experiment(models[name], adapter)), 2)[1]
    first, second = (event["train_loss"] for event in said if event["event"] == "RoundEnded")
    assert second < first


@pytest.mark.filterwarnings("ignore:accuracy and loss distinguish only the 20 most frequent tokens")
def test_lora_sends_its_factors_alone_and_peft_loads_them(models, tmp_path):
    """Rank 2 at 8 -> 24, 8 -> 8, 8 -> 32 and 32 -> 8: 2 (32 + 16 + 40 + 40) = 256 weights, of two clients."""
    from peft import PeftModel
    from transformers import AutoModelForCausalLM

    run = fl.run(experiment(models["gpt2"], fl.LoRA, probe="averaging_error"), out=tmp_path / "run", progress=False)
    assert run.history.bytes_up.iloc[0] == 2 * 4 * 256 and 0 < run.history.averaging_error.iloc[-1] < 1
    tuned, x = run.model().net.model, torch.arange(8)[None]
    tuned.save_pretrained(tmp_path / "lora")
    base = AutoModelForCausalLM.from_pretrained(models["gpt2"])
    assert not torch.allclose(base(x).logits, tuned(x).logits)
    loaded = PeftModel.from_pretrained(base, tmp_path / "lora", torch_device="cpu")
    torch.testing.assert_close(loaded(x).logits, tuned(x).logits)
    assert len(fl.write(run, "Emma", 5)) >= 9


def test_a_prompt_that_is_too_long(models):
    with pytest.raises(fl.BadInput, match="net.length = 13 and the 8 tokens of a sample exceed .* length of 20"):
        toy.plan_of(experiment(models["gpt2"], fl.SoftPrompt, **{"net.length": 13}))


def test_a_model_too_large_to_train_fits_under_lora(copy, monkeypatch):
    monkeypatch.setattr("fedlab_widgets.engine.execution.memory_check.free", lambda device: 20_000)
    with pytest.raises(fl.BadInput, match="training 2,072 parameters takes at least .* net=lora"):
        toy.plan_of(experiment(copy))
    assert toy.plan_of(experiment(copy, fl.LoRA)).world.sent.width == 256
