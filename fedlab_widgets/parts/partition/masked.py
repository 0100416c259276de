from pydantic import AliasChoices, Field

from ...core.errors import BadInput
from ...core.spec.part import part
from .base import FixedCount
from .home_clients import send_home
from .strata import require_classes


@part
class Masked(FixedCount):
    """Masked disparity: half of the clients get the samples with label = group, the others those with label != group.

    Label and group are then perfectly correlated in one half and anticorrelated in the other. The gaps cancel overall,
    so local disparity far exceeds global disparity. `lam` is the fraction of samples that follow this rule: 0.5 means
    no skew and 1 complete separation. `assign` returns client indices [n].

    Raises BadInput unless there are two classes and two groups. Source: the third split of Hamman and Dutta (2024),
    whose code swaps N (2 - 2 lambda) random pairs.
    """

    label = "Masked disparity"
    tag = "other groups"
    skews = "groups"

    clients: int = Field(10, ge=2, le=1_000_000, description="number of clients")
    lam: float = Field(0.9, ge=0, le=1, validation_alias=AliasChoices("lam", "lambda"),
                       description="lambda: fraction of samples that are assigned by their label and group")

    def assign(self, data, key):
        require_classes(data, self.name)
        if len(data.labels) != 2 or len(data.groups) != 2:
            raise BadInput(f"partition = Masked needs two classes and two groups, but the data have {len(data.labels)} "
                           f"and {len(data.groups)}; choose partition=by_group or dirichlet")
        return send_home((data.y != data.group).long(), 2, self.clients, self.lam, key)

    def without_skew(self, groups):
        return {"lam": 0.5}

    def phrase(self):
        return (f"by label and group: a fraction {self.lam:g} of the samples went to one half of the clients if label "
                "and group agreed and to the other half if not, and the rest the opposite way (following "
                "Hamman and Dutta, 2024)")
