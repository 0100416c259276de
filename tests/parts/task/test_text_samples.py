"""Which tokens a text task trains on, and what its report says of the rest."""

import copy
import random
import warnings
from importlib.util import find_spec

import pytest

import fedlab_widgets as fl
from fedlab_widgets.readers.text import chat, text_tokens
from fedlab_widgets.readers.text.tokenizer import tokenizer_of

from ...tiny_language import TEMPLATE, tiny_model, tiny_texts

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not find_spec("peft"), reason="needs the extra llm")]
TEMPLATES = {
    "none": None, "usual": TEMPLATE,
    "closing": "{% for m in messages %}<{{ m.role }}>{{ m.content }}</s>{% endfor %}"
               "{{ '<assistant>' if add_generation_prompt else '<all done>' }}",
    "numbered": "{% for m in messages %}{{ loop.index }} {{ m.role }}:{{ m.content }};{% endfor %}"
                "{{ (messages | length + 1) ~ ' assistant:' if add_generation_prompt }}",
    "thinking": "{% for m in messages %}[{{ m.role }}]{{ m.content }};{% endfor %}"
                "{{ '[assistant]<think>' if add_generation_prompt }}",
    "tools": "{{ tools | tojson }}{% for m in messages if m.role != 'system' %}[{{ m.role }}{{ m.name }}]"
             "{{ m.content }}{% for c in m.tool_calls %}CALL {{ c.function.name }}{{ c.function.arguments | tojson }}"
             "{% endfor %};{% endfor %}{{ '[assistant]' if add_generation_prompt }}"}
TALK = [{"role": role, "content": text} for role, text in (
    ("system", "a dog"), ("user", "a"), ("assistant", "a"), ("user", "the cat"), ("assistant", "the cat"),
    ("user", "and"), ("assistant", "s"))]
AGENT = {"tools": [{"name": "lamp"}], "system": "Be brief", "id": 4, "messages": [
    {"role": "user", "name": "ann", "content": [{"type": "text", "text": "Light"}, {"type": "image", "url": "x"}]},
    {"role": "assistant", "content": "", "tool_calls": [
        {"id": "c1", "function": {"name": "lamp", "arguments": {"on": "yes"}}}]},
    {"role": "tool", "content": "it is lit", "tool_call_id": "c1"}, {"role": "critic", "content": "Slow"},
    {"role": "assistant", "content": "Wrong", "weight": 0}, {"role": "user", "content": "Again"},
    {"role": "assistant", "content": "Done", "weight": 1}]}


@pytest.fixture(scope="module")
def paths(tmp_path_factory):
    """A tokenizer's folder for each template."""
    tokenizer = copy.deepcopy(tokenizer_of("", tiny_model(tmp_path_factory.mktemp("model"), layers=1)))
    folders = {name: str(tmp_path_factory.mktemp(name)) for name in TEMPLATES}
    for name, folder in folders.items():
        tokenizer.chat_template = TEMPLATES[name]
        tokenizer.save_pretrained(folder)
    return folders


def made(record, path, **options):
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        task = fl.from_texts([record] * 2, tokenizer=path, test=0, **{"context": 1000} | options)
    assert [str(each.message) for each in caught] == [f"my texts: {note}" for note in task.report.warnings]
    return task


@pytest.mark.parametrize("template, form", [("none", " {}<|end|>"), ("usual", "{}<|end|>\n"), ("closing", "{}</s>"),
                                            ("numbered", "{};"), ("thinking", "{};")])
def test_each_response_and_its_end_mark_are_the_targets(paths, template, form):
    task = made(TALK, paths[template])
    expected = [form.format(text) for text in ("a", "the cat", "s")]
    expected[-1] += "<all done>" if template == "closing" else ""
    x, y = task.load().x.load()
    decode = tokenizer_of("", paths[template]).decode
    assert list(task.report.targets) == expected and decode(y[0][y[0] >= 0]) == "".join(expected)
    assert task.report.sample == decode([*x[0], y[0, -1]])


@pytest.mark.parametrize("template, targets", [
    ("tools", ('CALL lamp{"on": "yes"};', "Done;")),
    ("usual", ('{"name": "lamp", "arguments": {"on": "yes"}}<|end|>\n', "Done<|end|>\n"))])
def test_tool_calls_are_targets_and_turns_of_weight_0_are_not(paths, template, targets):
    report = made(AGENT, paths[template]).report
    assert report.targets == targets and all(text in report.sample for text in ("Wrong", '{"name": "lamp"}'))


def changes(value, path=()):
    """Copies of a record with one leaf changed, each with the keys that lead to it and the role of its message."""
    if not isinstance(value, (dict, list)):
        yield path, f"{value} mat" if isinstance(value, str) else 1 - value
        return
    for key, item in value.items() if isinstance(value, dict) else enumerate(value):
        if key in ("role", "from", "type"):
            continue
        name = key
        if key in ("content", "url"):   # these are reported by their role or type
            name = value.get("role", value.get("type"))
        for inner, changed in changes(item, (*path, name)):
            (other := copy.copy(value))[key] = changed
            yield inner, other


@pytest.mark.parametrize("template", ["none", "tools"])
@pytest.mark.parametrize("record, options", [
    (AGENT, {}), ({"text": "the cat", "title": "a", "client": "ann"}, {}),
    ({"instruction": "a", "input": "b", "context": "c", "output": "d", "text": "e", "history": [["f", "g"]]}, {}),
    ({"question": "a", "context": "b", "answers": {"text": ["c", "c"], "answer_start": [4]}, "url_": "d"}, {}),
    ({"prompt": "a", "chosen": "b", "rejected": "c"}, {"column": "prompt"}),
    ({"name": "n", "instruction": "a", "instances": [{"input": "b", "output": "c", "name": "m"}]}, {}),
    ({"premise": "a", "hypothesis": "b", "genre": "c", "label": 1}, {"labels": [0, 1]}),
    ({"input_ids": [5, 6, 7], "attention_mask": [1, 1, 1], "position_ids": [0]}, {})])
def test_each_part_of_a_record_changes_the_samples_or_is_named(paths, template, record, options):
    before = made(record, paths[template], **options).sha256
    for path, changed in changes(record):
        if "input_ids" in path:
            changed["input_ids"] = list(map(abs, changed["input_ids"]))
        task = made(changed, paths[template], **options)
        said = " ".join(task.report.warnings)
        name = next(key for key in reversed(path) if isinstance(key, str) and key != "text" or key is path[0])
        assert task.sha256 != before or (f"{name}'" in said or f"{name} messages" in said
                                         or name == "answers" and "answers" in said), path


def test_turns_that_have_no_loss_unexpectedly_are_named(paths):
    report = made([*TALK, {"role": "Bob", "content": "a"}], paths["usual"]).report
    assert len(report.notes) == 2 and "'bob'" in report.notes[0] and "2 of 2" in report.notes[1]


def test_token_ids_give_the_samples_of_their_text_and_an_end_token_can_follow(paths):
    text, path = " ".join(tiny_texts(3)), paths["none"]
    ids = tokenizer_of("", path)(text)["input_ids"]
    assert made(ids, path, context=8).sha256 == made(text, path, context=8).sha256
    assert made(text, path, end_token=True).sha256 == made([*ids, 0], path, end_token=True).sha256
    assert made(text, path, end_token=True).report.sample == f"{text}<|end|>"


@pytest.mark.parametrize("context", [64, 100_000])
def test_the_work_on_a_conversation_grows_with_what_is_kept(paths, monkeypatch, context):
    sizes, rendered, with_ends = [], chat.rendered, chat.with_ends
    tokenised = []
    monkeypatch.setattr(chat, "rendered", lambda t, m, **how: sizes.append(len(m)) or rendered(t, m, **how))
    monkeypatch.setattr(chat, "with_ends", lambda t, text: tokenised.append(len(text)) or with_ends(t, text))
    task = made(TALK[1:] * 50, paths["usual"], context=context)
    assert sum(sizes) < 2 * 8 * 300 and (max(tokenised) < 2000) == ("truncated" in str(task.report)) == (context == 64)


def trained(kind, text):
    """A tokenizer of one of the three families, which adds special tokens."""
    import transformers as hf
    from tokenizers import Tokenizer, models, normalizers, pre_tokenizers, processors, trainers

    model, split, trainer = {
        "bpe": (models.BPE(), pre_tokenizers.ByteLevel(), trainers.BpeTrainer),
        "wordpiece": (models.WordPiece(unk_token="?"), pre_tokenizers.BertPreTokenizer(), trainers.WordPieceTrainer),
        "unigram": (models.Unigram(), pre_tokenizers.Metaspace(), trainers.UnigramTrainer)}[kind]
    inner = Tokenizer(model)
    inner.normalizer, inner.pre_tokenizer = normalizers.NFKC(), split
    inner.train_from_iterator([text], trainer(vocab_size=90, special_tokens=["<s>", "</s>", "?"], show_progress=False))
    inner.post_processor = processors.TemplateProcessing("<s> $A </s>", special_tokens=[("<s>", 0), ("</s>", 1)])
    return hf.PreTrainedTokenizerFast(tokenizer_object=inner)


@pytest.mark.parametrize("kind", ["bpe", "wordpiece", "unigram"])
def test_a_text_in_pieces_has_the_tokens_of_the_whole(kind, monkeypatch):
    monkeypatch.setattr(text_tokens, "PIECE", 600)
    monkeypatch.setattr(text_tokens, "OVERLAP", 200)
    sizes, with_ends = [], text_tokens.with_ends
    monkeypatch.setattr(text_tokens, "with_ends", lambda t, text: sizes.append(len(text)) or with_ends(t, text))
    prose = "".join(text + random.Random(text).choice([" ", "\n\n", "  猫ﬁ😀 ", "</s>"]) for text in tiny_texts(150))
    tokenizer = trained(kind, prose)
    runs = prose[:999] + " " * 999 + "猫" * 700 + "a" * 1500 + prose
    for texts in (["a", prose, "the cat", "".join(prose.split())], [runs]):
        assert [ids.tolist() for ids in text_tokens.encoded(tokenizer, texts)] == tokenizer(texts)["input_ids"]
        assert len(texts) == 1 or max(sizes) < len(prose) / 3


def test_text_that_cannot_be_tokenised_in_the_free_memory_is_refused(paths, monkeypatch):
    monkeypatch.setattr("fedlab_widgets.core.machine.memory", lambda: (20_000_000, 20_000_000))
    with pytest.raises(fl.BadInput, match="memory"):
        fl.from_texts(["the cat " * 100_000], tokenizer=paths["none"])
