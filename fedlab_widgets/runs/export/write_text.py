"""Text that a model writes: characters drawn one after another from what it takes to be likely."""

from __future__ import annotations

from contextlib import nullcontext
from numbers import Integral, Real
from typing import TYPE_CHECKING

from torch import nn

from ...core.errors import BadInput
from ...core.spec.part import parts_in
from ...core.user_code.cpu_only import cpu_only
from ...engine.build_world import cpu_world
from ...experiments.experiment import Experiment
from ...parts.evaluate.writing import context_of, text_of
from ...parts.net.generation import decodes, generated
from ...parts.net.hugging_face import HuggingFace
from ...parts.net.language_model import language_model
from ...parts.task.benchmarks.austen import Austen
from ...readers.text.chat import Messages

if TYPE_CHECKING:
    from ..run import Run

LONGEST = 100_000


def write(source: Run | Experiment | nn.Module, prompt: str | Messages = "", length: int = 200,
          temperature: float = 0.7, seed: int = 0) -> str:
    """Generate text with a language model.

    Args:
        source: A run, for its last checkpoint (also while it is running); an experiment, for its initial model; or a
            module from `run.model()` or `fl.CharTransformer`.
        prompt: The text to continue. After instruction tuning it is the user's message, and the chat template is
            applied. A conversation is a list of `{"role": ..., "content": ...}`. For a character model, the first
            sentence of Pride and Prejudice precedes a short prompt, and unknown characters are read as one rare token.
        length: The number of characters, from 0 to 100,000. A Hugging Face model generates that many tokens, or fewer
            if it ends its text.
        temperature: From 0 to 10. Tokens are sampled from softmax(logits / temperature); 0 is greedy decoding.
        seed: The random seed. The same seed gives the same text.

    Returns:
        The prompt followed by the generated text; in a conversation, the response alone.

    Raises:
        BadInput: If the source is not such a model, or an argument is invalid.

    Example:
        >>> from fedlab_widgets import Austen, CharTransformer, Experiment, Natural
        >>> untrained = Experiment(task=Austen(), net=CharTransformer(), partition=Natural())
        >>> written = write(untrained, "Emma ", 20)
        >>> written[:5], len(written), written == write(untrained, "Emma ", 20)
        ('Emma ', 25, True)
    """
    if not isinstance(prompt, str) and not (isinstance(prompt, list) and prompt and isinstance(prompt[0], dict)):
        raise BadInput(f'prompt = {prompt!r} is a {type(prompt).__name__}; pass the text to continue, or ""')
    if not (isinstance(length, Integral) and 0 <= length <= LONGEST):
        raise BadInput(f"length = {length!r} is not allowed: expected an integer from 0 to {LONGEST:,}")
    if not (isinstance(temperature, Real) and 0 <= temperature <= 10):
        raise BadInput(f"temperature = {temperature!r} is not allowed: expected a number from 0 to 10")
    with nullcontext() if isinstance(source, nn.Module) else cpu_only(getattr(source, "events", ())):
        net, context = _model(source)
        if decodes(net):
            return generated(net, prompt, length, temperature, seed)
        if not isinstance(prompt, str):
            raise BadInput("prompt is a conversation, which needs a causal Hugging Face model; pass a string")
        return text_of(net, context, {}, prompt, length, temperature, seed)


def _model(source) -> tuple[nn.Module, int]:
    """The net that writes, and how many characters it reads."""
    if isinstance(source, nn.Module):
        if (context := context_of(source)) is None:
            raise BadInput(f"a {type(source).__name__} is not a model that fl.CharTransformer built for the task "
                           "austen; pass one, a run, or an experiment with task=austen")
        return source, context
    e = getattr(source, "experiment", source)
    task = getattr(e, "task", None)
    on_austen = isinstance(task, Austen)
    if not on_austen and not (task and any(isinstance(part, HuggingFace) for part in parts_in(e))):
        what = f"{type(source).__name__} with task = {task._title}" if task is not None else type(source).__name__
        raise BadInput(f"a {what} cannot generate text; pass a run or an experiment with task=austen or "
                       "net=hugging_face, or its model")
    net = cpu_world(e).net if e is source else source.model()
    if not on_austen:
        if (context := context_of(net)) is None:
            raise BadInput(f"task = {task._title} trains a classifier, which cannot generate text; use run.predict")
        return net, context
    if task.tokenizer and not language_model(net):
        raise BadInput(f"net = {e.net._title} cannot generate the tokens of task.tokenizer = {task.tokenizer!r}; "
                       "choose net=hugging_face, or leave the tokenizer out")
    return net, task.context
