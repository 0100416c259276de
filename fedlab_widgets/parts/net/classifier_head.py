"""The layers of a `transformers` sequence classifier that stay trainable when the rest is frozen."""

from torch import nn

from .language_model import LanguageModel


def classifier_head(net: nn.Module) -> list[str]:
    """The names of a classifier's head and of other layers that were not pretrained; empty for any other model."""
    if not isinstance(net, LanguageModel) or net.kind != "classifier":
        return []
    head = {name for name, child in net.model.named_children()
            if child is not net.model.base_model and list(child.parameters())}
    head |= {name.rpartition(".")[0] for name in net.untrained if name.partition(".")[0] not in head}
    return sorted(f"model.{name}" for name in head)


def head_weights(net: nn.Module) -> list[nn.Parameter]:
    """The trainable weights of these layers. Under an adapter of peft they are its copies."""
    copies = [p for name, p in net.named_parameters() if ".modules_to_save." in name]
    own = (p for name in classifier_head(net) for p in net.get_submodule(name).parameters())
    return [p for p in copies or own if p.requires_grad]
