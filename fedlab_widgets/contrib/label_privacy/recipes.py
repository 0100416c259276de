"""Recipes for learning from label aggregates."""

from ...experiments.recipes.book import group
from ...parts.net.logistic import Logistic
from .bag_sgd import BagSGD

enter = group("private")

enter(
    "bag-labels", "Label privacy: trains on noisy label proportions of small bags of samples.",
    "Javanmard et al. (2024)", label="Learning from label aggregates",
    differences=("The paper is about regression without federation; classification and clients are ours. Its risk "
                 "formula and optimal bag size, for least squares, are in the gallery."),
    net=Logistic(), local=BagSGD(bag=8, rho=0.0, epsilon=1.0, lr=1.0, batch=16), rounds=20,
)
