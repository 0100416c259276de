"""The pretrained transformer: what it knows, what it has yet to learn, and the script that made it."""

import runpy

import numpy as np
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.parts.task.benchmarks.austen import CHARACTERS, encoded
from fedlab_widgets.readers.shipped import data_folder, read_austen


def built(context=32):
    return fl.AustenTransformer().build(torch.Size([context]), 67)


@pytest.fixture(scope="module")
def script():
    return runpy.run_path(str(data_folder() / "austen/pretrain.py"))


def test_it_spells_with_any_context():
    # 2 K W + K + T W + 8 (12 W^2 + 13 W) + 2 W with K = 67 and T = W = 32
    assert sum(p.numel() for p in built().parameters()) == 4288 + 67 + 1024 + 8 * 12_704 + 64 == 107_075
    for context in (8, 32):
        assert fl.write(built(context), "she said that she had never thou", 2, temperature=0).endswith("though")


def test_other_rows_are_refused(refused):
    refused(lambda: built(33), "task.context = 33", "8 to 32")
    refused(lambda: fl.AustenTransformer().build(torch.Size([8]), 10), "task=austen")


def test_hasty_text(script):
    typed = script["hasty"](encoded('No, "Mr. Darcy"\nsaid'), np.random.default_rng(1))
    assert "".join(CHARACTERS[i] for i in typed) == "no mr darcy said"


@pytest.mark.release
def test_the_script_trains_this_net(script):
    built().load_state_dict(script["pretrained"](2).state_dict())
    assert len(script["public_text"]()) == pytest.approx(
        0.9 * sum(len(text) for novel in list(read_austen().values())[:3] for text in novel), abs=200)


@pytest.mark.release
def test_what_is_left_to_learn(script):
    data, losses = fl.Austen().load(), []
    printed = torch.cat([data.test_x.long(), data.test_y[:, None]], 1)
    hasty = torch.from_numpy(script["hasty"](printed.flatten().numpy(), np.random.default_rng(0))).long()
    for name, rows in (("as printed", printed), ("hasty", hasty.unfold(0, 33, 33))):
        with torch.no_grad():
            out = torch.cat(list(map(built(), rows[:, :-1].split(64))))
        losses.append(float(torch.nn.functional.cross_entropy(out, rows[:, -1])))
        print(f"{name}: {len(rows)} rows, loss {losses[-1]:.3f}, {(out.argmax(1) == rows[:, -1]).double().mean():.1%}")
    assert losses[1] < 1.6 and losses[0] > losses[1] + 0.2
