"""Federated rounds from the equations alone, for whatever methods are combined: softmax regression on full batches in
float64, one client after another. It shares no code with the package.

A client k keeps h_k [L, F + 1] (the last column is the bias); the server keeps c of the same shape. A row is what a
client sends, an update and what goes with it; `rule(rows, weights)` is the aggregate, `over(count)` how many clients a
mean is of. Clients that are not in step go on from the model that they were last sent.
"""

import torch

LR, STEPS, DECAY, STRENGTH = 0.3, 3, 0.05, 0.4


def slope(w, x, y):
    """The gradient of the mean cross-entropy of softmax(x w)."""
    wrong = torch.softmax(x @ w.T, 1)
    wrong[torch.arange(len(y)), y] -= 1
    return wrong.T @ x / len(y)


def play(w, data, cohorts, correct, counts, rule, over=len, in_step=True, send=lambda row, k: row, own=None):
    """The model after each round, beginning with w. data: (x, y) of each client; cohorts: who comes, round by round;
    counts[t][k]: what client k counts in round t; send(row, k): what the server decodes of client k's row;
    own[k]: the aggregator's weight of client k, if they differ."""
    data = [(torch.cat([x, torch.ones(len(x), 1, dtype=x.dtype)], 1), y) for x, y in data]
    c, N, size = torch.zeros_like(w), len(data), w.numel()
    h, sent = [c] * N, [(w, c)] * N
    for cohort, count in zip(cohorts, counts, strict=True):
        rows = []
        for k in cohort:
            start, known = (w, c) if in_step else sent[k]
            v = start
            for _ in range(STEPS):
                pull = {"proximal": lambda: STRENGTH * (v - start), "scaffold": lambda: known - h[k],   # noqa: B023
                        "feddyn": lambda: STRENGTH * (v - start) - h[k]}.get(correct, lambda: 0)()      # noqa: B023
                v = v - LR * (slope(v, *data[k]) + pull + DECAY * v)
            row = [v - start]
            if correct == "scaffold":
                row.append((start - v) / (LR * STEPS) - known)
                h[k] = h[k] + row[1]
            elif correct == "feddyn":
                h[k] = h[k] - STRENGTH * row[0]
            rows.append(send(torch.cat([block.flatten() for block in row]), k))
        if len(cohort):
            rows = torch.stack(rows)
            made = rule(rows, torch.tensor([count[k] for k in cohort], dtype=w.dtype))
            mean = rule(rows, torch.ones(len(cohort), dtype=w.dtype))   # what is remembered counts everybody once
            share = over(cohort) / N
            if own is not None:   # the server tracks the weighted mean of the clients' states
                mean, share = torch.tensor([own[k] for k in cohort], dtype=w.dtype) @ rows / sum(own), 1
            move = made[:size].view_as(w)
            if correct == "scaffold":
                c = c + share * mean[size:].view_as(w)
            elif correct == "feddyn":
                c = c + share * mean[:size].view_as(w)   # -h / alpha of the paper
                move = move + c
            w = w + move   # of FedNova too: all take as many steps here, so that it is FedAvg
        sent = [(w, c) if k in cohort else old for k, old in enumerate(sent)]
        yield w
