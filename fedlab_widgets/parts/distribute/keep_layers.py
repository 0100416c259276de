from pydantic import Field

from ...core.layout import HEAD, NORM
from ...core.net_kinds import with_kinds
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.text import listed
from ..no_effect import no_effect
from .base import Distribute


@part
class LocalLayers(Distribute):
    """Keep some layers local: each client has its own copy, which is never transmitted or averaged.

    A client's weights [P] combine the global model's shared layers with its own local layers, which equal the initial
    model until it has trained. Local layers have no communication cost. `"*"` keeps everything, so clients train alone.
    `"@norm"` keeps all normalisation layers with their running statistics (FedBN). `"@head"` keeps the last layer
    on the way to the prediction, whatever its name, and any normalisation after it (FedPer). The head is found by
    tracing one batch. It includes all layers that add up to the prediction, but no auxiliary outputs. Of a frozen head,
    the adapters are kept. To keep a whole block, name it, as in `"classifier.*"`.

    Raises BadInput if a pattern matches no layer.

    Source: Arivazhagan et al. (2019) (FedPer), with any set of layers.
    """

    when = "when clients should share a representation but make personalised predictions"

    layers: tuple[str, ...] = Field(("*",), min_length=1,
                                    description="names of the tensors that stay local, with * as a wildcard: \"3.*\"")

    @property
    def shares_weights(self):
        return "*" not in self.layers

    def kept(self, layout):
        return self.layers

    def start(self, world, state, ids):
        kept = world.layout.columns(self.layers)
        if not kept.width:   # only buffers stay local
            return state.model.expand(len(ids), -1)
        return with_kinds(world.net, kept.put(state.own.gather(ids), into=state.model), ids)

    def remarks(self, plan):
        codec, plain = plan.experiment.encode, type(plan.experiment).model_fields["encode"].default
        if not plan.space.width and codec != plain:
            yield no_effect(codec, "when all layers stay local: a codec applies only to the update",
                            "set encode to 'Uncompressed'", {"encode": plain})
        idle = (1 - plan.participation.rate) ** plan.experiment.rounds
        if not self.shares_weights and plan.world.clients > 1 and idle > 0.1:
            yield Problem(f"about {idle:.0%} of the clients are never sampled, and are scored with an untrained model",
                          "let all clients take part, with schedule=fl.Synchronous()", "schedule")

    def phrase(self):
        if self.layers == ("*",):
            return "clients started from their own previous model, which was never transmitted,"
        if self.layers == (NORM,):
            return "clients started from the global model and their own normalisation layers (FedBN, Li et al., 2021b),"
        layers = "last layer" if self.layers == (HEAD,) else (
            f"layer{'s' * (len(self.layers) > 1)} {listed(self.layers)}")
        return (f"clients started from the global model except for the {layers}, which stayed local (after "
                "Arivazhagan et al., 2019),")
