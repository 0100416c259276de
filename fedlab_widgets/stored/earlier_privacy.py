"""The privacy of a run that an earlier revision trained. Its events lack epsilon, so its noise is calibrated again."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cached_property
from typing import Any

from torch import Tensor

from ..core.accounting.sample_account import SampleAccount
from ..core.spec.guarantee import Caveat
from ..engine.build_world import split_task
from ..engine.privacy.file_protection import file_caveat
from ..engine.privacy.planned_caveats import planned_caveats, unit_caveats
from ..engine.privacy.privacy_record import PrivacyRecord
from ..experiments.supplied import is_supplied
from ..parts.local.unshared import can_omit_noise, sends_only_updates
from .revisions import Change


class EarlierPrivacyRecord(PrivacyRecord):
    """`PrivacyRecord` returns it for such a run."""

    @property
    def masks_statistics(self) -> bool:
        return Change.MASKED_STATISTICS.applies_to(self.revision)

    @cached_property
    def planned_rounds(self) -> Tensor | None:
        return super().planned_rounds if Change.PLANNED_PARTICIPATION.applies_to(self.revision) else None

    def sample_account(self, private: Any, sizes: Tensor, client: int = 0) -> SampleAccount:
        rounds = self.experiment.rounds
        if not Change.PER_CLIENT_NOISE.applies_to(self.revision):
            private = private.calibrated(sizes, rounds)
        is_quick = Change.QUICK_CALIBRATION.applies_to(self.revision)
        return private.account(sizes, rounds, self.demands, self.planned_rounds, is_quick, client)

    def _omits_noise(self) -> bool:
        e = self.experiment
        if Change.PRIVATE_POOLED_TRAINING.applies_to(self.revision):
            return super()._omits_noise()
        has_change = Change.UNSHARED_WITHOUT_NOISE.applies_to(self.revision)
        return has_change and sends_only_updates(e) and can_omit_noise(e.local)

    def _unrecorded_caveats(self) -> Iterator[Caveat]:
        e = self.experiment
        if not Change.RECORDED_CAVEATS.applies_to(self.revision):
            yield from planned_caveats(e, trained=split_task(e))
            return
        if is_supplied(e.task) and not Change.UNIT_CAVEATS.applies_to(self.revision):
            yield from unit_caveats(e)
        if not Change.FILE_CAVEAT.applies_to(self.revision) and (caveat := file_caveat(e)):
            yield caveat
