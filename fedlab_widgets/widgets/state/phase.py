"""The phases of a run in the lab. A saved page shows them too, without a runner."""

from enum import StrEnum


class Phase(StrEnum):
    """Where a run stands; what may be pressed follows from it."""

    IDLE = "idle"
    PREPARING = "preparing"
    RUNNING = "running"
    PAUSED = "paused"
    STOPPING = "stopping"
    DONE = "done"
    STOPPED = "stopped"
    FAILED = "failed"


AT_WORK = frozenset({Phase.PREPARING, Phase.RUNNING, Phase.PAUSED, Phase.STOPPING})
