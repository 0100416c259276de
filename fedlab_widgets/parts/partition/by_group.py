from pydantic import Field

from ...core.data.client_data import own_uniforms
from ...core.spec.part import part
from .base import FixedCount
from .home_clients import send_home, send_home_alone
from .iid import IID


@part
class ByGroup(FixedCount):
    """Group skew: concentrate each sensitive group at its own clients.

    The clients are divided into one block per group. A fraction `skew` of a group's samples goes to its own block and
    the rest to the others, so skew = 1 / groups means no skew and 1 means complete separation. `assign` returns client
    indices [n].

    Raises BadInput for fields out of range. Source: the second split of Hamman and Dutta (2024), extended here from two
    clients to any number.
    """

    in_menu = "first"
    tag = "other groups"
    skews = "groups"

    clients: int = Field(10, ge=1, le=1_000_000, description="number of clients")
    skew: float = Field(0.9, ge=0, le=1, description="fraction of each group's samples that goes to its own clients")

    def _assigns_alone(self, task, protects_persons):
        # A person in several groups follows the first, which one sample can change.
        return task._has_own_hashes and (protects_persons or not dict(task).get("whole_persons"))

    def assign(self, data, key):
        blocks = max(len(data.groups), 1)
        if data.hashes is not None:
            return send_home_alone(data.group, blocks, self.clients, self.skew, own_uniforms(data.hashes, key, 3))
        return send_home(data.group, blocks, self.clients, self.skew, key)

    def without_skew(self, groups):
        return {"skew": 1 / max(groups, 2)}

    def without_groups(self):
        return IID(clients=self.clients)

    def phrase(self):
        return (f"by group: a fraction {self.skew:g} of each group's samples went to its own clients and the rest to "
                "the others (following Hamman and Dutta, 2024)")
