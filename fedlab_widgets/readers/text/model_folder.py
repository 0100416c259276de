"""Finding a `transformers` model by its folder or hub name. What is on this machine is used without a request."""

from __future__ import annotations

import glob
import json
import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from fnmatch import fnmatch
from functools import partial
from importlib.util import find_spec
from pathlib import Path
from typing import Any, Literal

from ...core.errors import BadInput

Needs = Literal["config", "tokenizer", "image processor", "weights"]
IMAGE_PROCESSOR = ("preprocessor_config.json", "processor_config.json")
TOKENIZER = ("tokenizer*", "vocab*", "merges.txt", "special_tokens_map.json", "added_tokens.json", "*.model",
             "*.tiktoken", "chat_template*")
WEIGHTS = ("model.safetensors", "model-*.safetensors", "model.safetensors.index.json")
POOLING = ("modules.json", "1_Pooling/config.json")   # of sentence encoders
OPTIONAL = ("tekken.json", "additional_chat_templates/*.jinja")   # a tokenizer reads them too, if they exist


def folder_of(field: str, path: str, needs: Needs = "config") -> Path:
    """The folder at a path, or that of a hub name in Hugging Face's cache, which is filled if it lacks what is needed.

    Weights are downloaded only if they are asked for, so that a model can be refused by its configuration first. Raises
    BadInput in the name of `field`.
    """
    require_libraries(field, path)
    folder = on_disk(path, needs) or _downloaded(field, path, needs, on_disk(path))
    if needs == "weights" and not _has(folder, needs):
        raise BadInput(f"{field} = {path!r} contains no readable model (its safetensors weights or their index are "
                       "missing or damaged; pickled weights are never loaded); check the network for a hub name, or "
                       "load the model with transformers and give the folder that save_pretrained writes")
    return folder


def require_libraries(field: str, path: str) -> None:
    if not all(map(find_spec, ("transformers", "peft"))):
        raise BadInput(f"{field} = {path!r} needs the libraries transformers and peft; install them with pip install "
                       "'.[llm]' in a checkout")


def fingerprint(field: str, path: str, what: Needs) -> dict[str, str]:
    """The SHA-256 of a model's weights or tokenizer under the name `field`; nothing if they are not on this machine."""
    from ...core.user_code.file_digest import digest_of  # the copy of this file in an export lacks it

    if (folder := on_disk(path, what)) is None:
        return {}
    # Earlier versions stored the first digest only, so it keeps to the files that they knew.
    usual = files_in(folder, ("config.json", *WEIGHTS) if what == "weights" else TOKENIZER)
    others = {*files_in(folder, (*declared(folder, what), *(OPTIONAL if what == "tokenizer" else ())))} - {*usual}
    return {f"{field} = {path!r}": digest_of(usual), f"a file of {field} = {path!r}": digest_of(sorted(others))}


def on_disk(name: str, needs: Needs = "config") -> Path | None:
    """The folder at a path, or that of a hub name in the cache if it has what is needed."""
    if os.path.isdir(folder := os.path.expanduser(name)):
        return Path(folder).resolve()
    cached = folder_in_cache(name, "config.json")
    return cached if cached and _has(cached, needs) else None


def folder_in_cache(name: str, file: str) -> Path | None:
    """The folder of a hub name, if this file has been downloaded."""
    with suppress(ImportError, ValueError):
        from huggingface_hub import try_to_load_from_cache

        repository, revision = repository_of(name)
        if name and isinstance(path := try_to_load_from_cache(repository, file, revision=revision), str):
            return Path(path).parent
    return None


def repository_of(name: str) -> tuple[str, str | None]:
    """A hub name without its revision, and that if it has one.

    >>> repository_of("google/vit-base-patch16-224@3f49326")
    ('google/vit-base-patch16-224', '3f49326')
    """
    repository, _, commit = name.partition("@")
    return repository, commit or None


def commit_of(name: str) -> str:
    """The commit that a hub name stands for on this machine; "" for a folder, and if it has not been downloaded."""
    cached = None if os.path.isdir(os.path.expanduser(name)) else folder_in_cache(name, "config.json")
    return cached.name if cached else ""


def files_in(folder: Path, patterns: tuple[str, ...]) -> list[Path]:
    return sorted({file for pattern in patterns for file in folder.glob(pattern) if file.is_file()})


def declared(folder: Path, needs: Needs, beyond: Sequence[str] = ()) -> list[str]:
    """Patterns of the files that the configuration, the index or the tokenizer's class names, `beyond` some known."""
    def read(name: str) -> Any:
        return json.loads((folder / name).read_bytes()) if (folder / name).is_file() else {}

    names = ["tokenizer.json"] if needs == "tokenizer" else []
    with suppress(OSError, ValueError, LookupError, TypeError, AttributeError, ImportError):   # loading reports these
        config = read("config.json")
        if needs == "tokenizer":
            from transformers.models.auto import tokenization_auto as auto

            name = (config | read("tokenizer_config.json")).get("tokenizer_class")
            kind: Any = auto.tokenizer_class_from_name(name or auto.TOKENIZER_MAPPING_NAMES[config["model_type"]] or "")
            names = list(kind.vocab_files_names.values())
        elif needs == "weights":
            first = config.get("transformers_weights") or WEIGHTS[0 if (folder / WEIGHTS[0]).is_file() else -1]
            shards = {*read(first).get("weight_map", {}).values()} if first.endswith(".index.json") else {first}
            adapter = ["adapter_config.json", "adapter_model.safetensors"] if read("adapter_config.json") else []
            if all(shard.endswith(".safetensors") and not Path(shard).anchor for shard in shards):   # others: unpickled
                names = sorted({first, *shards, *adapter})
    return [glob.escape(name) for name in names if not any(fnmatch(name, pattern) for pattern in beyond)]


def settings_in(folder: Path, name: str) -> Any:
    """The content of a JSON file in a model's folder; {} if it is missing or damaged, which loading reports."""
    with suppress(OSError, ValueError):
        return json.loads((folder / name).read_bytes())
    return {}


def is_timm_model(folder: Path) -> bool:
    return "pretrained_cfg" in settings_in(folder, "config.json")


def has_image_processor(folder: Path) -> bool:
    """timm keeps the preprocessing in the model's configuration."""
    return bool(files_in(folder, IMAGE_PROCESSOR)) or is_timm_model(folder)


def _has(folder: Path, needs: Needs) -> bool:
    if needs == "image processor":
        return has_image_processor(folder)
    names = declared(folder, needs)
    if needs == "tokenizer":   # the usual vocabularies are alternatives, and a tokenizer of bytes declares none
        found = not names or files_in(folder, (*names, "tokenizer.json", "vocab*", "*.model", "*.tiktoken", *OPTIONAL))
        return bool(found) and all(files_in(folder, (name,)) for name in declared(folder, needs, TOKENIZER))
    return needs == "config" or bool(names) and all(files_in(folder, (name,)) for name in names)


def _downloaded(field: str, name: str, needs: Needs, cached: Path | None) -> Path:
    """Download the missing files, of the revision that is cached if one is."""
    from huggingface_hub import snapshot_download

    from ..download_sources import retried  # other runs need none of it

    more = ["config.json", "generation_config.json", *TOKENIZER, *OPTIONAL, *(WEIGHTS if needs == "weights" else ())]
    more += (*IMAGE_PROCESSOR, *POOLING)
    repository, revision = repository_of(name)
    # The Hub's * also matches subfolders, which hold other formats of the model.
    ignored = ["*.py", "*.bin", "*.pt", "*.pkl", *(each.replace("*", "*/*") for each in more if "*" in each)]
    asked: list[str] = []
    with hub_errors(field, name):
        while more:   # the configuration can name an index, which names the shards
            asked += more
            download = partial(snapshot_download, repository, revision=cached.name if cached else revision,
                               allow_patterns=asked, ignore_patterns=ignored)
            folder = Path(str(retried(download)))
            cached, more = folder, declared(folder, needs, asked)
    return folder


@contextmanager
def hub_errors(field: str, name: str) -> Iterator[None]:
    """Turn the errors of a request to the Hub into BadInput."""
    from huggingface_hub import errors

    try:
        yield
    except errors.HFValidationError:
        raise BadInput(f"{field} = {name!r} is neither a folder on this machine nor a model's name on the Hugging Face "
                       "Hub; give a folder written by save_pretrained, or a name such as "
                       "distilbert/distilgpt2") from None
    except errors.GatedRepoError:
        raise BadInput(f"{field} = {name!r} is a gated model; accept its licence on the Hugging Face Hub and run hf "
                       "auth login") from None
    except errors.RepositoryNotFoundError:
        raise BadInput(f"{field} = {name!r} is neither a folder on this machine nor a public model on the Hugging Face "
                       "Hub; check its spelling, or run hf auth login if it is private") from None
    except Exception as error:   # the HTTP library has its own
        raise BadInput(f"{field} = {name!r} is neither a folder on this machine nor a complete model in the Hugging "
                       f"Face cache, and it cannot be downloaded ({type(error).__name__}); check the name, the network "
                       f"and HF_HUB_OFFLINE, or copy the folder that hf download {name} --local-dir writes") from None
