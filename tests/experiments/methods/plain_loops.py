"""Every named method as a plain PyTorch loop, written from its paper and the documented behaviour of its parts.

Only the samples, the initial weights and the random numbers come from the product. A model is one vector: the first
layer of a perceptron, any normalisation, and its head. A class has the name of the method that it stands for.
"""

import math
from collections import Counter, defaultdict
from dataclasses import dataclass
from functools import partial
from itertools import chain, count, islice

import torch
from scipy.stats import geom
from torch.nn import functional as F
from torch.nn.utils import clip_grad_norm_, parameters_to_vector
from torch.optim import lr_scheduler

from fedlab_widgets.core.random import bulk, seeds

INPUTS, HIDDEN, CLASSES, ROUNDS = 4, 6, 4, 3
BODY = (INPUTS + 1) * HIDDEN


@dataclass(frozen=True)
class Setting:
    """What an experiment decides, whatever its method."""

    optimiser: str = "sgd"   # or "adam", "adamw", "dp-sgd"
    lr: float = 0.2
    epochs: int = 1
    steps: int | None = None
    batch: int = 4
    momentum: float = 0.0
    weight_decay: float = 0.0
    keep: bool = False       # whether a client's optimiser lasts from round to round
    clip: float | None = None
    noise: float = 0.0
    stragglers: float = 0.0
    schedule: str = "constant"
    codec: str | None = None
    sampled: int | None = None
    users_model: bool = False
    seed: int = 0


def gradient(loss, w):
    w = w.detach().requires_grad_()
    return torch.autograd.grad(loss(w), w)[0]


class FedAvg:
    def __init__(self, setting, world, **arguments):
        vars(self).update(arguments)
        self.setting, self.world, shards = setting, world, world.shards
        self.sizes = shards.train.tolist()
        self.samples = [first + torch.arange(n) for first, n in zip(shards.offsets.tolist(), self.sizes, strict=False)]
        self.initial = self.w = parameters_to_vector(world.net.parameters()).detach()
        self.zero = torch.zeros_like(self.w)
        self.own = {}                # by client, what the method keeps there
        self.optimisers, self.residuals = {}, defaultdict(float)
        self.noisy_steps = Counter()   # by client, the steps of DP-SGD behind its uploads
        self.begin()

    def begin(self):
        """Create the method's state."""

    def run(self):
        for round, lr in enumerate(self.rates(), 1):
            self.round, self.lr = round, lr
            self.play(self.cohort())
        return self

    # The model

    def features(self, w, x):
        return F.linear(x, w[:BODY - HIDDEN].view(HIDDEN, INPUTS), w[BODY - HIDDEN:BODY]).relu()

    def head(self, w, z):
        weight, bias = w.split([len(w) // (HIDDEN + 1) * HIDDEN, len(w) // (HIDDEN + 1)])
        logits = F.linear(z, weight.view(-1, HIDDEN), bias)
        return F.pad(logits, (1, 0)) if len(bias) == 1 else logits

    def logits(self, w, x):
        return self.head(w[BODY:], self.features(w, x))

    def loss(self, w, batch):
        x, y = self.data(batch)
        return F.cross_entropy(self.logits(w, x), y)

    def data(self, batch):
        return self.world.shards.x[batch], self.world.shards.y[batch]

    # The random numbers

    def key(self, purpose, index=0):
        return seeds.keys(self.setting.seed, purpose, self.round, index)

    def generator(self, purpose, index=0):
        return torch.Generator().manual_seed(int(self.key(purpose, index)) % 2**32)

    def cohort(self):
        if self.setting.sampled is None:
            return [*range(len(self.sizes))]
        return seeds.subset(self.key("sampling"), len(self.sizes), self.setting.sampled).tolist()

    def shuffled(self, i, key):
        """A client's epochs, each a list of batches."""
        for epoch in count():
            yield self.samples[i][seeds.permutations(seeds.fold(key, epoch), self.sizes[i])].split(self.setting.batch)

    # The setting

    def rates(self):
        s = self.setting
        optimiser = torch.optim.SGD([self.zero], s.lr)
        scheduler = {"constant": partial(lr_scheduler.ExponentialLR, gamma=1),
                     "exponential": partial(lr_scheduler.ExponentialLR, gamma=0.5),
                     "step": partial(lr_scheduler.StepLR, step_size=2, gamma=0.5),
                     "linear": partial(lr_scheduler.LinearLR, start_factor=1, end_factor=0.25, total_iters=ROUNDS - 1),
                     "cosine": partial(lr_scheduler.CosineAnnealingLR, T_max=ROUNDS - 1, eta_min=0.25 * s.lr),
                     }[s.schedule](optimiser)
        for _ in range(ROUNDS):
            yield scheduler.get_last_lr()[0]
            optimiser.step()
            scheduler.step()

    def steps(self, i, epochs=None):
        """How many steps a client takes in this round, or in so many epochs."""
        s, per_epoch = self.setting, math.ceil(self.sizes[i] / self.setting.batch)
        if epochs:
            return epochs * per_epoch
        work = s.steps or s.epochs
        late, done = seeds.uniforms(self.key("stragglers", i), 2, torch.float64).tolist()
        if late < s.stragglers:
            work = 1 + int(done * (work - 1))
        return work if s.steps else work * per_epoch

    def optimiser(self, w, lr):
        s = self.setting
        if s.optimiser in ("sgd", "dp-sgd"):
            return torch.optim.SGD([w], lr, momentum=s.momentum, weight_decay=s.weight_decay)
        return {"adam": torch.optim.Adam, "adamw": torch.optim.AdamW}[s.optimiser]([w], lr, weight_decay=s.weight_decay)

    def minimise(self, i, start, loss, *, penalty=None, model="global", key=None, data=None, lr=None, epochs=None):
        """Train from `start` with the setting's optimiser, on `loss(w, batch) + penalty(w)`.

        `model` says whose optimiser it is, should that be kept; None for a new one.
        """
        s, w = self.setting, start.clone().requires_grad_()
        key = self.key("training", i) if key is None else key
        optimiser, batches = self.optimiser(w, lr or self.lr), chain.from_iterable(data or self.shuffled(i, key))
        if s.keep and model:
            optimiser.state[w] = self.optimisers.setdefault((i, model), {})
        for step in range(self.steps(i, epochs)):
            w.grad = gradient(penalty, w) if penalty else torch.zeros_like(w)
            if s.optimiser == "dp-sgd" and model == "global" and len(self.w[self.shared]):
                w.grad += self.noisy_gradient(i, w, loss, seeds.fold(key, step))
                self.noisy_steps[i] += 1
            else:
                loss(w, next(batches)).backward()
                if s.clip and s.optimiser != "dp-sgd":   # a model that is never sent is not clipped either
                    self.clip(w)
            optimiser.step()
        return w.detach()

    def stepper(self, owner, start, lr=None):
        """A function that takes the setting's step on a gradient, and returns the new weights."""
        def step(g):
            w.grad = g.clone()
            if self.setting.clip:
                self.clip(w)
            optimiser.step()
            return w.detach().clone()

        w = start.clone().requires_grad_()
        optimiser = self.optimiser(w, lr or self.lr)
        if self.setting.keep:
            optimiser.state[w] = self.optimisers.setdefault(owner, {})
        return step

    def clip(self, w):
        """`clip_grad_norm_` adds 1e-6 to the norm, which does not matter at this scale."""
        w.grad *= 2.0**40
        clip_grad_norm_([w], self.setting.clip * 2.0**40)
        w.grad /= 2.0**40

    def noisy_gradient(self, i, w, loss, key):
        """Abadi et al., Algorithm 1."""
        s, n = self.setting, self.sizes[i]
        total = s.noise * s.clip * bulk.normals(seeds.fold(key, 1), len(w), w.dtype)
        gaps = geom.ppf(seeds.uniforms(seeds.fold(key, 0), n, torch.float64), min(s.batch / n, 1 - 1e-15))
        for sample in self.samples[i][[int(at) - 1 for at in gaps.cumsum() if at <= n]]:
            g = gradient(partial(loss, batch=sample[None]), w)
            total += g / max(1, g.norm() / s.clip)
        return total / min(s.batch, n)

    def received(self, i, update, block="update"):
        """What the server decodes."""
        if self.setting.codec == "float16" and update.any():
            return (update / update.abs().max()).half().double() * update.abs().max()
        if self.setting.codec == "top-k" and len(update):
            update = update + self.residuals[i, block]
            largest = update.abs().topk(round(0.3 * len(update))).indices
            self.residuals[i, block] = update.index_fill(0, largest, 0)
            return update - self.residuals[i, block]
        return update

    def mean(self, updates, weights=None):
        """The weighted mean of updates by client. A secure sum has 20 bits after the point."""
        weights = weights or {i: self.weight(i) for i in updates}
        terms = torch.stack([weights[i] * update for i, update in updates.items()])
        if self.setting.codec == "secure":
            unit = max(map(self.weight, self.asked)) / 2**20
            terms = (terms / unit).round() * unit
        return terms.sum(0) / sum(weights.values())

    # The method

    shared = slice(None)   # the coordinates that are transmitted

    def weight(self, i):
        return self.sizes[i]

    def share(self, clients):
        return sum(self.sizes[i] for i in clients) / sum(self.sizes)

    def play(self, cohort):
        self.asked = cohort
        updates = {i: self.received(i, (self.train(i) - self.w)[self.shared]) for i in self.select(cohort)}
        self.serve(updates)

    def select(self, cohort):
        return cohort

    def train(self, i):
        return self.minimise(i, self.w, self.loss)

    def serve(self, updates):
        self.move(self.mean(updates))

    def move(self, step):
        self.w = self.w.clone()
        self.w[self.shared] += step

    def global_model(self):
        return self.w

    def personal(self, i):
        """The model that a client is evaluated with."""
        return self.w


class Uniform(FedAvg):
    def weight(self, i):
        return 1


# --- client drift ---------------------------------------------------------------------------------------------------


class FedProx(FedAvg):
    def train(self, i):
        return self.minimise(i, self.w, self.loss, penalty=lambda w: self.mu / 2 * (w - self.w).square().sum())


def distance(loop, i):
    """How far a gradient that is always 1 moves a client in this round."""
    w = torch.zeros((), dtype=torch.float64)
    optimiser, w.grad = torch.optim.SGD([w], loop.lr, momentum=loop.setting.momentum), -torch.ones_like(w)
    for _ in range(loop.steps(i)):
        optimiser.step()
    return w


class SCAFFOLD(FedAvg):
    def begin(self):
        self.c, self.changes = self.zero, {}

    def train(self, i):
        own = self.own.get(i, self.zero)
        end = self.minimise(i, self.w, self.loss, penalty=lambda w: (self.c - own) @ w)
        self.own[i] = own - self.c + (self.w - end) / distance(self, i)
        self.changes[i] = self.received(i, self.own[i] - own, "control")
        return end

    def serve(self, updates):
        super().serve(updates)
        self.c = self.c + self.share(updates) * self.mean({i: self.changes[i] for i in updates})


class FedDyn(FedAvg):
    h = 0

    def train(self, i):
        own = self.own.get(i, self.zero)
        end = self.minimise(i, self.w, self.loss,
                            penalty=lambda w: self.alpha / 2 * (w - self.w).square().sum() - own @ w)
        self.own[i] = own - self.alpha * (end - self.w)
        return end

    def serve(self, updates):
        self.h = self.h - self.alpha * self.share(updates) * self.mean(updates)
        self.move(self.mean(updates) - self.h / self.alpha)


class FedNova(FedAvg):
    def serve(self, updates):
        steps = {i: distance(self, i) for i in updates}
        self.move(self.mean(steps) * self.mean({i: update / steps[i] for i, update in updates.items()}))


class MOON(FedAvg):
    def train(self, i):
        def loss(w, batch):
            z, *others = (self.features(each, self.data(batch)[0]) for each in (w, self.w, previous))
            similarity = torch.stack([F.cosine_similarity(z, other) for other in others], 1)
            return self.loss(w, batch) - self.mu * (similarity / self.temperature).log_softmax(1)[:, 0].mean()

        previous = self.own.get(i, self.initial)
        self.own[i] = self.minimise(i, self.w, loss)
        return self.own[i]


class FedSAM(FedAvg):
    def train(self, i):
        def loss(w, batch):
            return self.loss(w + self.rho * F.normalize(gradient(partial(self.loss, batch=batch), w), dim=0), batch)

        return self.minimise(i, self.w, loss)


class FedLC(FedAvg):
    def train(self, i):
        def loss(w, batch):
            x, y = self.data(batch)
            return F.cross_entropy(self.logits(w, x) - self.tau * counts.clamp(min=1e-8) ** -0.25, y)

        data = self.shuffled(i, self.key("training", i))
        counts = self.data(torch.cat(next(data)))[1].bincount(minlength=CLASSES).double()
        return self.minimise(i, self.w, loss, data=data)


class FedNTD(FedAvg):
    def train(self, i):
        def loss(w, batch):
            x, y = self.data(batch)
            wrong = F.one_hot(y, CLASSES) == 0
            student, teacher = ((self.logits(each, x)[wrong].view(len(y), -1) / self.tau).softmax(1)
                                for each in (w, self.w))
            return self.loss(w, batch) + self.beta * self.tau**2 * (teacher * (teacher / student).log()).sum(1).mean()

        return self.minimise(i, self.w, loss)


# --- the server -----------------------------------------------------------------------------------------------------


class FedAvgM(FedAvg):
    def begin(self):
        self.w = self.w.clone()
        self.server = torch.optim.SGD([self.w], self.lr, momentum=self.beta, nesterov=self.nesterov)

    def move(self, step):
        self.w.grad = -step
        self.server.step()


class FedAdam(FedAvg):
    def begin(self):
        self.server_lr, self.m, self.v = self.lr, 0, self.tau**2

    def second_moment(self, square):
        return self.beta2 * self.v + (1 - self.beta2) * square

    def move(self, step):
        self.m, self.v = self.beta1 * self.m + (1 - self.beta1) * step, self.second_moment(step**2)
        super().move(self.server_lr * self.m / (self.v.sqrt() + self.tau))


class FedYogi(FedAdam):
    def second_moment(self, square):
        return self.v - (1 - self.beta2) * square * (self.v - square).sign()


class FedAdagrad(FedAdam):
    def second_moment(self, square):
        return self.v + square


class FedExP(FedAvg):
    def serve(self, updates):
        step, squares = self.mean(updates), self.mean({i: update @ update for i, update in updates.items()})
        self.move(max(1, squares / (2 * (step @ step + self.eps))) * step)


class FedDF(FedAvg):
    def serve(self, updates):
        x, generator = self.world.common.x, self.generator("after")
        teacher = torch.stack([self.logits(self.w + update, x) for update in updates.values()]).mean(0).softmax(1)
        w = (self.w + self.mean(updates)).requires_grad_()
        optimiser = torch.optim.Adam([w], self.server_lr)
        scheduler = lr_scheduler.CosineAnnealingLR(optimiser, self.server_steps)
        for _ in range(self.server_steps):
            batch = torch.randperm(len(x), generator=generator)[:self.server_batch]
            optimiser.zero_grad()
            F.kl_div(self.logits(w, x[batch]).log_softmax(1), teacher[batch], reduction="batchmean").backward()
            clip_grad_norm_([w], 5)
            optimiser.step()
            scheduler.step()
        self.w = w.detach()


# --- local layers ---------------------------------------------------------------------------------------------------


class FedPer(FedAvg):
    shared = slice(BODY)

    def personal(self, i):
        w = self.own.get(i, self.initial).clone()
        w[self.shared] = self.w[self.shared]
        return w

    def train(self, i):
        self.own[i] = self.minimise(i, self.personal(i), self.loss)
        return self.own[i]


class LocalOnly(FedPer):
    shared = slice(0)


class LGFedAvg(FedPer):
    shared = slice(BODY, None)


class FedRep(FedPer):
    def train(self, i):
        start, key = self.personal(i), self.key("training", i)
        head = self.minimise(i, start[BODY:], lambda w, batch: self.loss(torch.cat([start[:BODY], w]), batch),
                             epochs=self.head_epochs, model="head")
        body = self.minimise(i, start[:BODY], lambda w, batch: self.loss(torch.cat([w, head]), batch),
                             key=seeds.fold(key, 1))
        self.own[i] = torch.cat([body, head])
        return self.own[i]


class FedBN(FedPer):
    """Its model has BatchNorm before the head. The running statistics follow the weights in a result."""

    def begin(self):
        self.shared = [*range(BODY), *range(BODY + 2 * HIDDEN, len(self.w))]
        self.statistics = defaultdict(lambda: torch.tensor([[0.0], [1.0]]).double().repeat(1, HIDDEN))

    def logits(self, w, x):
        scale, shift = w[BODY:BODY + 2 * HIDDEN].view(2, -1)
        z = F.batch_norm(self.features(w, x), *self.statistics[self.client], scale, shift, training=True)
        return self.head(w[BODY + 2 * HIDDEN:], z)

    def train(self, i):
        self.client = i
        self.own[i] = self.minimise(i, super().personal(i), self.loss)
        return self.own[i]

    def global_model(self):
        return torch.cat([self.w, *self.statistics[None]])

    def personal(self, i):
        return torch.cat([super().personal(i), *self.statistics[i]])


class FedProto(LocalOnly):
    def begin(self):
        self.prototypes = {}

    def loss(self, w, batch):
        x, y = self.data(batch)
        z = self.features(w, x)
        targets = [self.prototypes.get(label, own.detach()) for label, own in zip(y.tolist(), z, strict=True)]
        return super().loss(w, batch) + self.mu * F.mse_loss(z, torch.stack(targets))

    def serve(self, updates):
        found = defaultdict(list)
        for i in updates:
            x, y = self.data(self.samples[i])
            for label in y.unique().tolist():
                found[label].append(self.features(self.own[i], x[y == label]).mean(0))
        self.prototypes |= {label: torch.stack(each).mean(0) for label, each in found.items()}


# --- personalised models --------------------------------------------------------------------------------------------


class Ditto(FedAvg):
    def train(self, i):
        self.own[i] = self.minimise(i, self.own.get(i, self.initial), self.loss, model="personal",
                                    penalty=lambda v: self.mu / 2 * (v - self.w).square().sum(),
                                    key=self.key("personal", i))
        return super().train(i)

    def personal(self, i):
        return self.own.get(i, self.w)


class APFL(FedAvg):
    """As documented, the optimiser acts on the mixture: under SGD these are the paper's steps on v."""

    def train(self, i):
        end = super().train(i)
        mixture = self.minimise(i, end.lerp(self.own.get(i, self.initial), self.alpha), self.loss, model="personal",
                                key=self.key("personal", i), lr=self.alpha**2 * self.lr)
        self.own[i] = end + (mixture - end) / self.alpha
        return end

    def personal(self, i):
        return self.w.lerp(self.own.get(i, self.w), self.alpha)


class FineTune(FedAvg):
    def personal(self, i):
        return self.minimise(i, self.w, self.loss, model=None, key=self.key("personal reading", i),
                             lr=self.scale * self.setting.lr, epochs=self.epochs)


class FedBABU(FedAvg):
    shared = slice(BODY)

    def train(self, i):
        head = self.initial[BODY:]
        body = self.minimise(i, self.w[:BODY], lambda w, batch: self.loss(torch.cat([w, head]), batch))
        return torch.cat([body, head])

    def personal(self, i):
        """The fine-tuned model is never sent, so it needs no DP-SGD."""
        key = self.key("personal", i)
        if self.setting.optimiser == "dp-sgd":
            batches = chain.from_iterable(islice(self.shuffled(i, key), self.tune_epochs))
            return sgd(self.w, self.loss, batches, self.setting.lr)
        return self.minimise(i, self.w, self.loss, model=None, key=key, lr=self.setting.lr, epochs=self.tune_epochs)


class FedALA(FedAvg):
    def mixed(self, i, data):
        """The client's start, and the shares of the global head in it."""
        if i not in self.own:
            return self.w, None
        (head, shares), means = self.own[i], []

        def model(shares):
            return torch.cat([self.w[:BODY], head + shares * (self.w[BODY:] - head)])

        first, shares = shares is None, torch.ones_like(head) if shares is None else shares
        for epoch in islice(data, 100 if first else 1):
            losses = []
            for batch in epoch[:math.ceil(self.fraction * len(epoch))]:
                losses.append(self.loss(model(shares.requires_grad_()), batch))
                shares = (shares - self.eta * torch.autograd.grad(losses[-1], shares)[0]).detach().clamp(0, 1)
            means.append(torch.stack(losses).mean().item())
            if len(means) > 10 and torch.tensor(means[-10:]).std(correction=0) < 0.1:
                break
        return model(shares), shares

    def train(self, i):
        data = self.shuffled(i, self.key("training", i))
        start, shares = self.mixed(i, data)
        end = self.minimise(i, start, self.loss, data=data)
        self.own[i] = end[BODY:], shares
        return end

    def personal(self, i):
        return self.mixed(i, self.shuffled(i, self.key("personal", i)))[0]


class IFCA(FedAvg):
    """The weights are k models in a row. A result starts with the client's one-hot choice."""

    def begin(self):
        self.w = self.w[self.k:].view(self.k, -1)

    def play(self, cohort):
        ends = defaultdict(dict)
        for i in cohort:
            j = min(range(self.k), key=lambda j: self.loss(self.w[j], self.samples[i]))
            if j != self.own.get(i):
                self.optimisers.pop((i, "global"), None)
            self.own[i] = j
            ends[j][i] = self.minimise(i, self.w[j], self.loss)
        self.w = torch.stack([self.mean(ends[j]) if j in ends else w for j, w in enumerate(self.w)])

    def global_model(self):
        return self.personal(None)

    def personal(self, i):
        return torch.cat([torch.arange(self.k) == self.own.get(i, -1), *self.w])


# --- methods with an update rule of their own -----------------------------------------------------------------------


def sgd(w, loss, batches, lr):
    for batch in batches:
        w = w - lr * gradient(partial(loss, batch=batch), w)
    return w


class FedRoD(FedAvg):
    def train(self, i):
        def balanced(w, batch):
            x, y = self.data(batch)
            terms = counts * self.logits(w, x).exp()
            return -(terms[range(len(y)), y] / terms.sum(1)).log().mean()

        def personalised(head, batch):
            x, y = self.data(batch)
            return F.cross_entropy(self.logits(w, x) + self.head(head, self.features(w, x)), y)

        w, data = self.w, self.shuffled(i, self.key("training", i))
        counts = self.data(torch.cat(next(data)))[1].bincount(minlength=CLASSES)
        generic, own = self.stepper(i, w), self.stepper((i, "head"), self.own.setdefault(i, self.zero[BODY:]))
        for batch in islice(chain.from_iterable(data), self.steps(i)):
            self.own[i] = own(gradient(partial(personalised, batch=batch), self.own[i]))
            w = generic(gradient(partial(balanced, batch=batch), w))
        return w

    def personal(self, i):
        return self.w + F.pad(self.own.get(i, self.zero[BODY:]), (BODY, 0))


class PerFedAvg(FedAvg):
    def train(self, i):
        w, data = self.w, self.shuffled(i, self.key("training", i))
        step, pairs = self.stepper(i, w), (pair for epoch in data for pair in zip(epoch, next(data), strict=True))
        for first, second in islice(pairs, self.steps(i)):
            w = step(gradient(partial(self.loss, batch=second), sgd(w, self.loss, [first], self.alpha)))
        return w

    def personal(self, i):
        return sgd(self.w, self.loss, next(self.shuffled(i, self.key("personal", i)))[:1], self.alpha)


class PFedMe(FedAvg):
    def both(self, i, purpose, lr, steps):
        def objective(theta, batch):
            return self.loss(theta, batch) + self.mu / 2 * (theta - w).square().sum()

        w = theta = self.w
        step = self.stepper(i, theta, self.inner_lr)
        for batch in islice(chain.from_iterable(self.shuffled(i, self.key(purpose, i))), steps):
            for _ in range(self.inner_steps):
                theta = step(gradient(partial(objective, batch=batch), theta))
            w = w - lr * self.mu * (w - theta)
        return w, theta

    def train(self, i):
        return self.both(i, "training", self.lr, self.steps(i))[0]

    def personal(self, i):
        s = self.setting
        return self.both(i, "personal", s.lr, s.steps or self.steps(i, s.epochs))[1]


class SplitFed(FedAvg):
    """Backpropagation across the cut is that of the whole model. The server's head passes from client to client."""

    shared = slice(BODY)

    def select(self, cohort):
        server = self.stepper("server", self.w[BODY:])
        for at in torch.randperm(len(cohort), generator=self.generator("before")).tolist():
            i, w = cohort[at], self.w
            client = self.stepper(i, w[:BODY])
            for batch in islice(chain.from_iterable(self.shuffled(i, self.key("connect True"))), self.steps(i)):
                g = gradient(partial(self.loss, batch=batch), w)
                w = torch.cat([client(g[:BODY]), server(g[BODY:])])
            self.own[i], self.w = w, torch.cat([self.w[:BODY], w[BODY:]])
        return cohort

    def train(self, i):
        return self.own[i]


# --- fairness -------------------------------------------------------------------------------------------------------


class QFedAvg(FedAvg):
    def serve(self, updates):
        """Algorithm 2 with L = 1 / lr, and each client's terms weighted by its samples."""
        deltas, h = 0, 0
        for i, update in updates.items():
            loss, step = self.loss(self.w, self.samples[i]), update / self.lr
            deltas += self.sizes[i] * loss**self.q * step
            h += self.sizes[i] * (self.q * loss ** (self.q - 1) * step @ step + loss**self.q / self.lr)
        self.move(deltas / h)


class FairFed(FedAvg):
    def train(self, i):
        def loss(w, batch):
            x, y = self.data(batch)
            weights = [(groups == z).sum() * (labels == k).sum() / ((groups == z) & (labels == k)).sum().double()
                       for z, k in zip(self.world.shards.group[batch], y, strict=True)]
            return (torch.stack(weights) / len(labels) * F.cross_entropy(self.logits(w, x), y, reduction="none")).mean()

        groups, labels = self.world.shards.group[self.samples[i]], self.data(self.samples[i])[1]
        return self.minimise(i, self.w, loss)

    def metrics(self, batch):
        """The equal opportunity difference and the accuracy."""
        (x, y), groups = self.data(batch), self.world.shards.group[batch]
        correct = (self.logits(self.w, x).argmax(1) == y).double()
        return correct[(y == 1) & (groups == 1)].mean() - correct[(y == 1) & (groups == 0)].mean(), correct.mean()

    def serve(self, updates):
        gap, accuracy = self.metrics(torch.cat([self.samples[i] for i in updates]))
        distances, total = {}, sum(self.sizes[i] for i in updates)
        for i in updates:
            own_gap, own_accuracy = self.metrics(self.samples[i])
            distances[i] = float(abs(accuracy - own_accuracy if own_gap.isnan() else gap - own_gap))
        for i in updates:   # a client's weight is kept relative to its share of the samples
            excess = distances[i] - sum(distances.values()) / len(updates)
            self.own[i] = self.own.get(i, 1) - self.beta * excess * total / self.sizes[i]
        self.move(self.mean(updates, {i: max(self.own[i], 0) * self.sizes[i] for i in updates}))


class FedFB(FedAvg):
    def begin(self):
        self.negatives = torch.ones(2).double()   # by group, the weight of its samples of class 0

    def losses(self, w, batch):
        x, y = self.data(batch)
        return F.cross_entropy(self.logits(w, x), y, reduction="none"), y, self.world.shards.group[batch]

    def loss(self, w, batch):
        losses, y, groups = self.losses(w, batch)
        return (losses * torch.where(y == 0, self.negatives[groups], 2 - self.negatives[groups])).mean()

    def select(self, cohort):
        losses, y, groups = self.losses(self.w, torch.cat([self.samples[i] for i in cohort]))
        rates = [torch.where(y == 0, losses, 1 - losses)[groups == z].mean() for z in (0, 1)]
        gaps = torch.stack([rates[0] - rates[1], rates[1] - rates[0]])
        step = self.step / self.round**0.5 * gaps * len(y) / groups.bincount()
        self.negatives = (self.negatives + step).clamp(0, 2)
        return cohort


# --- communication, participation and capacity ----------------------------------------------------------------------


class FedPAQ(FedAvg):
    def received(self, i, update):
        unit = update.norm() / self.levels
        return update.sign() * unit * (update.abs() / unit + seeds.uniforms(self.key("encode", i), len(update))).floor()


class PowerOfChoice(Uniform):
    def select(self, cohort):
        sizes = torch.tensor([self.sizes[i] for i in cohort]).double()
        drawn = sizes.multinomial(min(self.candidates, len(cohort)), generator=self.generator("before"))
        self.asked = [cohort[at] for at in drawn]
        self.asked = sorted(self.asked, key=lambda i: -self.loss(self.w, self.samples[i]))[:self.selected]
        return self.asked


class FedBuff(Uniform):
    """Five clients take 1 to 5 units of time. The sum of a buffer is divided by the mean total weight of a round."""

    def begin(self):
        durations = (5 - seeds.permutations(seeds.keys(self.setting.seed, "speeds", 0, 0), 5)).tolist()
        finish, version, self.buffers = [*durations], [0] * 5, []
        for round in range(1, ROUNDS + 1):
            first = sorted(range(5), key=finish.__getitem__)[:self.size]
            now = finish[first[-1]]
            self.buffers.append({i: (round - version[i]) ** -self.staleness for i in first})
            for i in first:
                finish[i], version[i] = now + durations[i], round

    def play(self, cohort):
        total, buffer = 0, self.buffers[self.round - 1]
        for i, discount in buffer.items():
            start = self.own.get(i, self.initial)
            total += discount * self.received(i, self.minimise(i, start, self.loss) - start)
        self.move(total * ROUNDS / sum(sum(each.values()) for each in self.buffers))
        self.own |= dict.fromkeys(buffer, self.w)


class HeteroFL(FedAvg):
    def held(self, width):
        """Which coordinates belong to the first hidden units."""
        units = torch.arange(HIDDEN) < math.ceil(width * HIDDEN)
        return torch.cat([units.repeat_interleave(INPUTS), units, units.repeat(CLASSES), torch.ones(CLASSES).bool()])

    def objective(self, i, width):
        return lambda w, batch: self.loss(torch.cat([w[:BODY] / width, w[BODY:]]), batch)

    def play(self, cohort):
        total, weights = self.zero.clone(), self.zero.clone()
        for i in cohort:
            width = self.widths[i % len(self.widths)]
            held, objective = self.held(width), self.objective(i, width)
            end = self.minimise(i, self.w * held, lambda w, batch: objective(w * held, batch))   # noqa: B023
            total += self.sizes[i] * end
            weights += self.sizes[i] * held
        self.w = torch.where(weights > 0, total / weights, self.w)


class FjORD(HeteroFL):
    def objective(self, i, width):
        def loss(w, batch):
            drawn = widths[torch.ones(len(widths)).double().div(len(widths)).multinomial(1, generator=generator)]
            if drawn == width:
                return self.loss(w, batch)
            teacher, student = (self.logits(each, self.data(batch)[0]) for each in (w.detach(), w * self.held(drawn)))
            return self.loss(w, batch) + F.kl_div(student.log_softmax(1), teacher.softmax(1), reduction="batchmean")

        widths, generator = sorted(each for each in self.widths if each <= width), self.generator("training", i)
        return loss
