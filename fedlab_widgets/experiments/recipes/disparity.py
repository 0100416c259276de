"""Hamman and Dutta's splits of Adult and of a synthetic set to two clients: each makes one part of disparity large.

What their released code does was read, not run (github FaisalHamman/FairFL-PID); no number of the paper is quoted.
"""

from ...parts.local.sgd import SGD
from ...parts.net.logistic import Logistic
from ...parts.partition.by_group import ByGroup
from ...parts.partition.iid import IID
from ...parts.partition.masked import Masked
from ...parts.task.benchmarks.synthetic import TwoGaussians
from .book import group

enter = group("where disparity comes from")

PAPER = "Hamman and Dutta (2024)"

# Adult. We differ from the released code in what is common to the three splits:
#
# - sex is withheld from the model (there it is among the inputs); `task.withhold=False` brings it back;
# - accuracy is read on the official test rows, gaps and parts on held-out rows of the clients (there on training
#   rows);
# - statistical parity is a difference of rates (there, of joint probabilities);
# - training is plain SGD for 30 rounds of 2 epochs in batches of 128, and the net has one hidden layer of 64 (there
#   Adam at 0.01, 50 rounds of 10 epochs, batches of 1000, two hidden layers of 32);
# - clients learn without a penalty (there with one on the gap of statistical parity inside the client).
#
# And in the splits: ours keep an exact share of the rows at home. For the limits of accuracy the released code sends
# 92 % of men and 8 % of women to one client and swaps 1 % of the smaller one at random; its training runs skew sex
# less. Its lambda is a number of random swaps between two halves of equal size; ours are as large as the rows that
# belong to them.
TRAINING = SGD(lr=0.1, epochs=2, batch=128)

ON_ADULT = ("Clients train by SGD without a parity penalty, sex is withheld from the model, and gaps are measured on "
            "validation samples; the released code uses Adam, a penalty, sex as an input and training samples.")
enter(
    "pid-iid", "Two IID clients: the disparity is unique.", PAPER,
    label="Unique disparity (Adult)", differences=ON_ADULT,
    partition=IID(clients=2), local=TRAINING,
)

enter(
    "pid-sex-skew", "One client with mostly women and one with mostly men: the disparity is redundant.", PAPER,
    label="Redundant disparity (Adult)", differences=ON_ADULT,
    partition=ByGroup(clients=2, skew=0.92), local=TRAINING,
)

enter(
    "pid-masked", "Two clients with opposite gaps: the disparity is masked, and local disparity far exceeds "
                  "global.", PAPER,
    label="Masked disparity (Adult)", differences=ON_ADULT,
    partition=Masked(clients=2, lam=0.9), local=TRAINING,
)

# The synthetic set: the label nearly tells the group, so to be right is to be unfair. In the released code it serves
# for the limits of accuracy, dealt in the same three ways, with 1000 points and a logistic regression fitted at once.
# Here there are 10,000 points, because parts are read on a fifth of each client's rows, and the regression is learned
# by federated averaging.
GAUSSIANS = {"task": TwoGaussians(rows=10_000), "net": Logistic(), "local": SGD(lr=0.1, batch=128), "rounds": 10}

ON_GAUSSIANS = "10,000 samples and federated training, where the released code fits one logistic regression to 1,000."
enter(
    "pid-synthetic", "Two Gaussians whose label nearly determines the group: the disparity is large and unique.", PAPER,
    label="Unique disparity (synthetic)", differences=ON_GAUSSIANS,
    **GAUSSIANS, partition=IID(clients=2),
)

# The other two splits show less pure parts than their names promise (ours, means over five seeds, in bits). By group,
# all of the global disparity (0.34) is redundant, as it should be; but the local one does not go away (0.11, all of it
# masked), for each client still has some of the other group and is right about them, too.
enter(
    "pid-synthetic-skew", "Two Gaussians partitioned by group: the global disparity is redundant, and some is "
                          "masked.", PAPER,
    label="Redundant disparity (synthetic)", differences=ON_GAUSSIANS,
    **GAUSSIANS, partition=ByGroup(clients=2, skew=0.92),
)

# By label and group, most stays unique (0.34). Label and group differ in one row in twenty, so that there is little to
# mask: 0.04 bits, above chance, and local disparity no more than a tenth above global. With lambda = 1 it is 0.12. For
# clients that are unfair in opposite directions see `pid-masked`, on Adult.
enter(
    "pid-synthetic-masked", "Two Gaussians partitioned by label and group: some disparity is masked, but most stays "
                            "unique.", PAPER,
    label="Masked disparity (synthetic)", differences=ON_GAUSSIANS,
    **GAUSSIANS, partition=Masked(clients=2, lam=0.9),
)
