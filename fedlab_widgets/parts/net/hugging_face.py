from collections.abc import Iterator
from importlib.util import find_spec
from typing import Any, ClassVar, Literal

import torch
from pydantic import Field
from torch import Tensor, nn

from ...core.data.client_data import Data
from ...core.errors import BadInput
from ...core.identifiers import INTEGER
from ...core.machine import free
from ...core.spec.part import OMIT_DEFAULT, part, parts_in
from ...core.spec.problem import Problem
from ...core.text import size
from ...core.types import View
from ...readers.text.model_folder import fingerprint, folder_of
from ...readers.text.token_source import token_source
from ...readers.text.tokenizer import LOCAL, OTHER, pad_id, portable_name, reading, tokenizer_of
from .base import Net
from .gradient_checkpointing import checkpointable
from .language_model import LanguageModel, language_model
from .quantised_base import loading_options, quantising, replace_layers, stored_bytes


def longest_row(model: Any, kind: str) -> float:
    """How many tokens of text a model of transformers reads at most."""
    places = getattr(model.config.get_text_config(), "max_position_embeddings", None) or 0
    # Where the table of positions has a row for padding, as RoBERTa's has, the positions begin after that row.
    places -= max((table.padding_idx + 1 for name, table in model.named_modules() if name.endswith(
        ".position_embeddings") and getattr(table, "padding_idx", None) is not None), default=0)
    return places - 2 * (kind == "masked") if places > 0 else torch.inf


def _fuse_gelu(model: nn.Module) -> None:
    """GPT-2 spells out the tanh GELU in eight operations, and autograd keeps their inputs. torch has it as one."""
    for module in list(model.modules()):
        for name, child in module.named_children():
            if type(child).__name__ == "NewGELUActivation":
                setattr(module, name, nn.GELU("tanh"))


@part
class HuggingFace(Net):
    """A pretrained Hugging Face `transformers` language model, by hub name or folder.

    On a language modelling task, a causal model (GPT-2, Llama) maps tokens [B, T] to logits [B, T, V]. On a text
    classification task, any model gets the classification head of `transformers` and returns logits [B, K]. On arrays
    of token IDs whose labels are tokens, it predicts the next token: masked models (BERT) fill a mask at the end, and
    encoder-decoder models (T5) predict the first output token.

    A hub name is downloaded unless it is in the Hugging Face cache. Weights are loaded from safetensors as float32,
    dropout is disabled, and no code from the model's folder is run. All weights are trained unless the model is wrapped
    in an adapter. Runs record a fingerprint of the model's files and check it. Needs the `llm` extra.

    Under an adapter, `quantisation` stores the blocks' linear layers in 8 bits with a scale per row, or in QLoRA's
    4-bit NormalFloat without double quantisation. Activations are not quantised. It needs the `quantisation` extra.

    Quantisation starts from unquantised files, and rules out distilling an offsite emulator. Gradient checkpointing
    applies to `LoRA`, `SoftPrompt` and full fine-tuning on text tasks, except in blocks with hooks and in `torch.func`.
    The context is `max_position_embeddings`, less any positions reserved for padding: 512 of 514 for RoBERTa.

    On arrays, whole-number labels are token IDs unless the vocabulary also spells them all. Then 0, 1, ... stand for
    the tokens "0", "1", ..., and other numbers need `numeric_labels`. `run.predict` returns an index beyond the task's
    labels where another token is the most likely.

    Raises BadInput for a model that cannot be found, read or fitted into memory, a tokenizer that does not match the
    model or the task, and inputs longer than the model's context. Source: Wolf et al. (2020).
    """

    label = "Hugging Face model"
    _hub_fields = ("path",)
    needs_rows = _warms_on_any_samples = True
    pretrained: ClassVar[bool] = True
    takes_adapters = True
    earlier_defaults: ClassVar[dict[str, Any]] = {"softmax": "labels", "numeric_labels": "text"}

    path: str = Field("", max_length=1000,
                      description="the model's hub name, such as distilbert/distilgpt2, or its folder")
    softmax: Literal["vocabulary", "labels"] = Field(
        "vocabulary", description="for arrays whose labels are tokens: take the softmax over the whole vocabulary, or "
                                  "over the labels only")
    numeric_labels: Literal["auto", "ids", "text"] = Field(
        "auto", description="for such arrays: whether the label 13 is the token with ID 13, or the token \"13\"")
    quantisation: Literal["none", "int8", "nf4"] = Field(
        "none", title="base model quantisation", json_schema_extra={**OMIT_DEFAULT, "only_nested": True},
        description="under an adapter: store the frozen linear layers in 8 bits (int8) or 4 bits (nf4)")
    gradient_checkpointing: bool = Field(
        False, title="gradient checkpointing", json_schema_extra=OMIT_DEFAULT,
        description="recompute activations in the backward pass: less memory, more time and the same result")

    def external_files(self) -> dict[str, str]:
        """Fingerprints of what is read from outside the run folder; see `file_fingerprints`."""
        return (fingerprint("net.path", self.path, "weights")
                | fingerprint("the tokenizer of net.path", self.path, "tokenizer"))

    def moot(self, e: Any) -> dict[str, Any]:
        return {"softmax": "vocabulary", "numeric_labels": "auto"} if hasattr(e.task, "tokenizer") else {}

    def misfits(self, e: Any) -> Iterator[str]:
        if e.task.has_byte_texts:
            yield Problem(f"net = {self._title} reads tokens, but the texts were read without a tokenizer",
                          self._way_out,
                          "net task")

    def build(self, inputs: torch.Size, outputs: int) -> LanguageModel:
        """Samples of varying length have `inputs` (); language modelling has no classes, so `outputs` is 0."""
        if not self.path:
            raise BadInput("net.path is empty; give a model's hub name, such as distilbert/distilgpt2, or its folder, "
                           "and the same as task.tokenizer")
        if len(inputs) > 1:
            raise BadInput(f"net = {self._title} needs token sequences, but samples have shape {list(inputs)}; "
                           "for images, pass the module that AutoModelForImageClassification.from_pretrained returns")
        folder, context = folder_of("net.path", self.path, "tokenizer"), inputs[0] if inputs else 1
        from transformers import AutoConfig

        with reading("net.path", self.path, "model"):
            config = AutoConfig.from_pretrained(folder, **LOCAL)
            kind, loader = self._kind(config) if inputs else self._text_kind(config, outputs)
            if kind == "classifier":
                config.num_labels, config.problem_type = outputs, None
                # Decoders find the last token by it, some in the outer configuration and some in that of the text.
                config.pad_token_id = config.get_text_config().pad_token_id = pad_id(
                    tokenizer_of("net.path", self.path))
            with torch.device("meta"):   # shapes without memory
                self._check(empty := loader.from_config(config, trust_remote_code=False), kind, context)
            options = self._quantisation_options(empty)
            with quantising(options) as more:
                model, found = loader.from_pretrained(
                    folder_of("net.path", self.path, "weights"), **LOCAL, **more, config=config, dtype=torch.float32,
                    use_safetensors=True, output_loading_info=True, ignore_mismatched_sizes=kind == "classifier",
                    attn_implementation="eager" if inputs else None)   # stacked clients need operators that vmap knows
        if options:
            replace_layers(model, self.quantisation)
        if not inputs:
            _fuse_gelu(model)
        name = model.name_or_path = model.config.name_or_path = portable_name("net.path", self.path)   # peft saves it
        untrained = {*found["missing_keys"], *(key for key, *_ in found["mismatched_keys"])}
        net = LanguageModel(model, kind, str(folder), context, tuple(sorted(untrained)), name,
                            every_position=not inputs and not outputs)
        net.checkpointing, net.quantisation = self.gradient_checkpointing, options
        return net

    def _quantisation_options(self, model: Any) -> dict[str, Any] | None:
        stored = model.config.to_dict().get("quantization_config")
        if stored and (self.quantisation != "none" or "load_in_4bit" in stored):
            raise BadInput(f"net.path = {self.path!r} is already quantised; give the original model, and set "
                           "net.quantisation")
        if self.quantisation == "none":
            return None
        if not find_spec("bitsandbytes"):
            raise BadInput(f"net.quantisation = {self.quantisation!r} needs the library bitsandbytes; install it with "
                           "pip install '.[quantisation]' in a checkout")
        return loading_options(self.quantisation, model)

    def _kind(self, config: Any) -> tuple[str, Any]:
        import transformers as hf

        if type(config) in hf.MODEL_FOR_SEQ_TO_SEQ_CAUSAL_LM_MAPPING and config.is_encoder_decoder:
            return "seq2seq", hf.AutoModelForSeq2SeqLM
        if type(config) in hf.MODEL_FOR_MASKED_LM_MAPPING and not getattr(config, "is_decoder", False):
            return "masked", hf.AutoModelForMaskedLM
        if type(config) in hf.MODEL_FOR_CAUSAL_LM_MAPPING:
            return "causal", hf.AutoModelForCausalLM
        raise BadInput(f"net.path = {self.path!r} contains a {config.model_type}, which is not a language model; give "
                       "one such as GPT-2, Llama, BERT or T5")

    def _text_kind(self, config: Any, classes: int) -> tuple[str, Any]:
        import transformers as hf

        if classes and type(config) in hf.MODEL_FOR_SEQUENCE_CLASSIFICATION_MAPPING:
            return "classifier", hf.AutoModelForSequenceClassification
        kind, loader = self._kind(config)
        if classes or kind != "causal":
            raise BadInput(f"net.path = {self.path!r} contains a {config.model_type}, which " + (
                "has no classification head; choose a model such as BERT or GPT-2" if classes else
                "is not a causal language model; choose one such as GPT-2 or Llama, or give the texts labels"))
        return kind, loader

    def _check(self, model: Any, kind: str, context: int) -> None:
        """Raises BadInput for what can be known before a weight is read."""
        weights, there = sum(p.numel() for p in model.parameters()), free(torch.device("cpu"))
        if (need := stored_bytes(self.quantisation, model)) > there:
            raise BadInput(f"net.path = {self.path!r} does not fit in memory: its {weights:,} weights need "
                           f"{size(need)}, and {size(there)} are free; choose a smaller model"
                           + ("" if self.quantisation == "nf4" else ", or an adapter with quantisation='nf4'"))
        if self.gradient_checkpointing and not checkpointable(model):
            raise BadInput(f"net.gradient_checkpointing = True is not supported by a {model.config.model_type}; set it "
                           "to False")
        tokenizer, known = tokenizer_of("net.path", self.path), len(model.get_input_embeddings().weight)
        if len(tokenizer) > known or kind == "masked" and tokenizer.mask_token_id is None:
            why = (f"has {len(tokenizer):,} tokens, but the model's vocabulary has "
                   f"{known:,}" if len(tokenizer) > known else
                   "has no mask token")
            raise BadInput(f"net.path = {self.path!r}: its tokenizer {why}; save the model's own tokenizer there")
        self._check_context(model, kind, context)

    def _check_context(self, model: Any, kind: str, context: int) -> None:
        if context > (longest := longest_row(model, kind)):
            raise BadInput(f"task.context = {context} exceeds the context length of net.path = {self.path!r}; use at "
                           f"most {longest}")

    def _tokenizer_problems(self, theirs: str | None) -> Iterator[str]:
        mine = tokenizer_of("net.path", self.path)
        if theirs and (other := tokenizer_of("task.tokenizer", theirs)) is not mine and (
                other.get_vocab() != mine.get_vocab()):
            yield f"task.tokenizer = {theirs!r} uses different token IDs than the model; set it to {self.path!r}"

    @property
    def _way_out(self) -> str:
        return f"use fl.from_texts(texts, tokenizer={self.path!r}), or task=austen with task.tokenizer={self.path!r}"

    def warm(self, module: Any, data: Data) -> None:
        if source := token_source(data):
            for problem in self._tokenizer_problems(source.tokenizer):
                raise BadInput(problem)
            self._check_context(module.model, module.kind, source.longest)
            module.context, module.chats = source.longest, source.responses is not None
        if module.kind == "classifier":
            config = module.model.config
            config.id2label, config.label2id = dict(enumerate(data.labels)), {n: i for i, n in enumerate(data.labels)}
        elif not module.every_position:
            self._score_labels(module, data.labels)

    def _reads_ids(self, labels: tuple[str, ...]) -> bool:
        """Whether the labels are token IDs. Raises BadInput if they could as well be the tokens that spell them."""
        if self.numeric_labels == "text" or not all(map(INTEGER.fullmatch, labels)):
            return False
        if self.numeric_labels == "ids" or not tokenizer_of("net.path", self.path).get_vocab().keys() >= {*labels}:
            return True
        if labels == tuple(map(str, range(len(labels)))):   # class indices
            return False
        raise BadInput(f"the labels ({', '.join(labels[:3])}, …) can be token IDs or the tokens that spell these "
                       "numbers; set net.numeric_labels to 'ids' or 'text'")

    def _score_labels(self, module: Any, labels: tuple[str, ...]) -> None:
        vocabulary = module.tokenizer.get_vocab()
        if self._reads_ids(labels):
            vocabulary = {str(token): token for token in vocabulary.values()}
        module.other = labels[0] == OTHER
        for label in (label for label in labels[module.other:] if label not in vocabulary):
            raise BadInput(f"net.path = {self.path!r} has no token for the task's label {label!r}; {self._way_out}")
        tokens = [vocabulary[label] for label in labels[module.other:]]
        module.all_tokens = self.softmax == "vocabulary" and not module.other
        if module.all_tokens:
            tokens += sorted({*range(len(module.model.get_output_embeddings().weight))} - {*tokens})
        module.labels = torch.tensor(tokens)

    def problems_with_data(self, plan: Any) -> Iterator[str]:
        # Not in `misfits`: without its adapter, the model is a valid setting on which to compare methods.
        nets: list[Any] = [each for each in parts_in(plan.experiment) if each.slot == "net"]
        if self.quantisation != "none" and all(net.frozen_base != self for net in nets):
            yield Problem(f"net.quantisation = {self.quantisation!r} gives weights that cannot be trained",
                          "wrap the model in an adapter, as in fl.LoRA(of=...), or set it to 'none'", "net")
        task, x = plan.experiment.task, plan.world.data.x
        if x.dim() == 1:   # texts, which `warm` has checked
            return
        tokens = len(tokenizer_of("net.path", self.path))
        if problems := list(self._tokenizer_problems(getattr(task, "tokenizer", None))):
            yield from problems
        elif isinstance(x, Tensor) and bool(((x != x.round()) | (x < 0) | (x >= tokens)).any()):
            yield Problem(f"net = {self._title} expects integer token IDs from 0 to {tokens - 1:,}, but task = "
                          f"{task._title} has other features", f"{self._way_out}", "task")

    def remarks(self, plan: Any) -> Iterator[str]:
        if (model := language_model(plan.world.net)) is None:
            return
        prefix = f"{model.model.base_model_prefix}."
        lacking = [name for name in model.untrained   # a classifier's head is meant to be new
                   if model.kind != "classifier" or name.startswith(prefix) and "pooler" not in name]
        if lacking:
            yield (f"net.path = {self.path!r} lacks {len(lacking)} of the model's tensors, such as {lacking[0]}: they "
                   "are initialised at random")
        if self.gradient_checkpointing and not plan.world.plain:
            yield f"net.gradient_checkpointing has no effect on arrays of tokens; {self._way_out}"
        labels = plan.world.data.labels
        if model.labels is not None and self.numeric_labels == "auto" and all(map(INTEGER.fullmatch, labels)):
            token = model.tokenizer.convert_ids_to_tokens(int(model.labels[0]))
            yield f"the label {labels[0]} is read as the token {token!r}; net.numeric_labels selects 'ids' or 'text'"
        if model.labels is not None and not (model.other or model.all_tokens):
            yield Problem(f"net.softmax = 'labels': loss and accuracy are over the task's {len(model.labels):,} "
                          "labels only, so they are not those of the next token", "set it to 'vocabulary' for these")

    def views(self, plan: Any, state: Any, cohort: Any) -> dict[str, View]:
        from .generation import default_sample  # it imports this file

        return default_sample(plan, state)

    def phrase(self) -> str:
        cut = ", with its softmax over the task's labels only" * (self.softmax == "labels")
        stored = "" if self.quantisation == "none" else f", quantised to {self.quantisation} by bitsandbytes"
        return f"the Hugging Face transformers language model {self.path}{stored}, without dropout{cut}"
