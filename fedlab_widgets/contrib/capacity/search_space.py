from collections.abc import Callable, Iterable, Sequence
from functools import cache
from numbers import Integral
from random import Random
from tempfile import TemporaryDirectory
from typing import Any

import pandas as pd
import torch
from torch import nn

from ...core.errors import BadInput
from ...core.random.rng import seeded
from ...core.user_code.cpu_only import cpu_only
from ...engine.build_world import cpu_world
from ...engine.metrics.scoring import Samples, score
from ...experiments.editing import replace
from ...runs.run import Run, run
from .submodel import checked_width, partial_training
from .supernet import Supernet, base_of

Architecture = tuple[float, ...]
MUTATION, ATTEMPTS = 0.3, 100


class SearchSpace:
    """The architectures in a run that trained sub-models. An architecture is a tuple with one width per hidden layer.

    Train the run with `fl.OrderedDropout(layer_widths=...)`, and export a result with `run.submodel(architecture)`.
    Evaluation is on the CPU. It pools the clients' validation samples, and no communication is counted for it.
    `layers` names the layers, where those whose outputs are added count as one, and `choices` has the trained widths.

    Args:
        run: The run.
        **objects: After a kernel restart, your own `net` and `task`.

    Example:
        `run.submodel(fl.SearchSpace(run).search(max_parameters=5000).architecture[0])`
    """

    def __init__(self, run: Run, **objects: Any):
        self._run, self._local = run, partial_training(run)
        model, world = run._model_as_trained(**objects), cpu_world(run.experiment, run.events)
        with cpu_only(run.events):
            self._supernet = Supernet.of(world)
        self._world, self._weights = world, world.layout.flatten(model, world.dtype, world.device)
        self.layers, self.choices = [units.layer for units in self._supernet.layers], self._local.choices
        self.metric, self._higher_is_better = world.task.primary(world.data)
        self._validation = Samples.held_out(world, torch.as_tensor(world.eligible))
        if not len(self._validation.rows):
            raise BadInput("architectures are compared on validation samples; train with evaluate.validation above 0")

    def evaluate(self, architectures: Iterable[Sequence[float]]) -> pd.DataFrame:
        """Evaluate architectures with the weights that they inherit from the supernet.

        Args:
            architectures: For example `[(0.5, 1), (1, 0.25)]`.

        Returns:
            The columns `architecture`, `parameters`, `validation_loss`, `validation_<metric>` and `test_<metric>`.
        """
        with cpu_only(self._run.events):
            return pd.DataFrame([self._describe(checked_width(self._world, each)) for each in architectures])

    def search(self, max_parameters: int, *, population: int = 25, generations: int = 5, seed: int = 0) -> pd.DataFrame:
        """Search by evolution for the lowest validation loss within a size limit, as Mixture-of-Supernets does.

        The best fifth of a population survives. Mutation and uniform crossover each provide half of the rest.

        Args:
            max_parameters: The limit, for example `5000`.
            population: The number of architectures in a generation.
            generations: Their number. The first is random, so 1 is a random search.
            seed: The seed of the search.

        Returns:
            Every architecture that was tried, as in `evaluate`, the best first.
        """
        @cache
        def size(each: Architecture) -> int:
            return sum(w.numel() for w in base_of(self._supernet.cut(self._world, self._weights, each)).parameters())

        describe = cache(self._describe)
        with cpu_only(self._run.events):
            for name, value, low in (("max_parameters", max_parameters, size((self.choices[0],) * len(self.layers))),
                                     ("population", population, 2), ("generations", generations, 1), ("seed", seed, 0)):
                if not isinstance(value, Integral) or value < low:
                    raise BadInput(f"{name} = {value!r:.40} is not allowed: expected an integer of at least {low}")
            tried = evolve(lambda each: describe(each)["validation_loss"], lambda each: size(each) <= max_parameters,
                           self.choices, len(self.layers), population, generations, Random(int(seed)))
        return pd.DataFrame(map(describe, tried)).sort_values("validation_loss", kind="stable", ignore_index=True)

    def from_scratch(self, architectures: Iterable[Sequence[float]], **changes: Any) -> pd.DataFrame:
        """Train each architecture alone with FedAvg, from new random weights, in the run's setting.

        All clients train it, whatever their capacity. Frozen layers keep their weights. The runs are not kept.

        Args:
            architectures: As in `evaluate`.
            **changes: Changes to the training, as in `Experiment.changed`; for example `local=fl.SGD(lr=0.05)`.

        Returns:
            The same columns as `evaluate`.
        """
        e, world, found = self._run.experiment, self._world, []
        if fixed := {"task", "partition", "net", "seed"} & {name.partition(".")[0] for name in changes}:
            raise BadInput(f"from_scratch needs the supernet's samples and model; leave {min(fixed)} unchanged")
        if e.net.public_rows:
            raise BadInput(f"net = {e.net._title} sets samples aside, so from_scratch would give clients other "
                           "samples; train the supernet without pretraining")
        optimiser = self._local.optimiser_in_force
        if self._local.lr_decay < 1:
            optimiser = optimiser.with_settings(schedule="exponential", lr_decay=self._local.lr_decay)
        with cpu_only(self._run.events):
            checked = [checked_width(world, each) for each in architectures]
        for each in checked:
            model = base_of(self._supernet.cut(world, world.flattened(world.net), each))
            with seeded(e.seed % 2**32):   # a slice of the initial weights would have the scale of the widest layer
                model.apply(_reset)
            experiment = replace(e, {"net": model, "local": optimiser}).changed(**changes)
            with TemporaryDirectory() as folder:
                alone = run(experiment, f"{folder}/run", progress=False)
                if alone.status != "finished":
                    raise BadInput(f"training {each} from scratch has {alone.status}; if it diverged, reduce local.lr")
                with cpu_only(alone.events):
                    found.append(self._describe(each, alone._model_as_trained()))
        return pd.DataFrame(found)

    def consistency(self, scratch: pd.DataFrame) -> dict[str, float]:
        """Compare the supernet's estimates with training from scratch.

        Args:
            scratch: The result of `from_scratch`, for example of another supernet on the same setting.

        Returns:
            `kendall_tau`, PA&DA's ranking consistency: the rank correlation between the inherited validation metric and
            the test metric from scratch. `gap`: by how much the inherited test metric is worse, on average.
        """
        test = f"test_{self.metric}"
        if not isinstance(scratch, pd.DataFrame) or len(scratch) < 2 or not {"architecture", test} <= {*scratch}:
            raise BadInput("scratch must be the result of from_scratch for at least two architectures")
        inherited, truth = self.evaluate(scratch.architecture), scratch[test].reset_index(drop=True)
        gap = float((truth - inherited[test]).mean())
        return {"kendall_tau": float(inherited[f"validation_{self.metric}"].corr(truth, method="kendall")),
                "gap": gap if self._higher_is_better else -gap}

    def _describe(self, architecture: Any, trained: nn.Module | None = None) -> dict[str, Any]:
        model = self._local.submodel(self._world, self._weights, architecture) if trained is None else trained
        world = self._world.as_plain("another model is evaluated").with_net(model)
        data, weights = world.data, world.layout.flatten(model, world.dtype, world.device)[None]
        validation, test = (
            score(world, weights, Samples(x, y, group, rows, torch.zeros_like(rows), 1), world.task.scoring(data)[:1],
                  round=0, confusion=False) for x, y, group, rows in (
                self._validation[:4], (data.test_x, data.test_y, data.test_group, torch.arange(len(data.test_y)))))
        return {"architecture": architecture, "parameters": sum(weight.numel() for weight in model.parameters()),
                "validation_loss": float(validation.losses[0]) / len(self._validation.rows),
                f"validation_{self.metric}": float(validation.values[self.metric][0]),
                f"test_{self.metric}": float(test.values[self.metric][0])}


def evolve(loss: Callable[[Architecture], float], fits: Callable[[Architecture], bool], choices: Sequence[float],
           layers: int, population: int, generations: int, random: Random) -> dict[Architecture, float]:
    """The losses of the architectures that an evolutionary search tries, each once. The smallest one must fit."""
    def propose(mutate: bool) -> Architecture:
        if not parents:
            genes = random.choices(range(len(choices)), k=layers)
            # Under a tight limit, almost no random architecture of a deep model fits.
            while not fits(drawn := tuple(choices[gene] for gene in genes)):
                genes[random.choice([i for i, gene in enumerate(genes) if gene])] -= 1
            return drawn
        if mutate:
            return tuple(random.choice(choices) if random.random() < MUTATION else w for w in random.choice(parents))
        return tuple(random.choice(pair) for pair in zip(*random.choices(parents, k=2), strict=True))

    losses: dict[Architecture, float] = {}
    for _ in range(generations):
        parents = sorted(losses, key=lambda each: losses[each])[:max(population // 5, 1)]
        for i in range(population - len(parents)):
            for _ in range(ATTEMPTS):
                if (child := propose(mutate=i % 2 == 0)) not in losses and fits(child):
                    losses[child] = loss(child)
                    break
    return losses


def _reset(layer: Any) -> None:
    if hasattr(layer, "reset_parameters") and all(weight.requires_grad for weight in layer.parameters()):
        layer.reset_parameters()
