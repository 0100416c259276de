"""Recommendation from interactions between users and items."""

from ...experiments.experiment import Evaluation
from ...experiments.recipes.book import group
from ...parts.aggregate.mean import Mean
from ...parts.distribute.keep_layers import LocalLayers
from ...parts.evaluate.accuracy import Accuracy
from ...parts.schedule.lockstep import Synchronous
from ...parts.schedule.samplers import UniformSampler
from ...parts.server.adaptive import Adaptive
from ...parts.task.benchmarks.web_visits import WebVisits
from .click_log_search import ClickLogSearch
from .implicit_mf import ImplicitMF
from .item_embeddings import ItemEmbeddings
from .item_scores import ItemScores

enter = group("recommendation")

FACTORISATION = {"task": WebVisits(), "schedule": Synchronous(sampler=UniformSampler(m=100)), "local": ImplicitMF(),
                 "aggregate": Mean(weights="uniform"), "server": Adaptive(lr=0.03), "rounds": 60,
                 "evaluate": Evaluation(every=5, readings=(Accuracy(),))}

enter(
    "federated-mf", "Matrix factorisation: clients train a shared item table and keep their user embeddings local.",
    "Ammad-ud-din et al. (2019)", label="Federated matrix factorisation",
    differences=("From the paper: local user embeddings, item gradients, and Adam on the server. Ours: a sample of the "
                 "users takes part in each round, and solves for its embeddings before every server step."),
    net=ItemEmbeddings(), **FACTORISATION)
enter(
    "graphhash", "Matrix factorisation with a quarter of the item table: each graph cluster shares an embedding.",
    "Wu et al. (2025)", label="GraphHash",
    differences=("From the paper: Louvain clustering of the bipartite training graph. The paper is centralised; in our "
                 "federated adaptation the server first collects all training interactions, only items are hashed, "
                 "the resolution is searched to fill the table, and training is that of federated-mf. "
                 "Hashed users, click-through prediction and the double-hashing and LSH baselines are in the gallery."),
    net=ItemEmbeddings(hashing="graph"), **FACTORISATION)
enter(
    "g-rank", "Peers gossip click logs and rank items by the clicks of similar peers, without a server or training.",
    "Gold and Pouwelse (2023)", label="G-Rank",
    differences=("From the paper: pull gossip, the similarity and the ranking formula. Ours: real clicks are replayed "
                 "with simulated queries, so rankings do not affect later clicks, and all peers pull once per round. "
                 "The random swaps of results and the Sybil attacks are missing."),
    task=WebVisits(primary_metric="ndcg"), net=ItemScores(), distribute=LocalLayers(), local=ClickLogSearch(),
    rounds=20, evaluate=Evaluation(every=2, readings=(Accuracy(),)))
