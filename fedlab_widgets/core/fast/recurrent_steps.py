"""Recurrent layers step by step, by the formulas in PyTorch's documentation: vmap rejects the fused operators."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

import torch
from torch import Tensor
from torch.nn import functional as F

State = tuple[Tensor, ...]  # the hidden state, and an LSTM's cell state
Cell = Callable[[Tensor, Tensor, State], State]
Linear = Callable[..., Tensor]


def _lstm(from_input: Tensor, from_hidden: Tensor, state: State) -> State:
    input_gate, forget_gate, candidate, output_gate = (from_input + from_hidden).chunk(4, -1)
    cell = forget_gate.sigmoid() * state[1] + input_gate.sigmoid() * candidate.tanh()
    return output_gate.sigmoid() * cell.tanh(), cell


def _gru(from_input: Tensor, from_hidden: Tensor, state: State) -> State:
    width = 2 * state[0].shape[-1]
    input_gates, input_candidate = from_input.split(width, -1)
    hidden_gates, hidden_candidate = from_hidden.split(width, -1)
    reset, update = (input_gates + hidden_gates).sigmoid().chunk(2, -1)
    candidate = (input_candidate + reset * hidden_candidate).tanh()
    return (candidate + update * (state[0] - candidate),)


def _tanh(from_input: Tensor, from_hidden: Tensor, state: State) -> State:
    return ((from_input + from_hidden).tanh(),)


def _relu(from_input: Tensor, from_hidden: Tensor, state: State) -> State:
    return ((from_input + from_hidden).relu(),)


CELLS: dict[Any, Cell] = {torch.lstm: _lstm, torch.gru: _gru, torch.rnn_tanh: _tanh, torch.rnn_relu: _relu}


def unrolled(
    cell: Cell,
    linear: Linear,
    x: Tensor,
    initial: Tensor | State,
    weights: Sequence[Tensor],
    has_biases: bool,
    layers: int,
    dropout: float,
    training: bool,
    bidirectional: bool,
    batch_first: bool,
) -> tuple[Tensor, ...]:
    """What an operator in `CELLS` returns for the arguments from x on. Only `linear` uses the weights."""
    if not isinstance(has_biases, bool):
        raise NotImplementedError("packed sequences have other arguments")
    initial = (initial,) if isinstance(initial, Tensor) else initial
    time_axis = 1 if batch_first else 0
    directions = (1, -1) if bidirectional else (1,)
    count = len(weights) // (layers * len(directions))
    final: list[State] = []
    for layer in range(layers):
        if layer:
            x = F.dropout(x, dropout, training)
        outputs = []
        for direction in directions:
            index = len(final)
            input_weight, hidden_weight, *others = weights[index * count : (index + 1) * count]
            input_bias, hidden_bias = others[:2] if has_biases else (None, None)
            state = tuple(values[index] for values in initial)
            steps = []
            for from_input in linear(x, input_weight, input_bias).unbind(time_axis)[::direction]:
                state = cell(from_input, linear(state[0], hidden_weight, hidden_bias), state)
                if count % 2:  # an LSTM's projection
                    state = linear(state[0], others[-1]), state[1]
                steps.append(state[0])
            outputs.append(torch.stack(steps[::direction], time_axis))
            final.append(state)
        x = torch.cat(outputs, -1)
    return x, *(torch.stack(values) for values in zip(*final, strict=True))
