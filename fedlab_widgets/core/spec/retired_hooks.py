"""Hooks and flags that the engine no longer reads. A class that defines one would train as if it did not."""

from __future__ import annotations

from ..errors import BadInput
from ..imports import is_built_in

_TRAFFIC = "`messages`, and a stage that writes to `ctx.transfers`"
_PARTICIPATION = "`participation`"
_OF_ALL_SLOTS = {"lacks": "`problems_with_data`", "shows": "`views`"}
# By slot, each name and what has taken its place.
_RETIRED = {
    "aggregate": {
        "excludes": "a stage at `Point.COHORT`",
        **dict.fromkeys(("links", "sends_back", "certain"), _TRAFFIC),
    },
    "correct": {"grad": "`step_gradient`", "plain_steps": "`misfits`"},
    "distribute": {
        "after": "`end_round`",
        "at_home": "`kept_at_client`",
        "expected": "`messages`",
        **dict.fromkeys(("local_memory", "heard"), "a stage at `Point.START`"),
    },
    "encode": {"price": "`wire`", "sums": "a subclass of `fl.SecureAggregation`"},
    "fairness": {"decides": "`post_processes`"},
    "local": {
        "in_turn": "`travels`, and a stage at `Point.MODEL`",
        **dict.fromkeys(("listening", "replies", "reply"), _TRAFFIC),
    },
    "network": dict.fromkeys(("through", "visits"), "`lines`"),
    "personalise": {"learn": "a stage at `Point.SEND`"},
    "privatise": {
        "client": "a stage at `Point.UPDATE`",
        "count": "a stage at `Point.CONTRIBUTION`",
        "learn": "a stage at `Point.SUM`",
        "summand": "a stage at `Point.SEND`",
    },
    "sampler": dict.fromkeys(("rate", "sampling", "certain"), _PARTICIPATION),
    "schedule": {
        "overhead": "`messages`",
        **dict.fromkeys(("eligible", "asked", "sampling", "reports", "expected", "certain"), _PARTICIPATION),
    },
}


def retired_hooks(slot: str) -> dict[str, str]:
    """What replaces each retired name of a slot."""
    return _OF_ALL_SLOTS | _RETIRED.get(slot, {})


def refuse_retired_hooks(cls: type, slot: str) -> None:
    """Raise BadInput if a user's class, or a mixin of it, defines a retired hook. Fields may have any name."""
    if slot == "attack" and "liars" in getattr(cls, "model_fields", ()):
        raise BadInput(f"{cls.__name__} has a field `liars`, which no longer decides who attacks; call it `malicious`")
    own = [base for base in cls.__mro__ if not is_built_in(base)]
    for name, successor in retired_hooks(slot).items():
        if any(name in vars(base) for base in own):
            raise BadInput(
                f"{cls.__name__} defines `{name}`, which is no longer a hook; use {successor}, or rename it if it is "
                "a helper of your own"
            )
