"""The next character of Jane Austen's novels, learned by ten chapters a round."""

from ...parts.evaluate.accuracy import Accuracy
from ...parts.evaluate.writing import Writing
from ...parts.local.sgd import SGD
from ...parts.net.transformer import CharTransformer
from ...parts.partition.natural import Natural
from ...parts.schedule.lockstep import Synchronous
from ...parts.schedule.samplers import UniformSampler
from ...parts.task.benchmarks.austen import Austen
from ..experiment import Evaluation
from .book import group

enter = group("text")

# In the paper an LSTM guesses Shakespeare's characters, a client a role; here they are Austen's, a client a chapter,
# and the net is a transformer small enough for a laptop. `fl.write` shows what a run can write.
enter(
    "austen", "A small transformer learns next-character prediction from the chapters of six novels.",
    "McMahan et al. (2017)", label="Next-character prediction",
    differences="A small transformer on Austen's chapters replaces the LSTM on Shakespeare's roles.",
    task=Austen(), net=CharTransformer(), partition=Natural(), schedule=Synchronous(sampler=UniformSampler(m=10)),
    local=SGD(lr=0.2, momentum=0.9, clip=1.0),
    evaluate=Evaluation(every=10, clients=30, readings=(Accuracy(), Writing())), rounds=60,
)
