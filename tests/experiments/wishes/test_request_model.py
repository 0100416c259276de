"""The fine-tuned reader of requests: its training data, its decoding, and what becomes of its answers."""

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.experiments.wishes.request_examples import NUMBERS, SLOTS, parsed
from fedlab_widgets.experiments.wishes.request_model import PROMPT, TOKENS
from tests.tiny_language import tiny_model

START, REQUEST = fl.Experiment(), "twenty-five dairies, 30% of them snoozing, 0 goats"
pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore:Check the result")]


class Scripted(fl.RequestModel):
    def answers(self, requests, timeout=0):
        return [self.path]


def test_generated_answers_are_valid_and_cover_every_setting():
    examples = fl.RequestModel.examples(500)
    assert examples == fl.RequestModel.examples(500) != fl.RequestModel.examples(500, seed=1)
    for request, answer in examples.items():
        parsed(answer, request)
    items = {item.partition("=")[0]: (item, request) for request, answer in examples.items() for item in answer.split()}
    assert {name for name in items if fl.RequestModel.applied(*items[name], START) != START} == {*NUMBERS, *SLOTS}


def test_an_answer_waits_for_confirmation_and_the_rules_come_first():
    model = Scripted("clients=25 iid dropout=30%")
    found = fl.wish(REQUEST, model=model)
    assert found.experiment == fl.wish(REQUEST, model="").experiment
    assert found.choices[0].wish.experiment == fl.Experiment(partition=fl.IID(clients=25),
                                                            schedule=fl.Synchronous(dropout=0.3))
    assert fl.wish("5 rounds", model=Scripted("krum")) == fl.wish("5 rounds", model="")


@pytest.mark.parametrize("answer", ["clients=20", "clients=25+1", "rounds=0", "krum median", "krum print(1)", "rounds=",
                                    "net.path=25"])
def test_an_invalid_answer_is_discarded_whole(answer):
    found, rules = fl.wish(REQUEST, model=Scripted(answer)), fl.wish(REQUEST, model="")
    assert (found.experiment, found.choices, found.notes[:-1]) == (rules.experiment, rules.choices, rules.notes)


def test_weaker_privacy_is_pointed_out():
    private = fl.wish("epsilon 10").experiment
    weaker, stronger = (fl.wish("25 goats, 2 geese", private, model=Scripted(f"epsilon={n}")) for n in (25, 2))
    assert weaker.experiment == private and {*weaker.notes} > {*stronger.notes}


def test_only_answers_are_learned_and_the_saved_adapter_decodes_as_the_runs_model(tmp_path):
    transformers = pytest.importorskip("transformers")
    base = tiny_model(tmp_path / "base", "llama", layers=1, positions=256)
    tokenizer = transformers.AutoTokenizer.from_pretrained(base)
    experiment = fl.RequestModel.training(base, 20).changed(rounds=1, **{"local.steps": 2, "local.lr": 0.1})
    data = experiment.task.load()
    targets = "".join(tokenizer.decode(y[y >= 0]) for _, y in (data.x.load(), data.test_x.load()))
    assert sorted(targets.splitlines()) == sorted(f" {answer}" for answer in fl.RequestModel.examples(20).values())

    run = fl.run(experiment, tmp_path / "run", progress=False)
    net, folder, requests = run.model(), run.save_model(tmp_path / "adapter"), ["goats", REQUEST]

    def greedy(request):
        ids, new = tokenizer(PROMPT.format(request)).input_ids, []
        while len(new) < TOKENS and tokenizer.eos_token_id not in new:
            new.append(int(net(torch.tensor([ids + new]))[0, -1].argmax()))
        return tokenizer.decode(new, skip_special_tokens=True).partition("\n")[0].strip()

    expected = [*map(greedy, requests)]
    assert fl.RequestModel(folder).answers(requests) == expected != fl.RequestModel(base).answers(requests)
    assert fl.wish("goats", model=folder) == fl.wish("goats", model=fl.RequestModel(folder))
    (folder / "adapter_config.json").write_text("{")
    with pytest.raises(fl.BadInput):
        fl.wish("goats", model=folder)
