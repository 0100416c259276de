"""Models of transformers by hub name and folder, whatever their files are called and wherever their settings are."""

import hashlib
import json
import shutil
from importlib.util import find_spec
from pathlib import Path
from urllib.parse import quote

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contrib.prompts.frozen_models import frozen_model
from fedlab_widgets.core.user_code.file_digest import file_fingerprints
from fedlab_widgets.parts.net.hugging_face import longest_row
from fedlab_widgets.readers.text.tokenizer import pad_id, tokenizer_of
from fedlab_widgets.runs.store.external_files import check_unchanged

from ...tiny_language import TEMPLATE, tiny_model

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not find_spec("peft"), reason="needs the extra llm")]
NAME, INDEX = "example/tiny", "model.safetensors.index.json"
SIZES = {"vocab_size": 320, "hidden_size": 16, "num_hidden_layers": 1, "num_attention_heads": 2,
         "intermediate_size": 16}
UNWANTED = ("pytorch_model.bin", "tokenizer.py", "vocab.pkl", "modeling.py", "consolidated.safetensors",
            "original/tokenizer.model", "tokenizer/vocab.json", "onnx/config.json")


@pytest.fixture(scope="module")
def original(tmp_path_factory):
    return tiny_model(tmp_path_factory.mktemp("llama"), "llama", layers=1, chat=True)


@pytest.fixture
def folder(original, tmp_path):
    return Path(shutil.copytree(original, tmp_path / "model"))


def write(file, content):
    file.parent.mkdir(exist_ok=True)
    file.write_text(content if isinstance(content, str) else json.dumps(content))


def configure(folder, **changes):
    write(folder / "config.json", json.loads((folder / "config.json").read_text()) | changes)


def shard(folder, *names, index=INDEX):
    """Divide the weights among files. Without an index there is one."""
    from safetensors.torch import load_file, save_file

    weights = {key: value.clone() for key, value in load_file(folder / "model.safetensors").items()}
    (folder / "model.safetensors").unlink()
    where = {key: names[i % len(names)] for i, key in enumerate(weights)}
    for name in names:
        (folder / name).parent.mkdir(exist_ok=True)
        save = save_file if name.endswith(".safetensors") else torch.save
        save({key: weights[key] for key in weights if where[key] == name}, folder / name)
    if index:
        write(folder / index, {"metadata": {}, "weight_map": where})
    if index != INDEX:
        configure(folder, transformers_weights=index or names[0])


def publish(hub, folder):
    """Serve a folder as NAME, beside files that nobody should fetch. Returns a function that lists those fetched."""
    files = dict.fromkeys(UNWANTED, b"unwanted") | {
        file.relative_to(folder).as_posix(): file.read_bytes() for file in folder.rglob("*") if file.is_file()}
    commit = hub.commit = "a" * 40
    about = json.dumps({"id": NAME, "sha": commit, "siblings": [{"rfilename": name} for name in files]}).encode()
    tree = [{"type": "file", "path": name, "size": len(data), "oid": hashlib.sha1(data).hexdigest()}
            for name, data in files.items()]
    hub.files |= {f"/api/models/{NAME}{end}": about for end in ("", "/revision/main", f"/revision/{commit}")}
    hub.files[f"/api/models/{NAME}/tree/{commit}"] = json.dumps(tree).encode()
    paths = {f"/{NAME}/resolve/{commit}/{quote(name)}": name for name in files}
    hub.files |= {path: files[name] for path, name in paths.items()}
    return lambda: {paths[path] for _, path in hub.requests if path in paths}


def built(path, classes=0):
    return fl.HuggingFace(path=str(path)).build(torch.Size([]), classes)


def phobert(folder):
    """Beside tokenizer.json, as in the published model."""
    write(folder / "vocab.txt", "".join(f"{letter}@@ 1\n{letter} 1\n" for letter in "act") + "at 1\n")
    write(folder / "bpe.codes", "a t</w> 1\n")
    write(folder / "tokenizer_config.json", {"tokenizer_class": "PhobertTokenizer"})
    configure(folder, model_type="roberta")


def only(folder, model_type, files):
    for file in folder.glob("tokenizer*"):
        file.unlink()
    for name, content in (files | {"config.json": {"model_type": model_type}}).items():
        write(folder / name, content)


LAYOUTS = {"qwen": (("model.safetensors-00001-of-00002.safetensors", "model.safetensors-00002-of-00002.safetensors"),
                    INDEX),
           "usual": (("model-00001-of-00002.safetensors", "model-00002-of-00002.safetensors"), INDEX),
           "subfolder": (("weights/a.safetensors", "weights/b.safetensors"), INDEX),
           "brackets": (("layers [0].safetensors", "layers [1].safetensors"), INDEX),
           "named file": (("tuned.safetensors",), None),
           "named index": (("a.safetensors", "b.safetensors"), "tuned.safetensors.index.json")}
TOKENIZERS = {
    "bpe.codes": phobert,
    "prophetnet.tokenizer": lambda f: only(f, "prophetnet", {
        "prophetnet.tokenizer": "[PAD]\n[CLS]\n[SEP]\n[UNK]\n[MASK]\n[X_SEP]\nthe\ncat\n"}),
    "emoji.json": lambda f: only(f, "gpt_neox_japanese", {
        "vocab.txt": "\n".join(["<|endoftext|>", "<|startoftext|>", *"cat"]),
        "emoji.json": {"emoji": {}, "emoji_inv": {}}}),
    "tokenizer_config.json": lambda f: only(f, "t5", {"tokenizer_config.json": {"tokenizer_class": "ByT5Tokenizer"}}),
    "additional_chat_templates/tool_use.jinja": lambda f: write(
        f / "additional_chat_templates" / "tool_use.jinja", f"tools {TEMPLATE}")}


@pytest.mark.parametrize("layout", LAYOUTS)
def test_the_weights_that_a_model_names_are_downloaded_and_no_others(hub, folder, original, layout):
    shard(folder, *LAYOUTS[layout][0], index=LAYOUTS[layout][1])
    fetched = publish(hub, folder)
    tokenizer_of("task.tokenizer", NAME)
    assert not [name for name in fetched() if name.endswith(".safetensors")]
    torch.testing.assert_close(built(NAME).state_dict(), built(original).state_dict(), rtol=0, atol=0)
    assert not fetched() & {*UNWANTED}
    hub.requests.clear()
    built(NAME)
    assert hub.requests == []


@pytest.mark.parametrize("number", [1, 2, 3])
@pytest.mark.parametrize("status", [429, 503])
def test_a_model_is_downloaded_from_a_busy_hub(hub, folder, original, status, number):
    publish(hub, folder)
    hub.busy = {number: status}
    torch.testing.assert_close(built(NAME).state_dict(), built(original).state_dict(), rtol=0, atol=0)
    assert not hub.busy


@pytest.mark.parametrize("file", TOKENIZERS)
def test_a_tokenizer_gets_the_files_that_its_class_reads(hub, folder, file):
    from transformers import AutoTokenizer

    TOKENIZERS[file](folder)
    fetched, theirs = publish(hub, folder), AutoTokenizer.from_pretrained(folder)
    ours = tokenizer_of("task.tokenizer", NAME)
    assert ours("cat").input_ids == theirs("cat").input_ids and ours.chat_template == theirs.chat_template
    assert file in fetched() and not fetched() & {*UNWANTED}
    hub.requests.clear()
    tokenizer_of("task.tokenizer", NAME)
    assert hub.requests == []


def test_a_cache_that_lacks_a_tokenizer_file_is_completed(hub, folder):
    from huggingface_hub import snapshot_download

    phobert(folder)
    publish(hub, folder)
    snapshot_download(NAME, allow_patterns=["config.json", "tokenizer*.json", "vocab.txt"])
    assert tokenizer_of("task.tokenizer", NAME).tokenize("cat") == ["c@@", "at"]


@pytest.mark.parametrize("names, index", [(("a.safetensors", "b.bin"), INDEX), (("a.ckpt",), INDEX),
                                          (("adapter_model.bin",), None)])
def test_pickled_weights_are_neither_downloaded_nor_loaded(hub, folder, names, index):
    shard(folder, *names, index=index)
    fetched = publish(hub, folder)
    for path in (folder, NAME):
        with pytest.raises(fl.BadInput, match="safetensors"):
            built(path)
    assert not fetched() & {*names}


def test_a_pickled_adapter_beside_the_weights_is_not_loaded(folder):
    from peft import LoraConfig, get_peft_model

    get_peft_model(built(folder).model, LoraConfig()).save_pretrained(folder, safe_serialization=False,
                                                                      save_embedding_layers=False)
    with pytest.raises(fl.BadInput, match="safetensors"):
        built(folder)


@pytest.mark.parametrize("index", ["", "[]", '{"weight_map": [1]}', '{"weight_map": {"a": 1}}', "{}"])
def test_a_damaged_index_is_refused(folder, index):
    shard(folder, "a.safetensors")
    write(folder / INDEX, index)
    assert file_fingerprints(fl.HuggingFace(path=str(folder)))
    with pytest.raises(fl.BadInput, match="no readable model"):
        built(folder)


@pytest.mark.parametrize("kind", [*LAYOUTS, *TOKENIZERS])
def test_a_change_of_any_file_that_is_read_is_refused(folder, tmp_path, kind):
    if kind in LAYOUTS:
        shard(folder, *LAYOUTS[kind][0], index=LAYOUTS[kind][1])
    else:
        TOKENIZERS[kind](folder)
    net, file = fl.HuggingFace(path=str(folder)), folder / (LAYOUTS[kind][0][-1] if kind in LAYOUTS else kind)
    write(tmp_path / "external.json", file_fingerprints(net))
    write(folder / "README.md", "not read")
    check_unchanged(tmp_path, net, strict=True)
    file.write_bytes(file.read_bytes() + b" ")
    with pytest.raises(fl.BadInput, match="has changed"):
        check_unchanged(tmp_path, net, strict=True)


def test_the_fingerprints_of_earlier_versions_still_match(folder, tmp_path):
    def digest(*names):
        return hashlib.sha256("".join(f"{name}\0{hashlib.sha256((folder / name).read_bytes()).hexdigest()}"
                                      for name in names).encode()).hexdigest()

    shard(folder, "a.safetensors")
    phobert(folder)
    net = fl.HuggingFace(path=str(folder))
    stored = {f"net.path = {net.path!r}": digest("config.json", INDEX),
              f"the tokenizer of net.path = {net.path!r}": digest(
                  "chat_template.jinja", "tokenizer.json", "tokenizer_config.json", "vocab.txt")}
    write(tmp_path / "external.json", stored)
    check_unchanged(tmp_path, net, strict=True)
    assert stored.items() <= file_fingerprints(net).items()


def nested(kind, **text):
    """A model whose text settings are in a configuration of their own."""
    import transformers as hf

    text = SIZES | {"num_key_value_heads": 2, "head_dim": 8, "layer_types": ["full_attention"]} | text
    torch.manual_seed(0)
    if kind == "gemma3":
        return hf.Gemma3ForConditionalGeneration(hf.Gemma3Config(
            text_config=text, vision_config=SIZES | {"image_size": 8, "patch_size": 4}, mm_tokens_per_image=4))
    return hf.Qwen3_5ForConditionalGeneration(hf.Qwen3_5Config(text_config=text, vision_config={
        "depth": 1, "hidden_size": 16, "intermediate_size": 16, "num_heads": 2, "out_hidden_size": 16,
        "num_position_embeddings": 16}))


@pytest.mark.parametrize("kind", ["gemma3", "qwen3_5"])
@pytest.mark.parametrize("pad", [None, 5])
def test_padding_does_not_change_a_class(folder, kind, pad):
    nested(kind, pad_token_id=pad).save_pretrained(folder)
    net, ids = built(folder, 2), torch.tensor([[7, 8, 9, 0, 0], [7, 8, 9, 10, 11]])
    batch = {"input_ids": ids.masked_fill(ids == 0, pad_id(net.tokenizer)), "attention_mask": (ids > 0).long()}
    torch.testing.assert_close(net(batch)[0], net(ids[:1, :3])[0])


@pytest.mark.parametrize("kind", ["gemma3", "qwen3_5"])
def test_the_context_is_that_of_the_text_configuration(folder, kind):
    nested(kind, max_position_embeddings=24).save_pretrained(folder)
    assert longest_row(built(folder, 2).model, "classifier") == frozen_model("net.path", str(folder)).longest == 24


@pytest.mark.parametrize("kind, pad, longest", [
    ("bert", 0, 20), ("roberta", 1, 18), ("roberta", 0, 19), ("mpnet", 1, 18), ("camembert", 1, 18), ("ibert", 1, 18),
    ("data2vec-text", 1, 18), ("esm", 1, 18), ("nystromformer", 1, 20)])
def test_the_advised_context_is_the_longest_that_runs(kind, pad, longest):
    import transformers as hf

    config = hf.AutoConfig.for_model(kind, **SIZES, max_position_embeddings=20, pad_token_id=pad)
    model = hf.AutoModelForMaskedLM.from_config(config)
    assert (longest_row(model, "classifier"), longest_row(model, "masked")) == (longest, longest - 2)
    model(torch.full((1, longest), 7))
    with pytest.raises((IndexError, RuntimeError)):
        model(torch.full((1, longest + 1), 7))


def test_a_decoder_without_a_start_token_begins_as_in_generate(folder):
    import transformers as hf

    sizes = SIZES | {"num_key_value_heads": 2, "head_dim": 8}
    model = hf.T5GemmaForConditionalGeneration(hf.T5GemmaConfig(encoder=sizes, decoder=sizes, vocab_size=320)).eval()
    model.save_pretrained(folder)
    net, ids = fl.HuggingFace(path=str(folder)).build(torch.Size([3]), 2), torch.tensor([[7, 8, 9]])
    theirs = model.generate(ids, max_new_tokens=1, output_logits=True, return_dict_in_generate=True).logits[0]
    torch.testing.assert_close(net(ids), theirs[:, :net.vocabulary])
