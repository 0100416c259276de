from pydantic import Field

from ...core.spec.part import part
from .base import Partition
from .home_clients import send_home
from .iid import IID


@part
class ByGroup(Partition):
    """Group skew: concentrate each sensitive group at its own clients.

    The clients are divided into one block per group. A fraction `skew` of a group's samples goes to its own block and
    the rest to the others, so skew = 1 / groups means no skew and 1 means complete separation. `assign` returns client
    indices [n].

    Raises BadInput for fields out of range. Source: the second split of Hamman and Dutta (2024), extended here from two
    clients to any number.
    """

    in_menu = "first"
    tag = "other groups"
    _assigns_persons = True

    clients: int = Field(10, ge=1, le=1_000_000, description="number of clients")
    skew: float = Field(0.9, ge=0, le=1, description="fraction of each group's samples that goes to its own clients")

    def count(self, data):
        return self.clients

    def assign(self, data, key):
        return send_home(data.group, max(len(data.groups), 1), self.clients, self.skew, key)

    def without_skew(self, groups):
        return {"skew": 1 / max(groups, 2)}

    def without_groups(self):
        return IID(clients=self.clients)

    def phrase(self):
        return (f"by group: a fraction {self.skew:g} of each group's samples went to its own clients and the rest to "
                "the others (following Hamman and Dutta, 2024)")
