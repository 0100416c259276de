"""A small language model that is fine-tuned to turn a request into settings (Mawela et al., 2024)."""

from __future__ import annotations

import random
from collections.abc import Sequence
from functools import cached_property
from pathlib import Path

from ...core.data.targets import IGNORE
from ...core.errors import BadInput
from ...core.spec.part import catalogue
from ...parts.task.texts import from_texts
from ...readers.text.tokenizer import portable_name, token_ids, tokenizer_of
from ..experiment import Experiment
from .language_model import check_timeout
from .local_model import LocalModel
from .request_examples import SLOTS, example, parsed
from .settings import Settings

BASE = "HuggingFaceTB/SmolLM2-135M-Instruct"
PROMPT = "\n{}\nSettings:"   # a chat template would triple the tokens of a sample
LENGTH, TOKENS, AT_ONCE = 48, 24, 20   # tokens of a training sequence and of an answer; requests in a batch


class RequestModel:
    """A language model that answers a request with settings, for `fl.wish(text, model=...)`. Needs the `llm` extra.

    It knows the nine numbers and sixteen parts of `examples`, and does not see the current settings.

    Args:
        path: The folder that `save_model` wrote for a run of `training()`, or any causal model's folder or hub name.

    Example:
        >>> import fedlab_widgets as fl
        >>> fl.run(fl.RequestModel.training()).save_model("requests")  # doctest: +SKIP
        >>> fl.wish("nine dairies join in", model=fl.RequestModel("requests")).choices  # doctest: +SKIP
    """

    def __init__(self, path: str | Path):
        self.path = portable_name("model", path)

    @cached_property
    def _model(self) -> LocalModel:
        return LocalModel("model", self.path)

    @staticmethod
    def examples(samples: int, seed: int = 0) -> dict[str, str]:
        """Generate distinct, model-labelled requests from templates.

        Args:
            samples: The number of requests.
            seed: The random seed.

        Returns:
            The answer to each request, such as "krum rounds=5" or "none".
        """
        if type(samples) is not int or not 10 <= samples <= 100_000:
            raise BadInput(f"samples = {samples!r} is not allowed: expected an integer from 10 to 100000")
        rng, found = random.Random(seed), dict[str, str]()
        while len(found) < samples:
            found.setdefault(*example(rng))
        return found

    @classmethod
    def training(cls, base: str | Path = BASE, samples: int = 4000, seed: int = 0) -> Experiment:
        """Set up LoRA on generated requests, at a single client. Only the answers have a loss.

        Args:
            base: The hub name or folder of a causal language model.
            samples: The number of requests. They are packed into sequences, of which each round draws 36.
            seed: The seed of the requests and of the run.

        Returns:
            The experiment, for `fl.run`.
        """
        tokenizer = tokenizer_of("base", base := portable_name("base", base))
        packed: list[dict[str, list[int]]] = []   # sequences of similar length waste little work on padding
        for request, answer in cls.examples(samples, seed).items():
            prompt, target = token_ids(tokenizer, PROMPT.format(request)), token_ids(tokenizer, f" {answer}\n")
            sequence = next((own for own in packed[-100:] if len(own["labels"] + prompt + target) <= LENGTH), None)
            if sequence is None:
                packed.append({"input_ids": [], "labels": []})
                sequence = packed[-1]
            sequence["input_ids"] += prompt + target
            sequence["labels"] += [IGNORE] * len(prompt) + target
        test, train = packed[:2], packed[2:]
        return Experiment().changed(
            name="requests", task=from_texts(train, tokenizer=base, test=test, validation=0), rounds=5, seed=seed,
            net={"part": "lora", "of": {"part": "hugging_face", "path": base}, "rank": 8, "alpha": 16},
            partition={"part": "iid", "clients": 1}, evaluate={"every": 5, "readings": ["accuracy"]},
            local={"part": "adam_w", "lr": 2e-3, "steps": 12, "batch": 3, "schedule": "linear", "lr_end": 0.2,
                   "clip": 1.0, "keep": True})

    def answers(self, requests: Sequence[str], timeout: float = 600.0) -> list[str]:
        """Answer requests in batches, with greedy decoding.

        Args:
            requests: The requests.
            timeout: Seconds that a batch may take.

        Returns:
            The model's unchecked answers, for `applied`.
        """
        check_timeout(timeout)
        if isinstance(requests, str):
            raise BadInput(f"requests = {requests!r:.40} is one string; give a list of requests")
        prompts = [PROMPT.format(request) for request in requests]
        return [text.partition("\n")[0].strip() for at in range(0, len(prompts), AT_ONCE)
                for text in self._model.continued(prompts[at:at + AT_ONCE], TOKENS, timeout, end="\n")]

    @staticmethod
    def applied(answer: str, request: str, experiment: Experiment) -> Experiment:
        """Validate an answer. It is parsed, never executed, and anything unknown or invalid in it raises BadInput.

        Args:
            answer: What the model wrote.
            request: The request, in which every number of the answer must occur.
            experiment: The experiment to change.

        Returns:
            The experiment with the answer's settings.
        """
        (parts, numbers), settings = parsed(answer, request), Settings(experiment, request)
        for name in parts:
            settings.choose(catalogue(SLOTS[name])[name])
        for path, value in numbers.items():
            settings.set(settings.inner(*path.split(".")) if "." in path else path, value)
        return settings.finish()
