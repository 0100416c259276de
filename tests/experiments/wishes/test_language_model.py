"""A language model reads what is left of a wish: a mock endpoint on loopback, and a tiny model with random weights."""

import json
import threading
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import numpy as np
import pytest

import fedlab_widgets as fl
from fedlab_widgets.experiments.wishes import local_model
from fedlab_widgets.widgets.form.search import Search
from fedlab_widgets.widgets.state.run_options import RunOptions
from fedlab_widgets.widgets.state.settings.settings import Settings

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore:Check the result of the request")]

WISH = "5 rounds, a score of kiosks, coffee"


class Mock(BaseHTTPRequestHandler):
    def do_POST(self):
        server = self.server
        server.asked.append((self.path, self.headers, self.rfile.read(int(self.headers["Content-Length"])).decode()))
        if server.says == "silent":
            server.ended.wait()
        if server.says in ("silent", "hangs up"):
            return
        if callable(server.says):
            status, reply = server.says(json.loads(server.asked[-1][2]))
            self.send_response(status)
            self.end_headers()
            self.wfile.write(reply if isinstance(reply, bytes) else json.dumps(reply).encode())
            return
        self.send_response(server.says if isinstance(server.says, int) else 200)
        self.send_header("Location", "/elsewhere")
        self.end_headers()
        with suppress(OSError):
            while server.says == "slow" and not server.ended.wait(0.01):
                self.wfile.write(b" ")
            self.wfile.write(server.says if isinstance(server.says, bytes) else
                             json.dumps({"choices": [{"message": {"content": server.says}}]}).encode())

    def log_message(self, *_):
        pass


@pytest.fixture
def endpoint(monkeypatch):
    with ThreadingHTTPServer(("127.0.0.1", 0), Mock) as server:
        server.asked, server.ended = [], threading.Event()
        monkeypatch.setenv("no_proxy", "127.0.0.1")
        monkeypatch.setenv("FEDLAB_LLM", f"http://127.0.0.1:{server.server_port}/v1")
        monkeypatch.setenv("FEDLAB_LLM_KEY", "made-up")
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.ended.set()
        server.shutdown()


def test_its_changes_are_shown_as_its_own_asked_for_or_not(endpoint):
    endpoint.says = 'Here:\n```json\n{"changes": {"partition.clients": 20, "seed": 9}, "unknown": ["coffee"]}\n```'
    found = fl.wish(WISH)
    assert {c.path: (c.after, "language model" in c.why) for c in found.changes} == {
        "partition.clients": (20, True), "rounds": (5, False), "seed": (9, True)}
    assert found.unknown == ("coffee",)
    (path, headers, body), = endpoint.asked
    assert (path, headers["Authorization"]) == ("/v1/chat/completions", "Bearer made-up") and WISH in body


def test_nobody_is_asked_without_need_or_without_an_address(endpoint, monkeypatch):
    fl.wish("5 rounds")
    fl.wish(WISH, model="")
    monkeypatch.delenv("FEDLAB_LLM")
    assert "kiosks" in fl.wish(WISH).unknown and endpoint.asked == []


def test_names_in_the_users_data_stay_at_home(endpoint):
    endpoint.says = '{"changes": {}}'
    task = fl.from_arrays(np.arange(80.0).reshape(40, 2), [0, 1] * 20, client=["Alder"] * 20 + ["Birch"] * 20)
    assert "Alder" in task.model_dump_json()
    assert fl.wish("coffee", fl.Experiment(task=task)).unknown == ("coffee",) and "Alder" not in endpoint.asked[0][2]


@pytest.mark.parametrize(("says", "said"), [
    ("slow", "did not respond within 0.1 s"), ("silent", "did not respond within 0.1 s"),
    ("hangs up", "did not respond"),
    (500, "status 500"), (302, "status 302"), (b"<html>", "no chat completion"), ("bananas", "no settings"),
    (None, "no settings"), ('{"changes": [1]}', "no settings"), ('{"changes": {"rounds": -1}}', "rounds = -1"),
    ('{"changes": {"rounds": "2 + 2"}}', "invalid"), ('{"changes": {"colour": 1}}', "invalid")])
def test_a_bad_endpoint_is_a_sentence(endpoint, says, said):
    endpoint.says = says
    with pytest.raises(fl.BadInput, match=said):
        fl.wish(WISH, timeout=0.1 if "within" in said else 60)


ANSWER, DRAFT = '{"changes": {"rounds": 7}}', '{"changes": {"rounds": 99}}'


def completion(content, finish="stop", **more):
    return 200, {"choices": [{"message": {"content": content, **more}, "finish_reason": finish}]}


@pytest.mark.parametrize(("status", "reply", "said"), [
    (429, {"error": {"message": "You exceeded your quota."}}, "429: You exceeded your quota. Try again later"),
    (404, {"error": "model 'x' not found"}, "404: model 'x' not found. Check FEDLAB_LLM and FEDLAB_LLM_NAME"),
    (400, {"object": "error", "message": "the context is too long"}, "400: the context is too long"),
    (422, {"detail": [{"msg": "field required"}]}, "field required"),
    (400, [{"error": {"message": "API key not valid"}}], "400: API key not valid"),
    (503, b"upstream\nis loading", "503: upstream is loading"), (502, b"<html>Bad gateway", "status 502. Try"),
    (200, {"error": {"message": "no credits"}}, "no credits"),
    (401, {"error": {"message": "Incorrect key: made-up"}}, "Incorrect key: …. Check FEDLAB_LLM_KEY"),
    (400, {"error": {"message": "max_tokens, max_completion_tokens and temperature are wrong"}}, "are wrong"),
    (*completion(None, refusal="I cannot help."), "refused: I cannot help"),
    (*completion(f"<think>{DRAFT}", "length"), "token limit"), (*completion(f"<think>{DRAFT}"), "no settings")])
def test_the_endpoints_own_error_reaches_the_user(endpoint, status, reply, said):
    endpoint.says = lambda asked: (status, reply)
    with pytest.raises(fl.BadInput) as error:
        fl.wish("coffee")
    assert said in str(error.value) and "made-up" not in str(error.value) and len(endpoint.asked) <= 4


@pytest.mark.parametrize("refused", [("max_tokens",), ("temperature",), ("max_tokens", "temperature"),
                                     ("max_tokens", "max_completion_tokens"), ("system", "temperature")])
def test_parameters_that_a_reasoning_model_refuses_are_left_out(endpoint, refused):
    def reply(asked):
        if "system" in refused and asked["messages"][0]["role"] == "system":
            return 400, {"error": {"message": "'messages[0].role' does not support 'system' with this model"}}
        wrong = [name for name in refused if name in asked]
        return (400, {"error": {"message": f"Unsupported parameter: '{wrong[0]}'"}}) if wrong else completion(ANSWER)

    endpoint.says = reply
    assert fl.wish("coffee").experiment.rounds == 7 and len(endpoint.asked) == 1 + len(refused)
    assert "Parts and their fields" in endpoint.asked[-1][2]


@pytest.mark.parametrize("reply", [
    completion(f"<think>{DRAFT}? No.</think>{ANSWER}"), completion(f"Perhaps {DRAFT}\n</think>\n{ANSWER}"),
    completion(f"<thinking>{DRAFT}</thinking><thinking>{DRAFT}</thinking>```json\n{ANSWER}```"),
    completion(f"[THINK]{DRAFT}[/THINK]{ANSWER}"), completion(ANSWER, reasoning_content=DRAFT),
    completion(f"<|channel|>analysis<|message|>{DRAFT}<|end|><|channel|>final<|message|>{ANSWER}"),
    completion([{"type": "thinking", "thinking": DRAFT}, {"type": "text", "text": ANSWER}])])
def test_thinking_is_not_the_answer(endpoint, reply):
    endpoint.says = lambda asked: reply
    assert fl.wish("coffee").experiment.rounds == 7


def test_a_model_that_thinks_past_the_token_limit_is_asked_without_one(endpoint):
    endpoint.says = lambda asked: completion(None, "length") if "max_tokens" in asked else completion(ANSWER)
    assert fl.wish("coffee").experiment.rounds == 7


@pytest.mark.parametrize("path", ["/v1", "/v1/", "/v1/chat/completions"])
def test_a_query_string_is_kept_and_not_shown(endpoint, path):
    query = "?api-version=2024-10-21&code=" + "s3cret" * 4
    endpoint.says = lambda asked: (403, {"error": f"no access with {query}"})
    with pytest.raises(fl.BadInput, match="no access") as error:
        fl.wish("coffee", model=f"http://127.0.0.1:{endpoint.server_port}{path}{query}")
    assert endpoint.asked[0][0] == f"/v1/chat/completions{query}" and "s3cret" not in str(error.value)


def test_the_form_stays_as_it_was(endpoint):
    endpoint.says = "<b>bananas"
    line = Search(Settings(fl.Experiment()), print, RunOptions())
    line.ask(WISH)
    assert line.settings.experiment == fl.Experiment() and "Nothing changed" in line.said and "&lt;b&gt;" in line.said


def test_a_folder_without_a_model_and_one_larger_than_memory(tmp_path, monkeypatch):
    with pytest.raises(fl.BadInput, match="is neither a folder with"):
        fl.wish(WISH, model=tmp_path)
    (tmp_path / "model.safetensors").write_bytes(bytes(1000))
    monkeypatch.setattr(local_model, "memory", lambda: (1500, 4000))
    with pytest.raises(fl.BadInput, match="2 kB of memory, but only 1.5 kB is free"):
        fl.wish(WISH, model=tmp_path)


@pytest.mark.release   # transformers takes seconds to import
@pytest.mark.parametrize(("tokens", "context", "said"), [
    (3, 4096, "no settings"), (2, 4096, "its tokenizer has 3"), (3, 64, "longer context")])
def test_a_bad_model_on_disk_is_a_sentence(tmp_path, tokens, context, said):
    transformers = pytest.importorskip("transformers")
    from tokenizers import Tokenizer, models

    words = Tokenizer(models.WordLevel({"a": 0, "b": 1, "?": 2}, unk_token="?"))
    transformers.PreTrainedTokenizerFast(tokenizer_object=words).save_pretrained(tmp_path)
    transformers.LlamaForCausalLM(transformers.LlamaConfig(
        vocab_size=tokens, max_position_embeddings=context, hidden_size=8, intermediate_size=8, num_hidden_layers=1,
        num_attention_heads=1, bos_token_id=0, eos_token_id=1)).save_pretrained(tmp_path)
    with pytest.raises(fl.BadInput, match=said):
        fl.wish(WISH, model=tmp_path)
