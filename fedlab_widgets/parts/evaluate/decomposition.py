import math
from collections.abc import Iterator
from typing import Any

from pydantic import Field

from ...core.events import Evaluated
from ...core.spec.guarantee import Guarantee
from ...core.spec.part import part
from ...core.spec.secrecy import secret_noise_field
from ...disparity import private_tables
from ...disparity.pid import chance, decompose, most_groups
from ...disparity.private_tables import LEAST, MOST, TableLedger
from .base import Evaluate

ATOMS = ("unique", "redundant", "masked")
MOST_LABELS = 20   # of a text's next character nobody asks whether it is fair, and bands would take minutes
BITS = ("global_disparity", "local_disparity", *ATOMS)


@part
class Decomposition(Evaluate):
    """Decompose the disparity between groups into unique, redundant and masked disparity, in bits.

    Uses the count table [group, prediction, client] of the validation samples. Records the plug-in estimates
    `global_disparity`, `local_disparity`, `unique`, `redundant` and `masked`, the solver's remaining gap
    `disparity_gap`, and `unique_corrected` and so on, which subtract the small-sample bias. The slower `unique_lo`,
    `unique_hi` and so on are the 95% null range (`pid.chance`), from 200 permutations of the persons. With three or
    more groups there may be fewer, and only the last round has them. The seed is the same in every round, so the
    fairness panel shows the same range. Metrics are NaN without groups or samples, and with more than twenty classes or
    50 groups; with three or more classes, ten groups.

    With `epsilon`, all of these are computed from tables with Laplace noise, released anew at each evaluation
    (`private_tables.release`). The record determines the noise, so a report repeats the release, and reveals
    nothing new. Null ranges then come from `private_tables.chance`. The corrected metrics are NaN because the bias from
    the noise is unknown, and all metrics are NaN if the noisy table is empty. `tables_epsilon` is an upper bound on the
    privacy cost of all releases so far: their sum if delta is 0, otherwise a tighter bound from the privacy loss
    distribution.

    The guarantee covers these metrics only. The run's record still contains the true counts, and accuracies, gaps,
    per-client rates, the ROC hull and the fairness limits are computed from them without protection. The fairness panel
    and the methods text state this.

    Raises nothing. Source: Hamman and Dutta (2024); see `disparity/pid.py`.
    """

    label = "Disparity decomposition"
    only_with = dict.fromkeys(("delta", "secret_noise"), ("epsilon", True))

    epsilon: float | None = Field(None, ge=LEAST, le=MOST,
                                  description="epsilon of each release of the count tables; empty means no noise and "
                                              "no privacy")
    delta: float = Field(0.0, ge=0, lt=1,
                         description="delta of the guarantee for all releases together; 0 adds up their epsilons")
    secret_noise: bool | None = secret_noise_field()

    @property
    def protected_unit(self) -> str:
        return "" if self.epsilon is None else "sample"

    @property
    def noise_added_by(self) -> str:
        return "clients"

    def guarantees(self, record: Any) -> Iterator[Guarantee]:
        if self.epsilon is None:
            return
        e, ledger = record.experiment, TableLedger(self.epsilon, self.delta)
        recorded = {event.round: value for event in record.events if isinstance(event, Evaluated)
                    and (value := event.metrics.get("tables_epsilon")) is not None}

        def spent(round: int) -> float:
            if record.start:
                return max((value for at, value in recorded.items() if at <= round), default=0.0)
            return ledger.so_far(round // e.evaluate.every + bool(round == e.rounds and round % e.evaluate.every))

        yield Guarantee("private evaluation", "sample", self.slot, "add or remove one validation sample",
                        "the disparity decomposition only, not the model or other metrics",
                        "each client adds noise to its own table", self.delta, spent)

    def read(self, tables):
        table, spent = self._table(tables), {}
        if self.epsilon is not None:
            spent = {"tables_epsilon": TableLedger(self.epsilon, self.delta).so_far(tables.reading)}
        if table is None:
            return {name: math.nan for name in BITS} | spent
        found = decompose(table if self.epsilon is None else table.probabilities)
        return ({name: getattr(found, name) for name in BITS} | {"disparity_gap": found.gap}
                | {f"{name}_corrected": getattr(found.corrected, name, math.nan) for name in ATOMS} | spent)

    def later(self, tables, round):
        # A permutation would take noisy counts as exact, and the persons would disclose more than the noisy tables.
        is_unknown = tables.noisy or (tables.persons and self.epsilon is not None)
        is_slow = len(tables.groups) > 2 and not tables.is_last   # each permutation needs an optimisation
        if is_unknown or is_slow or (table := self._table(tables)) is None:
            return {}
        reached = chance(table, persons=tables.persons) if self.epsilon is None else private_tables.chance(table)
        return {f"{name}_{end}": reached[name][i] for name in ATOMS for i, end in enumerate(("lo", "hi"))}

    def _table(self, tables):
        """Counts [group, prediction, client] or, with epsilon, what is `Released` of them; None where there is none."""
        table = tables.counts.sum(2).permute(1, 2, 0).numpy()
        groups, classes, _ = table.shape
        if not (1 < groups <= most_groups(classes) and classes <= MOST_LABELS and table.sum()):
            return None
        if self.epsilon is None:
            return table
        seed = tables.seed if tables.secret_seed is None else tables.secret_seed
        try:
            return private_tables.release(table, self.epsilon, seed, tables.round)
        except ValueError:   # the noise left nobody
            return None
