"""Text tasks against `transformers` and `peft` themselves, on tiny models. One file, as their import takes seconds."""

import json
import math
import shutil
from importlib.util import find_spec

import numpy as np
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy
from fedlab_widgets.core.data.model_io import call
from fedlab_widgets.core.events import Shown, Started, Warned
from fedlab_widgets.parts.task.arrays import ROWS, same_data
from fedlab_widgets.parts.task.benchmarks import austen
from fedlab_widgets.parts.task.language import mean_loss
from fedlab_widgets.readers.text.tokenizer import tokenizer_of
from fedlab_widgets.runs.export import new_rows

from ...tiny_language import tiny_model, tiny_texts

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not find_spec("peft"), reason="needs the extra llm")]
TRAIN, TEST = tiny_texts(16), tiny_texts(40, seed=1)
CLIENTS = ["ann", "bo"] * 8


@pytest.fixture(scope="module")
def models(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("huggingface_hub.constants.HF_HUB_OFFLINE", True)
        yield {kind: tiny_model(tmp_path_factory.mktemp(kind), kind, layers=1, chat=kind == "llama")
               for kind in ("gpt2", "llama", "bert")}


def experiment(task, adapter=fl.LoRA, path=None, **changes):
    net = fl.HuggingFace(path=path or task.tokenizer)
    return fl.Experiment(task=task, net=adapter(of=net) if adapter else net, rounds=1,
                         local=fl.AdamW(lr=0.02, steps=2, batch=4)).changed(**changes)


def run(e, folder, **options):
    return fl.run(e, out=folder / "run", progress=False, workers=1, **options)


def language(path, **options):
    return fl.from_texts(TRAIN, client=CLIENTS, tokenizer=path, test=TEST, **options)


def chat(path, **options):
    return fl.from_texts(TRAIN, responses=TRAIN[::-1], client=CLIENTS, tokenizer=path, test=(TEST, TEST[::-1]),
                         **options)


def labelled(path):
    def labels(texts):
        return ["cat" if "cat" in text else "none" for text in texts]
    return fl.from_texts(TRAIN, labels(TRAIN), CLIENTS, tokenizer=path, test=(TEST, labels(TEST)))


@pytest.mark.parametrize("read, adapter", [
    pytest.param(read, adapter, marks=() if i == j else pytest.mark.release)
    for i, read in enumerate([language, chat, labelled]) for j, adapter in enumerate([None, fl.LoRA, fl.SoftPrompt])])
def test_a_model_is_rebuilt_and_exported_without_the_texts(read, adapter, models, tmp_path, monkeypatch):
    done = run(experiment(read(models["bert" if read is labelled else "llama"]), adapter), tmp_path)

    def results(folder):
        stored = fl.open_run(done.path)
        files = {file.name: file.read_bytes() for file in stored.save_model(tmp_path / folder).glob("*.safetensors")}
        use = stored.predict_proba(TEST).tolist() if read is labelled else fl.write(stored, "the cat", 5)
        return stored.model().state_dict(), files, use

    weights, *expected = results("with")
    monkeypatch.delitem(ROWS, done.experiment.task.sha256)
    rebuilt, *found = results("without")
    torch.testing.assert_close(rebuilt, weights, rtol=0, atol=0)
    assert found == expected and found[0]


def their_loss(model, tokenizer, texts, responses=None):
    """The loss of one padded batch, as `transformers` computes it."""
    tokenizer.pad_token, prompts = tokenizer.eos_token, [0] * len(texts)
    if responses:
        asks = [[{"role": "user", "content": text}] for text in texts]
        prompts = [len(tokenizer.apply_chat_template(ask, add_generation_prompt=True)["input_ids"]) for ask in asks]
        texts = [tokenizer.apply_chat_template([*ask, {"role": "assistant", "content": response}], tokenize=False)
                 for ask, response in zip(asks, responses, strict=True)]
    batch = tokenizer(texts, padding=True, return_tensors="pt")
    counted = batch.attention_mask.bool() & (torch.arange(batch.input_ids.shape[1]) >= torch.tensor(prompts)[:, None])
    return model.eval()(**batch, labels=batch.input_ids.masked_fill(~counted, -100)).loss


def theirs(path, auto="AutoModelForCausalLM"):
    import transformers as hf

    return getattr(hf, auto).from_pretrained(path), hf.AutoTokenizer.from_pretrained(path)


def notes(done):
    return " ".join(event.text for event in done.events if isinstance(event, Warned))


# --- the objective ----------------------------------------------------------------------------------------------------

@pytest.mark.parametrize("kind, responses", [("gpt2", None), ("llama", TRAIN[::-1])])
def test_a_training_step_is_that_of_transformers(models, tmp_path, monkeypatch, kind, responses):
    monkeypatch.setattr("fedlab_widgets.readers.text.token_source.CPU_TOKENS", 100)   # several micro-batches
    task = fl.from_texts(TRAIN, responses=responses, tokenizer=models[kind], test=0, validation=0)
    done = run(experiment(task, None, partition=fl.IID(clients=1), local=fl.SGD(lr=0.5, batch=None),
                          evaluate=fl.Evaluation(readings=(fl.Accuracy(), fl.Writing(length=1)))), tmp_path)
    model, tokenizer = theirs(models[kind])
    (loss := their_loss(model, tokenizer, TRAIN, responses)).backward()
    assert done.history.train_loss[0] == pytest.approx(loss.item(), abs=1e-5)
    for ours, weight in zip(done.model().parameters(), model.parameters(), strict=True):
        torch.testing.assert_close(ours, weight - 0.5 * weight.grad, atol=1e-5, rtol=0)


@pytest.fixture(scope="module", params=["gpt2", "llama"])
def tuned(request, models, tmp_path_factory):
    """A LoRA run of two rounds, its export, and the responses of its test set."""
    folder, chats = tmp_path_factory.mktemp("tuned"), request.param == "llama"
    done = run(experiment((chat if chats else language)(models[request.param]), rounds=2, **{"evaluate.every": 2}),
               folder)
    return done, done.save_model(folder / "adapter"), TEST[::-1] if chats else None


def test_perplexity_before_and_after_is_that_of_peft_with_the_saved_adapter(tuned):
    from peft import PeftModel

    done, adapter, responses = tuned
    model, tokenizer = theirs(done.experiment.task.tokenizer)
    before = their_loss(model, tokenizer, TEST, responses).item()
    after = their_loss(PeftModel.from_pretrained(model, adapter, torch_device="cpu"), tokenizer, TEST, responses).item()
    last, start = done.history.iloc[-1], next(event for event in done.events if isinstance(event, Started))
    assert last.loss == pytest.approx(after, abs=1e-5) and last.perplexity == pytest.approx(math.exp(after), rel=1e-5)
    assert math.log(start.baseline) == pytest.approx(before, abs=1e-5) and after < before - 1e-3
    assert mean_loss(done.model(), done.experiment.task.load().test_x) == pytest.approx(after, abs=1e-5)


def test_it_writes_what_generate_writes_and_records_a_sample(tuned):
    from peft import PeftModel

    done, adapter, chats = tuned
    model, tokenizer = theirs(done.experiment.task.tokenizer)
    given = tokenizer.apply_chat_template([{"role": "user", "content": "the cat"}], add_generation_prompt=True,
                                          return_tensors="pt") if chats else tokenizer("the cat", return_tensors="pt")
    ids = PeftModel.from_pretrained(model, adapter, torch_device="cpu").generate(
        **given, max_new_tokens=8, do_sample=False, pad_token_id=0, suppress_tokens=range(len(tokenizer), 320))[0]
    expected = tokenizer.decode(ids[given["input_ids"].shape[1] if chats else 0:], skip_special_tokens=True)
    assert fl.write(done, "the cat", 8, temperature=0) == (expected.strip() if chats else expected)
    shown = next(event for event in done.events if isinstance(event, Shown)).views["writing"]["values"]
    assert [when for when, _ in shown] == ["before training", "after round 2"]


def test_the_base_model_is_held_once_and_not_stored(tuned):
    done = tuned[0]
    world = toy.plan_of(done.experiment).world
    copy = world.module(done.tensor("model"), train=True)
    world.task.batch_loss(copy((batch := world.shards.batch(torch.arange(3)))[0]), batch[1], world.data).backward()
    for (name, weight), shared in zip(copy.named_parameters(), world.net.parameters(), strict=True):
        assert ("lora_" in name) == (weight.grad is not None) == (weight is not shared) == (name in world.layout.names)
    assert done.tensor("model").numel() == world.layout.total < 1000
    assert sum(file.stat().st_size for file in done.path.glob("s*.safetensors")) < 40_000


def test_evaluation_never_holds_more_than_a_small_batch_of_logits(models):
    plan, sizes = toy.plan_of(experiment(language(models["gpt2"]), None)), []
    hook = plan.world.net.model.lm_head.register_forward_hook(lambda _, x, out: sizes.append(out.shape[:2].numel()))
    from fedlab_widgets.engine.metrics.scoring import baseline

    baseline(plan.world)
    hook.remove()
    assert len(sizes) > 1 and max(sizes) <= 256


@pytest.mark.parametrize("kind, adapter", [("bert", None), ("gpt2", fl.LoRA),
                                           pytest.param("bert", fl.LoRA, marks=pytest.mark.release),
                                           pytest.param("llama", None, marks=pytest.mark.release)])
def test_classification_is_that_of_transformers(models, tmp_path, kind, adapter):
    import transformers as hf
    from peft import PeftModel

    done = run(experiment(labelled(models[kind]), adapter), tmp_path)
    folder = done.save_model(tmp_path / "saved")
    about, auto = json.loads((folder / "model.json").read_text()), hf.AutoModelForSequenceClassification
    model = PeftModel.from_pretrained(auto.from_pretrained(about["base_model"], pad_token_id=about["pad_token_id"]),
                                      folder, torch_device="cpu") if adapter else auto.from_pretrained(folder)
    batch = hf.AutoTokenizer.from_pretrained(folder)(TEST, padding=True, return_tensors="pt")
    out = model.eval()(**batch, labels=torch.tensor([int("cat" not in text) for text in TEST]))
    assert done.history.loss[0] == pytest.approx(out.loss.item(), abs=1e-5) and "lacks" not in notes(done)
    assert done.predict(TEST).tolist() == [("cat", "none")[i] for i in out.logits.argmax(1)]
    assert new_rows.predict(TEST, folder, probabilities=True) == pytest.approx(done.predict_proba(TEST), abs=1e-5)
    with pytest.raises(fl.BadInput, match="trains a classifier"):
        fl.write(done)


def test_micro_batches_add_up_to_a_classifiers_loss(models, monkeypatch):
    monkeypatch.setattr("fedlab_widgets.readers.text.token_source.CPU_TOKENS", 40)
    world = toy.plan_of(experiment(labelled(models["gpt2"]), None)).world
    pieces = [*world.task.micro_batches(*(whole := world.data.test_x.load())), (*whole, -1)]
    assert len(pieces) > 5 and abs(sum(weight * world.task.batch_loss(call(world.net, x), y, world.data).item()
                                       for x, y, weight in pieces)) < 1e-6


def test_a_long_text_is_cut_so_that_every_token_is_predicted_once(models):
    text = " ".join(TRAIN)
    x, y = fl.from_texts([text], tokenizer=models["gpt2"], context=7, test=0).load().x.load()
    assert x.shape[1] == 7 and y[y >= 0].tolist() == tokenizer_of("", models["gpt2"])(text)["input_ids"][1:]


def test_austen_has_the_true_objective_and_saved_specs_keep_theirs(models, monkeypatch):
    monkeypatch.setattr(austen, "read_austen", lambda: {"Emma": [" ".join(TEST)] * 2})
    e = experiment(fl.Austen(tokenizer=models["gpt2"], context=8), None, partition="natural")
    world = toy.plan_of(e).world
    x, y = world.data.test_x.load()
    windows = torch.cat([x, y[:, -1:]], 1)
    assert mean_loss(world.net, world.data.test_x) == pytest.approx(
        theirs(models["gpt2"])[0](windows, labels=windows).loss.item(), abs=1e-5)
    saved = json.loads(e.to_json())
    saved["task"]["common_tokens"] = 255
    old = toy.plan_of(fl.Experiment.from_json(json.dumps(saved)))
    assert old.world.data.kind == "classification" and "reduced objective" in " ".join(old.notes)


def test_token_arrays_use_the_whole_vocabulary_and_saved_specs_keep_their_labels(models, tmp_path):
    x = np.random.default_rng(0).integers(2, 99, (30, 5))
    e = experiment(fl.from_arrays(x, np.where(x[:, 0] > 50, "a", "b")), path=models["gpt2"],
                   partition=fl.IID(clients=2), **{"local.lr": 1e-9})
    done, data, (model, tokenizer) = run(e, tmp_path), e.task.load(), theirs(models["gpt2"])
    due = torch.tensor(tokenizer.convert_tokens_to_ids(["a", "b"]))[data.test_y]
    true = torch.nn.functional.cross_entropy(model(data.test_x.long()).logits[:, -1], due)
    assert done.history.loss[0] == pytest.approx(true.item(), abs=1e-5) and fl.write(done, "the", 2).startswith("the")
    saved = json.loads(e.to_json())
    del saved["net"]["of"]["softmax"]
    old = toy.plan_of(fl.Experiment.from_json(json.dumps(saved)))
    assert old.world.net(data.x[:1]).shape == (1, 2) and "over the task's 2 labels only" in " ".join(old.notes)


def test_whole_numbers_as_labels_are_token_ids_unless_they_also_spell_tokens(models):
    x = np.random.default_rng(0).integers(2, 99, (30, 5))
    spelled = tokenizer_of("", models["gpt2"]).convert_tokens_to_ids

    def made(labels, **changes):
        return experiment(fl.from_arrays(x, labels * 15), None, models["gpt2"], partition=fl.IID(clients=2), **changes)

    def tokens(e):
        return toy.plan_of(e).world.net.labels[:2].tolist()

    assert tokens(made([7, 120])) == [7, 120] and tokens(made([0, 1])) == spelled(["0", "1"])
    assert tokens(made([3, 7], **{"net.numeric_labels": "ids"})) == [3, 7]
    with pytest.raises(fl.BadInput, match="numeric_labels"):
        tokens(made([3, 7]))
    saved = json.loads(made([3, 7]).to_json())
    del saved["net"]["numeric_labels"]
    assert tokens(fl.Experiment.from_json(json.dumps(saved))) == spelled(["3", "7"])


@pytest.mark.filterwarnings("ignore:.*texts were truncated to context = 12")
def test_pairs_are_classified_as_in_transformers(models, tmp_path):
    import transformers as hf
    from tokenizers.processors import TemplateProcessing

    path = str(shutil.copytree(models["bert"], tmp_path / "model"))
    tokenizer = hf.AutoTokenizer.from_pretrained(path, model_input_names=["input_ids", "token_type_ids",
                                                                          "attention_mask"], pad_token="<|end|>")
    tokenizer.backend_tokenizer.post_processor = TemplateProcessing("$A", "$A <|end|> $B:1", [("<|end|>", 0)])
    tokenizer.save_pretrained(path)
    rows = {"premise": TEST, "hypothesis": TEST[::-1], "y": [0, 1] * 20}
    done = run(experiment(fl.from_texts(rows, "y", tokenizer=path, context=12, test=np.arange(40) < 20), None,
                          partition=fl.IID(clients=2)), tmp_path)
    batch = tokenizer(TEST[:20], TEST[::-1][:20], truncation=True, max_length=12, padding=True, return_tensors="pt")
    out = done.model().model(**batch, labels=torch.tensor(rows["y"][:20]))
    assert batch["token_type_ids"].any() and done.history.loss[0] == pytest.approx(out.loss.item(), abs=1e-5)
    assert done.predict(rows)[:20].tolist() == out.logits.argmax(1).tolist()


# --- the model's identity ---------------------------------------------------------------------------------------------

def test_changed_weights_are_refused_by_a_stored_run_and_used_by_a_new_one(models, tmp_path):
    path = str(shutil.copytree(models["gpt2"], tmp_path / "model"))
    e = experiment(labelled(path))
    done = run(e, tmp_path)
    tiny_model(path, layers=1, seed=1)
    for use in (lambda: done.predict(TEST), lambda: done.resume(rounds=2), lambda: done.save_model(tmp_path / "m")):
        with pytest.raises(fl.BadInput, match=f"net.path = '{path}' has changed since this run began"):
            use()
    with pytest.warns(UserWarning, match="has changed"):
        new = done.model(strict=False)
    assert torch.equal(new.net.model.get_input_embeddings().weight, theirs(path)[0].get_input_embeddings().weight)


def test_a_hub_name_is_downloaded_in_steps_and_named_by_the_adapter(models, tmp_path, monkeypatch):
    repo, asked = tmp_path / "cache" / "models--org--tiny", []

    def download(name, revision, allow_patterns, ignore_patterns):
        asked.append("model.safetensors" in allow_patterns)
        (repo / "refs").mkdir(parents=True, exist_ok=True)
        (repo / "refs" / "main").write_text("a" * 40)
        return shutil.copytree(models["gpt2"], repo / "snapshots" / ("a" * 40), dirs_exist_ok=True,
                               ignore=None if asked[-1] else shutil.ignore_patterns("*.safetensors"))

    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_CACHE", str(tmp_path / "cache"))
    with pytest.raises(fl.BadInput, match="'org/tiny' is neither a folder .* cannot be downloaded .* the network"):
        labelled("org/tiny")
    monkeypatch.setattr("huggingface_hub.snapshot_download", download)
    with monkeypatch.context() as patch, pytest.raises(fl.BadInput, match="does not fit in memory"):
        patch.setattr("fedlab_widgets.parts.net.hugging_face.free", lambda device: 1000)
        run(experiment(labelled("org/tiny")), tmp_path)
    assert asked == [False]
    folder = run(experiment(labelled("org/tiny")), tmp_path).save_model(tmp_path / "adapter")
    assert json.loads((folder / "adapter_config.json").read_text())["base_model_name_or_path"] == "org/tiny"
    assert asked == [False, True] and not [f for f in folder.rglob("*.*") if str(tmp_path).encode() in f.read_bytes()]


# --- bad input --------------------------------------------------------------------------------------------------------

@pytest.mark.parametrize("texts, options, said", [
    ([*TRAIN, "", " \n", None, math.nan, "a"], {}, r"5 of 21 texts were dropped as empty or a single token.*\[16\]"),
    (TRAIN, {"client": [None, *CLIENTS[1:]]}, "1 of 16 texts were dropped as their client is missing"),
    (TRAIN, {"labels": CLIENTS, "context": 4}, "1[56] of 16 texts were truncated to context = 4"),
    (["a", "a", TRAIN[0] * 9], {"responses": ["a", "", "a"], "context": 60}, None),
    (["a", "a"], {"responses": ["a", TRAIN[0] * 9], "context": 30}, "1 of 2 texts were truncated")])
def test_empty_and_long_texts(models, texts, options, said):
    with pytest.warns(UserWarning, match=said) if said else pytest.raises(
            fl.BadInput, match=r"give 1 \(2 of 3 texts were dropped .* increase context"):
        fl.from_texts(texts, tokenizer=models["llama"], **options)


@pytest.mark.parametrize("make, said", [
    (lambda m: fl.from_texts(TRAIN), "tokenizer is missing"),
    (lambda m: language(m["gpt2"], context=1), "context = 1 is not allowed"),
    (lambda m: fl.from_texts(TRAIN, ["x"] * 16, tokenizer=m["gpt2"]), "only one class"),
    (lambda m: fl.from_texts([[1, 2], [3, 999]], tokenizer=m["gpt2"]), "outside the tokenizer's range"),
    (lambda m: fl.from_texts(TRAIN, CLIENTS, tokenizer=m["gpt2"], end_token=True), "end_token needs plain texts"),
    (lambda m: fl.from_texts(TRAIN, CLIENTS, tokenizer=m["gpt2"], test=TEST), r"give \(texts, labels\)"),
    (lambda m: fl.Experiment(task=language(m["gpt2"])), "net = MLP cannot read the tokens of task = Texts"),
    (lambda m: experiment(language(m["gpt2"]), attack="label_flip"), "needs one class label per sample"),
    (lambda m: toy.plan_of(experiment(language(m["bert"]))), "bert, which is not a causal language model"),
    (lambda m: toy.plan_of(experiment(fl.from_texts([" ".join(TEST)] * 2, client=[0, 1], tokenizer=m["gpt2"]))),
     "task.context = 256 exceeds the context length .* at most 128")])
def test_refusals(models, make, said):
    with pytest.raises(fl.BadInput, match=said):
        make(models)


def test_a_context_that_cannot_fit_is_refused_before_training(models, tmp_path, monkeypatch):
    monkeypatch.setattr("fedlab_widgets.engine.execution.memory_check.free", lambda device: 50_000)
    with pytest.raises(fl.BadInput, match=r"task.context = \d+ does not fit: .* a shorter context"):
        run(experiment(language(models["gpt2"])), tmp_path)


def test_no_client_vanishes_into_the_test_set(models):
    data = fl.from_texts(TRAIN, client=range(16), tokenizer=models["gpt2"], test=0.5).load()
    assert data.client.tolist() == list(range(16))


# --- files, the form, and other places to run -------------------------------------------------------------------------

@pytest.fixture
def folder(tmp_path):
    for name, texts in (("ann", TRAIN), ("bo", TEST)):
        (tmp_path / "texts" / name).mkdir(parents=True)
        (tmp_path / "texts" / name / "diary.txt").write_text("\n".join(texts))
    return tmp_path / "texts"


def test_files_resume_exactly_unless_they_changed(models, folder, tmp_path):
    e = experiment(fl.TextFiles(path=str(folder), tokenizer=models["gpt2"], context=32), rounds=2,
                   evaluate=fl.Evaluation(readings=(fl.Accuracy(), fl.Writing(length=1))))
    whole, half = run(e, tmp_path / "whole"), run(e.changed(rounds=1), tmp_path / "half")
    assert torch.equal(half.resume(rounds=2, progress=False).tensor("model"), whole.tensor("model"))
    assert whole.clients.name.tolist() == ["ann", "bo"]
    (folder / "ann" / "more.txt").write_text("a cat sat")
    with pytest.raises(fl.BadInput, match="task.path = .* has changed"):
        half.resume(rounds=3)
    assert fl.write(half, "a", 1)


def test_the_form_needs_the_models_name_once(models, folder):
    from fedlab_widgets.widgets.state.settings.settings import Settings

    form = Settings(fl.Experiment())
    for path, value in (("task", "text_files"), ("task.path", str(folder)), ("task.tokenizer", models["llama"])):
        assert form.submit({path: value}) == ""
    assert form.experiment.net.of.path == models["llama"] and form.experiment.partition == fl.Natural()
    assert form.submit({"net.of.path": models["gpt2"]}) == "" and form.experiment.task.tokenizer == models["gpt2"]


def test_the_column_client_gives_the_clients_in_code_and_in_the_form(models, tmp_path):
    from fedlab_widgets.widgets.state.settings.settings import Settings

    (path := tmp_path / "a.jsonl").write_text("\n".join(
        json.dumps({"text": text, "client": client, "id": 1}) for text, client in zip(TRAIN, CLIENTS, strict=True)))
    e = experiment(fl.TextFiles(path=str(path), tokenizer=models["gpt2"]))
    assert e.partition == fl.Natural() and e.task.report.clients == ("ann", "bo") and e.task.report.unused == ("id",)
    assert "'id'" in (said := " ".join(toy.plan_of(e).notes)) and "2 clients" not in said
    assert "2 clients" in " ".join(toy.plan_of(e.changed(partition=fl.IID(clients=3))).notes)
    form = Settings(fl.Experiment())
    for name, value in (("task", "text_files"), ("task.path", str(path))):
        assert form.submit({name: value}) == ""
    assert form.experiment.partition == fl.Natural()
    (tmp_path / "b.txt").write_text(TRAIN[0])
    assert form.submit({"task.path": str(tmp_path / "b.txt")}) == "" and form.experiment.partition != fl.Natural()


def test_runs_of_version_0_5_keep_their_samples(models, tmp_path):
    for name in ("train", "test"):
        (tmp_path / f"{name}.jsonl").write_text(json.dumps({"context": "a", "question": name, "answer": "the cat"}))
    saved = json.loads(experiment(fl.TextFiles(path=str(tmp_path), tokenizer=models["llama"], test_share=0)).to_json())
    del saved["task"]["reader"]
    old = fl.Experiment.from_json(json.dumps(saved)).task
    same = fl.from_texts({"prompt": ["test", "train"], "completion": ["the cat"] * 2, "client": ["test", "train"]},
                         tokenizer=models["llama"], test=0)
    assert old.report.clients == ("test", "train") and "task.reader" in old.report.notes[0]
    assert torch.equal(old.load().x.load()[0], same.load().x.load()[0])
    stored = fl.from_texts(TRAIN, responses=TRAIN, tokenizer=models["llama"]).sha256
    task = fl.from_texts({"question": TRAIN, "answer": TRAIN, "context": TRAIN}, tokenizer=models["llama"])
    assert task.sha256 != stored and same_data(task, stored)


@pytest.mark.release
@pytest.mark.filterwarnings("ignore")
def test_text_files_hold_out_marked_texts_and_keep_those_without_a_group_unless_0_9_stored_them(models, tmp_path):
    rows = [{"text": f"the cat {i}", "mood": ["bad", "good"][i % 2], "sex": None if i == 0 else "fm"[i % 4 // 2],
             "split": ["train", "train", "train", "val", "test"][i // 4]} for i in range(20)]
    (path := tmp_path / "a.jsonl").write_text("\n".join(map(json.dumps, rows)))
    task = fl.TextFiles(path=str(path), tokenizer=models["llama"], label_column="mood", group_column="sex")
    now = task.load()
    assert (len(now.training_rows), int(now.is_validation.sum()), now.validation, now.favourable) == (12, 4, 0, None)
    then = fl.Experiment.from_json(json.dumps(json.loads(experiment(task).to_json()) | {"schema": 1})).task.load()
    assert (len(then.training_rows), then.is_validation, then.validation, then.favourable) == (15, None, 0.2, 1)


def test_a_hugging_face_dataset(models):
    datasets = pytest.importorskip("datasets")
    train, test = (datasets.Dataset.from_dict({"review": texts, "label": [0, 1] * (len(texts) // 2)}).cast_column(
        "label", datasets.ClassLabel(names=["bad", "good"])) for texts in (TRAIN, TEST))
    task = fl.from_texts(datasets.DatasetDict(train=train, test=test), "label", column="review",
                         tokenizer=models["bert"])
    assert task.labels == ("bad", "good") and task.load().test_y.tolist() == [0, 1] * 20


@pytest.mark.release
def test_another_process_resumes_from_the_folder_alone(models, tmp_path, python):
    e = experiment(chat(models["llama"], keep_rows=True), rounds=2)
    whole, half = run(e, tmp_path / "whole"), run(e.changed(rounds=1), tmp_path / "half")
    python(f"import fedlab_widgets as fl; fl.open_run({str(half.path)!r}).resume(rounds=2, progress=False)")
    assert torch.equal(fl.open_run(half.path).tensor("model"), whole.tensor("model"))


@pytest.mark.release
@pytest.mark.parametrize("make, kind", [(language, "gpt2"), (labelled, "bert")])
def test_what_peft_cannot_express_is_exported_as_a_graph(models, tmp_path, make, kind):
    done = run(experiment(make(models[kind]), lambda of: fl.Bottleneck(of=of, layers=("*.c_proj", ) if kind == "gpt2"
                                                                       else ("*.output.dense",))), tmp_path)
    graph = torch.export.load(done.save_model(tmp_path / "saved") / "model.pt2").module()
    x = done.experiment.task.load().test_x[:3].load()[0]
    torch.testing.assert_close(graph(getattr(x, "value", x)), call(done.model(), x))


@pytest.mark.release
@pytest.mark.parametrize("changes", [
    {"local": fl.PrivateSGD(noise_multiplier=1.0, batch=4)}, {"precision": "bf16-mixed"}, {"encode": "top_k"},
    {"local": fl.SGD(correct=(fl.Proximal(),))}, {"personalise": "fine_tune"}, {"aggregate": "median"},
    {"probe": "membership_inference"}], ids=str)
def test_other_methods_run_on_text(models, tmp_path, changes):
    done = run(experiment(language(models["gpt2"]), **changes), tmp_path)
    assert done.status == "finished" and 1 < done.history.perplexity[0] < 1000


@pytest.mark.release
def test_a_users_own_model_and_training_function(models, tmp_path):
    def train(model, loader, client):
        optimiser = torch.optim.SGD(model.parameters(), lr=0.1)
        for x, y in loader:
            optimiser.zero_grad()
            torch.nn.functional.cross_entropy(model(x).logits.transpose(1, 2), y).backward()
            optimiser.step()

    model, tokenizer = theirs(models["llama"])
    done = run(fl.Experiment(task=language(models["llama"]), net=model, local=train, rounds=1), tmp_path)
    assert done.history.loss[0] == pytest.approx(their_loss(done.model(), tokenizer, TEST).item(), abs=1e-5)


@pytest.mark.release
def test_on_ray(models, tmp_path, ray_home, monkeypatch):
    monkeypatch.setenv("RAY_USAGE_STATS_ENABLED", "0")
    ray = pytest.importorskip("ray")
    e = experiment(chat(models["llama"]))
    ray.init("local", num_cpus=1, include_dashboard=False, object_store_memory=80 * 2**20, _temp_dir=ray_home)
    try:
        there = fl.run(e, out=tmp_path / "ray", progress=False, executor=fl.Ray())
    finally:
        ray.shutdown()
    assert torch.equal(there.tensor("model"), run(e, tmp_path).tensor("model"))


@pytest.mark.filterwarnings("ignore")
def test_numbers_and_encodings_follow_the_rules_for_tables(models, tmp_path):
    path = models["bert"]
    file, ages = tmp_path / "notes.csv", [-1, *range(18, 48)]
    file.write_text("text,age\n" + "".join(f"Москва и Казань {age},{age}\n" for age in ages), "cp1251")
    task = fl.from_texts(file, "age", tokenizer=path, unlabelled=-1, encoding="cp1251")
    assert (task.kind, task.shape) == ("regression", (30,))
    stored = fl.from_texts(file, "age", tokenizer=path, unlabelled=-1, kind="classification", encoding="cp1252")
    assert len(stored.labels) == 30 and same_data(task, stored.sha256)
    file.write_text(file.read_text("cp1251"), "utf-8")
    files = fl.TextFiles(path=str(file), tokenizer=str(path), label_column="age")
    assert any("fl.from_texts" in note for note in files.report.notes)
