"""FedLab Widgets with its default executor, metrics and run folder."""

import warnings

from torch.utils.data import TensorDataset
from workloads import CLIP, COHORT, NOISE, timed_runs

import fedlab_widgets as fl


def experiment(name, work, data):
    x, y, *test = data
    task = fl.from_datasets([*map(TensorDataset, x, y)], test=TensorDataset(*test), validation=0)
    if name == "dp-sgd":
        local = fl.PrivateSGD(lr=work.lr, batch=work.batch, clip=CLIP, noise_multiplier=NOISE)
        return fl.Experiment(task=task, net=work.model, local=local, rounds=work.rounds)
    return fl.Experiment(task=task, net=work.model, local=fl.SGD(lr=work.lr, batch=work.batch), rounds=work.rounds,
                         schedule=fl.Synchronous(sampler=fl.UniformSampler(m=COHORT)))


def run(name, work, data, out):
    return fl.run(experiment(name, work, data), out / "run", device="cpu", progress=False).rows[-1]["accuracy"]


if __name__ == "__main__":
    warnings.simplefilter("ignore", UserWarning)   # the scope of the privacy guarantee
    timed_runs(run)
