"""Reading texts from lists, tables, files and folders. No tokenizer is needed up to here."""

import json

import pandas as pd
import pytest

import fedlab_widgets as fl
from fedlab_widgets.readers.text.text_corpus import Columns, Tokens
from fedlab_widgets.readers.text.text_formats import Format
from fedlab_widgets.readers.text.text_input import read_corpus

EXCHANGE = [{"role": "user", "content": "Hi?"}, {"role": "assistant", "content": "Ho."}]


def read(texts, test=None, names=None, **columns):
    return read_corpus(texts, Columns(**columns), test, Format(names=names))


def turns(*pairs):
    return [{"role": role, "content": content} for role, content in pairs]


def write(folder, files):
    for name, content in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(content if isinstance(content, bytes) else content.encode())
    return folder


@pytest.mark.parametrize("texts", [
    {"ann": ["a", "b"], "bo": "c"},
    [{"text": "a", "client": "ann"}, {"text": "b", "client": "ann"}, {"text": "c", "client": "bo "}],
    {"text": ["a", "b", "c"], "client": ["ann", "ann", "bo"]},
    pd.DataFrame({"sentence": ["a", "b", "c"], "client": ["ann", "ann", "bo"]}, index=[7, 3, 5])])
def test_texts_by_client_in_memory(texts):
    corpus = read(texts)
    assert corpus.texts == ["a", "b", "c"] and corpus.values == {"client": ["ann", "ann", "bo"]}


@pytest.mark.parametrize("record", [
    {"messages": EXCHANGE}, EXCHANGE, {"prompt": "Hi?", "completion": "Ho."}, {"question": "Hi?", "answer": "Ho."},
    {"instruction": "Hi?", "input": "", "output": "Ho.", "text": "Below is an instruction"},
    {"prompt": EXCHANGE[:1], "completion": EXCHANGE[1:]}, {"prompt": "Hi?", "chosen": "Ho.", "rejected": "No."},
    {"prompt": "Hi?", "chosen": EXCHANGE}, {"chosen": EXCHANGE}, {"messages": EXCHANGE[:1], "chosen": EXCHANGE[1]},
    {"question": "Hi?", "answers": ["Ho.", "Hey."]}, {"question": "Hi?", "answers": {"text": ["Ho."], "start": [3]}},
    {"instruction": "Hi?", "instances": [{"input": "", "output": "Ho."}]}, {"input": "Hi?", "output": "Ho."},
    {"data": [{"paragraphs": [{"qas": [{"question": "Hi?", "answers": [{"text": "Ho."}]}]}]}]},
    {"messages": json.dumps(EXCHANGE)}, {"messages": str(EXCHANGE)},
    {"messages": [{"role": "user", "content": [{"type": "text", "text": "H"}, {"type": "text", "value": "i?"}]},
                  {"role": "model", "parts": [{"text": "Ho."}]}]},
    {"conversations": [{"from": "human", "value": "Hi?"}, {"from": "gpt", "value": "Ho."}]}])
def test_the_usual_instruction_formats(record, tmp_path):
    write(tmp_path, {"a.jsonl": json.dumps(record)})
    assert read([record]).texts == read(tmp_path / "a.jsonl").texts == [EXCHANGE]


def test_an_instructions_input_is_part_of_its_prompt():
    assert read([{"instruction": "Add", "input": "1 2", "output": 3}]).texts == [
        [{"role": "user", "content": "Add\n\n1 2"}, {"role": "assistant", "content": "3"}]]


def test_subfolders_are_clients_and_what_is_skipped_is_said(tmp_path):
    corpus = read(write(tmp_path, {"README.md": "about", "bo/1.TXT": "c", "ann/x/2.txt": "b", "ann/1.txt": "a",
                                   "ann/photo.jpg": b"\xff", "ann/.DS_Store": b"\0", "__MACOSX/bo/1.txt": b"\0"}))
    assert corpus.texts == ["a", "b", "c"] and corpus.values["client"] == ["ann", "ann", "bo"]
    assert "README.md" in corpus.notes[0] and "photo.jpg" in corpus.notes[0]


def test_without_subfolders_each_file_is_a_client(tmp_path):
    corpus = read(write(tmp_path, {"ann.jsonl": '{"text": "a"}\n\n"b"\n', "bo.txt": "c"}))
    assert corpus.texts == ["a", "b", "c"] and corpus.values["client"] == ["ann", "ann", "bo"]


@pytest.mark.parametrize("raw", ["café\n“x”".encode(), "café\r\n“x”".encode("utf-8-sig"), "café\r“x”".encode(),
                                 "café\r\n“x”".encode("utf-16")])
def test_encodings_and_line_ends(raw, tmp_path):
    assert read(write(tmp_path, {"a.txt": raw}) / "a.txt").texts == ["café\n“x”"]


@pytest.mark.parametrize("name, content", [
    ("a.jsonl", '{"text": "a\u2028b", "y": 1}\r\n{"text": "007", "y": 2.0}'),
    ("a.json", '[{"text": "a\u2028b", "y": 1},\n {"text": "007", "y": "2"}]'),
    ("a.csv", 'Text;y\n"a\u2028b";1\n007;2\n')])
def test_labelled_files(name, content, tmp_path):
    corpus = read(write(tmp_path, {name: content}) / name, labels="y")
    assert corpus.texts == ["a\u2028b", "007"] and corpus.values == {"labels": ["1", "2"]}


@pytest.mark.parametrize("files, said", [
    ({"a.jsonl": '{"text": "a"}\n{"text": }'}, "a.jsonl is not valid JSON in line 2"),
    ({"a.jsonl": '{"body": "a"}'}, "none of the columns text, messages or prompt; set column= to one of body"),
    ({"a.jsonl": '{"text": {"en": "a"}}'}, r"texts\[0\] = .* is not a text or a conversation"),
    ({"a.jsonl": " "}, "contains no text"), ({"a.pdf": "x"}, "contains no text file"),
    ({"a.txt": b"PK\3\4\0\0"}, "a.txt is not a text file")])
def test_bad_files(files, said, tmp_path):
    with pytest.raises(fl.BadInput, match=said):
        read(write(tmp_path, files))


@pytest.mark.parametrize("texts, columns, said", [
    ("one long text " * 99, {}, "is not a file or folder; .* pass texts as a list"), (3, {}, "not a collection"),
    (["a", "b"], {"client": [1]}, "client has 1 values, but texts has 2"),
    (["a"], {"labels": "y"}, "labels = 'y' is not a column of the texts; choose from text"),
    ([{"prompt": "a", "reply": "b"}], {}, "no responses"), (["a", "b"], {"labels": [[0, 1], [1]]}, "several values"),
    ({"text": ["a"], "y": ["['x', 'y']"]}, {"labels": "y"}, "several values"),
    (["a"] * 60, {"labels": [f"n{i}" for i in range(60)], "kind": None}, "like an ID"),
    (["a", "b"], {"labels": [0, 1], "test": (["c"], [-1])}, "test set has no labels"),
    ({"test": ["a"], "validation": ["b"]}, {}, "none is train"),
    ([{"input_ids": [1, 2], "labels": [2, 3]}], {}, "do not match"),
    (["a"], {"labels": [1], "responses": ["b"]}, "labels and responses are both given")])
def test_bad_arguments(texts, columns, said):
    with pytest.raises(fl.BadInput, match=said):
        read(texts, **columns)


@pytest.mark.parametrize("texts", [["the cat sat", "a dog ran", "we all ate"], ["one; two", "a, b", "3.10"],
                                   ["x\n\n  y", "2024-01-02", "NA"]])
@pytest.mark.parametrize("name", ["a.csv", "a.parquet"])
def test_a_table_of_one_column_keeps_its_texts(texts, name, tmp_path):
    frame = pd.DataFrame({"text": texts})
    (frame.to_csv if name == "a.csv" else frame.to_parquet)(tmp_path / name, index=False)
    assert read(tmp_path / name).texts == texts


@pytest.mark.parametrize("record, columns, expected", [
    ({"context": "C", "question": "Q", "answer": "A"}, {}, turns(("user", "C\n\nQ"), ("assistant", "A"))),
    ({"instruction": "Q", "input": 7, "output": "A", "system": "S", "history": [["q", "a"]]}, {"text": "instruction"},
     turns(("system", "S"), ("user", "q"), ("assistant", "a"), ("user", "Q\n\n7"), ("assistant", "A"))),
    ({"a": "T", "b": "Q", "c": "A"}, {"text": ["a", "b"], "responses": "c"},
     turns(("user", "T\n\nQ"), ("assistant", "A"))),
    ({"prompt": "Q"}, {"text": "prompt"}, "Q"), ({"prompt": "Q"}, {"responses": False}, "Q"),
    ({"question": "Q", "sentence": "S", "y": 1}, {"labels": "y"}, ("Q", "S")),
    ({"b": "S", "a": "Q", "y": 1}, {"text": ["a", "b"], "labels": "y"}, ("Q", "S")),
    (("Q", "S"), {"labels": [1]}, ("Q", "S")), ([5, 6], {}, Tokens((5, 6))),
    ({"input_ids": [0, 5, 6], "attention_mask": [0, 1, 1], "labels": [-100, -100, 6]}, {},
     Tokens((5, 6), (False, True)))])
def test_all_columns_of_the_standard_forms_are_read(record, columns, expected):
    corpus = read([record], **columns)
    assert corpus.texts == [expected] and not corpus.unused


def test_columns_that_only_share_the_name_of_a_standard_one_are_unused():
    corpus = read([{"prompt": "Hi?", "response": "Ho.", "history": "Asthma", "tools": ["saw"]}])
    assert corpus.texts == [EXCHANGE] and corpus.unused == ["history", "tools"]


def test_tool_calls_have_one_form():
    call = {"name": "f", "arguments": {"x": 1}}
    forms = ({"from": "function_call", "value": json.dumps(call)}, {"role": "assistant", "function_call": call},
             {"role": "assistant", "content": None, "tool_calls": [{"function": call | {"arguments": '{"x": 1}'}}]})
    assert read([[form] for form in forms]).texts == [
        [{"role": "assistant", "content": "", "tool_calls": [{"type": "function", "function": call}]}]] * 3


@pytest.mark.parametrize("name, content, options", [
    ("a.tsv", 'ham\t"Hi, you\nspam\tBye, now\n', {"names": ["y", "text"]}),
    ("messages", 'ham\t"Hi, you\nspam\tBye, now\n', {"names": ["y", "text"]}),
    ("a.csv", 'ham,"""Hi, you"\nspam,"Bye, now"\n', {"names": ["y", "text"]}),
    ("a.csv", 'kind,text\nham,"""Hi, you"\nspam,"Bye, now"\n', {"names": ["y", "text"]}),
    ("a.txt", 'My review\tY\n"""Hi, you"\tham\nBye, now\tspam\n', {"text": "my review"})])
def test_tables_without_a_header_or_by_another_name(name, content, options, tmp_path):
    corpus = read(write(tmp_path, {name: content}) / name, labels="y", **options)
    assert corpus.texts == ['"Hi, you', "Bye, now"] and corpus.values == {"labels": ["ham", "spam"]}


@pytest.mark.parametrize("content, options", [
    ("text\rone, two\rthree, four\r", {}), ("Export\n\n Text \none, two\nthree, four\n", {}),
    ('text,\n"one, two",\n"three, four",\n', {}),
    ("my note\none, two\nthree, four\n", {"text": "my note"}), ("one, two\nthree, four\n", {"names": ["text"]})])
def test_one_column_in_any_layout(content, options, tmp_path):
    assert read(write(tmp_path, {"a.csv": content}) / "a.csv", **options).texts == ["one, two", "three, four"]


def test_labels_follow_the_rules_for_tables():
    corpus = read(list("abcdef"), labels=[0, "1.0", "NA", "n/a", None, 1], test=(["g", "h"], [-1, 0]))
    assert corpus.texts == ["a", "b", None, None, None, "f", None, "h"] and "4 of 8" in corpus.notes[0]
    assert corpus.values["labels"] == ["0", "1", None, None, None, "1", None, "0"]
    assert read(list("abc"), labels=["none", "mild", "NA"]).values["labels"] == ["none", "mild", "NA"]
    assert read(list("ab"), labels=[-1, 1], test=(["c"], [-1])).values["labels"] == ["-1", "1", "-1"]


def test_a_list_of_paths_is_read_and_a_missing_one_refused(tmp_path):
    east, west = (str(write(tmp_path, {f"{name}.txt": name}) / f"{name}.txt") for name in ("east", "west"))
    corpus = read([west, east])
    assert corpus.texts == corpus.values["client"] == ["west", "east"]
    for texts in ([east, west + "x"], {"e": east, "w": "wset.txt"}, {"e": str(tmp_path), "w": "wset"}, ["no.txt"]):
        with pytest.raises(fl.BadInput, match="is not a file or folder"):
            read(texts)
    assert read({"text": [east, west]}).texts == [east, west]


def divided(corpus):
    """The client of each training text, and the test texts."""
    clients = corpus.values.get("client", [None] * len(corpus.texts))
    rows = [row for row in zip(corpus.texts, clients, corpus.test, strict=True) if row[0]]
    return {text: client for text, client, test in rows if not test}, [text for text, _, test in rows if test]


@pytest.mark.parametrize("train, test, unused", [
    ({"train": None}, ["test"], ["validation", "dataset_info"]), ({"train": None}, ["dev"], []),
    ({"train-00000-of-00002": None, "train-00001-of-00002": None}, ["test-00000-of-00001"], []),
    ({"train/ann": "ann", "train/bo": "bo"}, ["test/cy"], []), ({"ann/1": "ann", "bo/1": "bo"}, ["test"], []),
    ({"train/ann/1": "ann", "train/bo/1": "bo"}, ["test/ann/1"], ["val/ann/1"]),
    ({"ann/train": "ann", "bo/train": "bo"}, ["ann/test", "bo/test"], []),
    ({"ann_train": "ann", "bo_train": "bo"}, ["ann_test", "bo_test"], []),
    ({"local_training_0": "local_training_0", "local_training_1": "local_training_1"}, ["global_test"],
     ["global_training"])])
def test_splits_in_a_folder_or_list_are_splits(train, test, unused, tmp_path):
    write(tmp_path, {f"{name}.jsonl": json.dumps(name) for name in (*train, *test, *unused)})
    for texts in (tmp_path, sorted(tmp_path.rglob("*.jsonl"))):
        corpus = read(texts)
        assert divided(corpus) == (train, test) and all(name in " ".join(corpus.notes) for name in unused)


@pytest.mark.parametrize("texts", [
    {"train": {"ann": ["a"], "bo": ["b"]}, "test": ["t"], "validation": ["v"]},
    {"ann": {"train": ["a"], "test": ["t"]}, "bo": ["b"]}, {"ann": ["a"], "bo": ["b"], "holdout": ["t"]},
    {"text": list("abt"), "client": ["ann", "bo", None], "part": ["train", "train", "test"]},
    {"text": list("abt"), "client": ["ann", "bo", "test"]}])
def test_splits_in_memory_or_in_one_json_file_are_splits(texts, tmp_path):
    write(tmp_path, {"a.json": json.dumps(texts)})
    assert divided(read(texts)) == divided(read(tmp_path / "a.json")) == ({"a": "ann", "b": "bo"}, ["t"])


def test_an_unlabelled_test_split_yields_to_the_validation_split():
    texts = {name: [{"text": name, "y": y}] for name, y in (("train", 0), ("test", -1), ("dev", 0))}
    assert divided(read(texts, labels="y")) == ({"train": None}, ["dev"])


def test_what_is_given_as_test_is_never_trained_on(tmp_path, monkeypatch):
    folder = write(tmp_path / "all", {"ann/1.txt": "a", "bo/1.txt": "b", "cy/1.txt": "t"})
    (tmp_path / "link").symlink_to(folder / "cy")
    monkeypatch.chdir(folder)
    for texts in (folder, ".", ["ann", "bo", "cy"], sorted(folder.rglob("*.txt")),
                  {name: f"{name}/1.txt" for name in ("ann", "bo", "cy")}):
        for test in ("cy", folder / "cy" / "1.txt", "../link", ["bo/../cy/1.txt"], {"x": "../link/1.txt"}):
            assert divided(read(texts, test)) == ({"a": "ann", "b": "bo"}, ["t"])
    texts = {"ann": ["a"], "cy": ["t"]}
    assert divided(read(texts, texts["cy"])) == ({"a": "ann"}, ["t"])
    with pytest.raises(fl.BadInput, match="test set"):
        read(folder, folder)
