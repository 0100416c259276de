import torch

import fedlab_widgets as fl


class MyFedAvg(fl.Method):
    """In every round, each sampled client trains a copy of the global model.

    Client i starts from:     w_i = w
    Client i, on each batch:  w_i = w_i - lr * gradient
    """

    def train(self, model, loader, client):
        if self.optimiser_in_force.protected_unit or self.corrections:
            return self.sgd(model, loader)   # DP-SGD and corrections need the built-in loop
        parameters = [p for p in model.parameters() if p.requires_grad]
        optimiser = fl.Stepper(self, parameters, client)   # the experiment's optimiser
        losses = []
        for x, y in optimiser.batches(loader):   # of all local epochs
            loss = client.loss(model, x, y)
            gradients = torch.autograd.grad(loss, parameters, materialize_grads=True)
            optimiser.apply(gradients)   # with plain SGD: p -= lr * gradient
            losses.append(loss.detach())
        return torch.stack(losses).mean()


class MyMean(fl.Aggregate):
    """The server then averages the updates, weighted by the sample counts n_i.

    Server:  w = w + sum(n_i * (w_i - w)) / sum(n_i)
    """

    @property
    def equal_weights(self):   # tells other parts that the weights differ
        return False

    def weigh(self, sizes):
        return sizes.double()

    def finish(self, total, weights, expected):
        updates = torch.cat(total)   # w_i - w, as [clients, parameters]
        return weights.to(updates) @ updates / weights.sum()
