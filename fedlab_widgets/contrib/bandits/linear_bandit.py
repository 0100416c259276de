import torch
from pydantic import Field

from ...core.data.client_data import Data
from ...core.data.headline import Headline
from ...core.errors import BadInput
from ...core.random import seeds
from ...core.spec.part import part
from ...parts.task.base import Classification

TESTED = 2000        # users in the test set
MOST = 250_000_000   # numbers: 1 GB


@part
class LinearBandit(Classification):
    """A contextual bandit in several silos, where an arm's reward is linear in its features.

    Inputs are float32 [users, arms, dimension], uniform on the unit sphere, and the label is the arm with the highest
    mean reward x . theta. Clients are silos, with names such as "silo 1"; use `partition=fl.Natural()`. All silos share
    the unit vector `theta()` [dimension]. `LinUCB` draws the reward of a chosen arm as x . theta + N(0, noise^2).
    Rewards are unbounded, so a privacy mechanism must clip them.

    There is no sensitive attribute, and 2,000 further users are the test set. A fifth of each silo's users is held out
    for validation, so 2,000 of 2,500 users are served. For real data, override `load` and `mean_rewards`.

    Raises BadInput for fields out of range, and for more than a gigabyte of features. Source: the synthetic experiments
    of Zhou and Chowdhury (2024) at a smaller scale; they use 100 silos of 10,000 users, 100 arms, dimension 10 and
    noise 0.5. Their feature distribution was not verified.
    """

    in_menu = "no"
    apart = True

    silos: int = Field(20, ge=1, le=1000, description="number of silos, each of which is a client")
    users: int = Field(2500, ge=5, le=100_000, description="users per silo, a fifth of whom are held out")
    arms: int = Field(20, ge=2, le=1000, description="number of arms per user, each with its own features")
    dimension: int = Field(5, ge=1, le=50, description="number of features per arm")
    noise: float = Field(0.5, ge=0, le=10, description="standard deviation of the rewards")
    draw: int = Field(0, ge=0, le=2**53 - 1,
                      description="seed of the users and theta, independent of the experiment's seed")

    def headline(self) -> Headline:
        return Headline("regret", "Regret", "Mean reward lost per user so far, against always choosing the best arm.",
                        higher_is_better=False, view="nodes", predicts=False)

    def theta(self) -> torch.Tensor:
        """Return the true parameter, a float64 unit vector [dimension]."""
        drawn = seeds.normals(seeds.keys(self.draw, "bandit theta", 0, 0), self.dimension, torch.float64)
        return drawn / drawn.norm()

    def mean_rewards(self, x: torch.Tensor, y: torch.Tensor) -> torch.Tensor:
        """Compute every arm's expected reward. The learner sees only the chosen arm's, with noise.

        Args:
            x: The arms' features, shape [..., arms, dimension].
            y: Each user's label, which is the best arm, shape [...].

        Returns:
            The rewards [..., arms], with the dtype and device of x.

        Example:
            >>> LinearBandit(dimension=2).mean_rewards(torch.zeros(3, 2), torch.tensor(0)).abs()
            tensor([0., 0., 0.])
        """
        return x @ self.theta().to(x)

    def load(self):
        if (size := self.silos * self.users * self.arms * self.dimension) > MOST:
            raise BadInput(f"task.users = {self.users} in {self.silos} silos, with {self.arms} arms of "
                           f"{self.dimension} features, needs {size:,} values, above the limit of {MOST:,}; lower one "
                           "of them")
        owner = torch.arange(self.silos).repeat_interleave(self.users)
        (x, y), (test_x, test_y) = (self._users(purpose, count) for purpose, count in
                                    (("bandit users", len(owner)), ("bandit test users", TESTED)))
        return Data(x, y, torch.zeros_like(y), test_x, test_y, torch.zeros_like(test_y), groups=("all",), client=owner,
                    labels=tuple(f"arm {a + 1}" for a in range(self.arms)),
                    client_names=tuple(f"silo {i + 1}" for i in range(self.silos)))

    def _users(self, purpose: str, count: int) -> tuple[torch.Tensor, torch.Tensor]:
        """Features [count, arms, dimension] and the best arm [count] of users."""
        keys = seeds.keys(self.draw, purpose, 0, torch.arange(count))
        x = seeds.normals(keys, self.arms * self.dimension).view(count, self.arms, self.dimension)
        x = x / x.norm(dim=2, keepdim=True)
        return x, (x.double() @ self.theta()).argmax(1)

    def phrase(self):
        return (
            f"a linear bandit: {self.silos:,} silos of {self.users:,} users, each with {self.arms:,} arms of "
            f"{self.dimension} features, and rewards with noise of standard deviation {self.noise:g}"
        )
