"""The parts that run on real sites. The list is in one place, and not on the parts, so that an operator can audit it.

None of them opens a file or runs code that it is given: `model_file` only names one that the operator has installed.
A test compares each with the simulation.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from ...core.spec.part import built_in_name, paths_in
from ...core.spec.problem import Problem
from ...core.stages import Point, RoundPart
from ...core.user_code.user_objects import UserObject, is_custom_class, runs_user_code, user_defines

ALLOWED = {slot: frozenset(names.split()) for slot, names in {
    "task": "site_tables", "partition": "natural", "net": "logistic mlp branches model_file", "network": "instant",
    "schedule": "synchronous",
    "sampler": "all_clients uniform_sampler fraction_sampler poisson_sampler round_robin by_size",
    "distribute": "broadcast local_layers",
    "local": """sgd adam adam_w private_sgd head_then_body least_loss ordered_dropout sub_models fedala fedbabu fedlc
        fedntd fedrod gce lg_fedavg per_fedavg pfedme""",
    "correct": """contrastive control_variate dynamic_regulariser l1_penalty normalise_steps prototypes proximal
        sharpness_aware""",
    "personalise": "fine_tune mixture own_model",
    "fairness": """afl fair_batch fair_thresholds fair_weights parity_penalty parity_prices prop_fair qffl reweigh
        steer term worst_group""",
    "encode": """uncompressed drive float16 float4 log_byte low_rank nonzero one_branch quantise random_mask
        seeded_projection sign ternary top_k""",
    "aggregate": """mean median bucketing bulyan by_branch centred_clipping fed_mgda flag fltrust fools_gold
        geometric_median krum majority_sign mean_around_median nearest_neighbour_mixing norm_clipping pcb_merging
        reputation trimmed_mean""",
    "server": "server_sgd adaptive extrapolation server_momentum", "evaluate": "accuracy decomposition gaps"}.items()}
SERVER_SLOTS = ("aggregate", "server", "sampler", "evaluate")
ONLY_DP_SGD = "sites run no mechanism but DP-SGD, and a simulation of this one on the server would protect nothing"
SIMULATED = "it exists only to be simulated"
REASONS = {"partition": "each site is one client, with the samples that it has",
           "schedule": "sites train in synchronous rounds", "net": "sites train models for tables",
           **dict.fromkeys(("attack", "probe", "network", "sampler"), SIMULATED)}


def stays_on_server(part: Any, e: Any) -> bool:
    """Whether a part is the user's own, and changes nothing that a site computes."""
    is_own = is_custom_class(part) or isinstance(part, UserObject)
    if not is_own or part.slot not in SERVER_SLOTS or part.protected_unit:
        return False
    if user_defines(part, "weigh") and e.local.corrections:   # some scale what they send by the client's weight
        return False
    stages = part.stages(e) if isinstance(part, RoundPart) else ()
    return not any(stage.point.on_client or stage.point is Point.PREDICT for stage in stages)


def unsupported(e: Any) -> Iterator[Problem]:
    """Why an experiment cannot run on sites."""
    for path, part in paths_in(e):
        if stays_on_server(part, e):
            continue
        allowed = ALLOWED.get(part.slot, frozenset())
        fix = f"choose one of {', '.join(sorted(allowed))}" if allowed else "remove it"
        private = part.slot == "privatise" or part.protected_unit and (path, part.name) != ("local", "private_sgd")
        if is_custom_class(part) or runs_user_code(part) and built_in_name(part) not in allowed:
            reason = "a site runs no code that it is sent"
            if part.slot == "net":
                fix = "put the model into a file that the operators install, and pass fl.ModelFile.of('net.py')"
        elif part in [each for each in e.fairness if each._has_local_thresholds]:
            reason, fix = "the run would not learn the sites' thresholds", "use scope='global' or 'both'"
        elif private or path == "encode" and e.encode.sums:
            reason, fix = ONLY_DP_SGD, "use local=fl.PrivateSGD(), for which each site draws secret noise"
        elif built_in_name(part) not in allowed:
            reason = REASONS.get(part.slot, "it needs samples or messages that sites do not exchange")
        else:
            continue
        yield Problem(f"{path} = {part._title} does not run on real sites: {reason}", fix, path)
    if e.local.protected_unit and e.personalise is not None:
        yield Problem(f"personalise = {e.personalise._title} trains outside a site's privacy ledger", "remove it",
                      "personalise")
    if e.local.protected_unit and (clip := dict(e.local).get("clip") or 1) < 1e-6:
        yield Problem(f"local.clip = {clip:g} is so small that a gradient's norm could underflow and escape it",
                      "use at least 1e-6", "local.clip")
    fixed: dict[str, tuple[Any, str]] = {
        "partition.column": (None, REASONS["partition"]), "schedule.unseen": (0.0, SIMULATED),
        "evaluate.adapt_steps": (None, SIMULATED), "evaluate.validation": (None, "the schema fixes each site's split")}
    for path, (usual, reason) in fixed.items():
        slot, field = path.split(".")
        if (value := dict(getattr(e, slot)).get(field, usual)) != usual:
            yield Problem(f"{path} = {value!r} does not run on real sites: {reason}", f"set it to {usual}", path,
                          [{path: usual}])
    if e.evaluate.clients < len(e.task.clients):
        yield Problem(f"evaluate.clients = {e.evaluate.clients} leaves out sites that hold test samples",
                      f"set it to {len(e.task.clients)}", "evaluate.clients")
