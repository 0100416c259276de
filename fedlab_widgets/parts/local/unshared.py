"""The rule for a model that never leaves its client: it is trained without DP noise or clipping.

Noise would cost accuracy and protect nothing that the server sees. Epsilon does not cover such a model, so nothing
that is sent may depend on it. Local layers that are trained together with transmitted ones therefore keep DP-SGD.
"""

from __future__ import annotations

from ...compat.revisions import Change
from ...core.spec.guarantee import WITHOUT_NOISE, Caveat
from ...core.world import World
from .base import Local
from .optimiser import Optimiser

# What `Part.disclosures` yields for such models.
UNSHARED_MODELS = "personalised models", "models fitted to a client's samples, which it does not send", "each client"
NOTHING_SENT = Caveat(WITHOUT_NOISE, "clients send nothing, so their models are trained without noise, and "
                                     "no ε covers them")


def unshared_training(local: Local, world: World) -> Local:
    """The local training for a model that stays on its client: `local`, without DP-SGD.

    A private optimiser that defines its own steps is kept, since its noise cannot be told from the rest of them.
    """
    optimiser = local.optimiser_in_force
    replaceable = isinstance(optimiser, Optimiser) and optimiser.protected_unit and optimiser.can_minimise
    if not world.has(Change.UNSHARED_WITHOUT_NOISE) or not replaceable:
        return local
    from .private_settings import without_noise  # imports optimisers that other runs do not need

    if optimiser is local:
        return without_noise(optimiser)
    return local.model_copy(update={local.holds_setting: without_noise(optimiser)})
