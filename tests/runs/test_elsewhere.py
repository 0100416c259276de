"""A run goes on under other workers, chunks and devices, and one tensor of its snapshot is read without the rest."""

import json
import shutil
import time

import numpy as np
import psutil
import pytest
import torch
from safetensors.torch import load_file, save_file

import fedlab_widgets as fl
from fedlab_widgets import cli
from fedlab_widgets.core.events import Started, Warned
from fedlab_widgets.runs import session
from fedlab_widgets.runs.store import replay
from fedlab_widgets.runs.store.placement import last_settings, moved, resized
from tests.small_recipes import small_recipe

SPARSE = small_recipe("scaffold").changed(task=fl.Digits(), partition=fl.IID(clients=16), net=fl.MLP(hidden=(8,)),
                                           encode=fl.TopK(fraction=0.1), rounds=3, **{"evaluate.readings": []})


def until(folder, rounds):
    return lambda: (folder / "events.jsonl").read_text("utf-8").count("RoundEnded") >= rounds


def pair(e, folder, rounds):
    """Under four workers: an undisturbed run, and one that was stopped after so many rounds."""
    return (fl.run(e, folder / "whole", workers=4, chunk=2),
            fl.run(e, folder / "half", workers=4, chunk=2, stop=until(folder / "half", rounds)))


@pytest.fixture(scope="module")
def both(tmp_path_factory):
    return pair(SPARSE, tmp_path_factory.mktemp("sparse"), 1)


@pytest.fixture
def run(both, tmp_path):
    return fl.open_run(shutil.copytree(both[1].path, tmp_path / "copy"))


def used(run, name):
    return [e.settings[name] for e in fl.open_run(run.path).events if isinstance(e, Started)]


def as_if(run, **settings):
    """Make the record that of another machine, which rounded differently and was killed before its first snapshot."""
    events = [json.loads(e.to_json()) for e in run.events[:-1]]
    events[0]["settings"] |= settings
    next(e for e in events if e["event"] == "RoundEnded")["update_norm"] *= 1 + 1e-7
    (run.path / "events.jsonl").write_text("".join(json.dumps(e) + "\n" for e in events), "utf-8")
    (run.path / "snapshot.safetensors").unlink()


@pytest.mark.slow
@pytest.mark.parametrize("workers", [1, 2, 8])
def test_other_workers_give_the_same_bits(both, run, workers, facts, same_bits):
    done = run.resume(workers=workers)
    assert (used(done, "workers"), used(done, "chunk")) == ([4, workers], [2, 2])
    assert same_bits(done.path, both[0].path) and facts(done.path) == facts(both[0].path)
    assert not [e for e in done.events if isinstance(e, Warned) and "went on" in e.text]


@pytest.mark.slow
def test_a_run_stays_where_it_was_moved(both, run, same_bits):
    moved = run.resume(chunk=8, stop=until(run.path, 2))
    assert "from round 2 the run continued with chunk 8 instead of 2" in moved.notes[0] and not moved.warnings
    done = run.resume()
    assert used(done, "chunk") == [2, 8, 8] and same_bits(done.path, both[0].path)
    assert done.methods_text().count("continued with chunk 8 instead of 2") == 1


def test_a_run_that_was_killed_on_a_card_goes_on_without_one(run):
    as_if(run, device="cuda:99", chunk=4000)
    record = (run.path / "events.jsonl").read_bytes()
    with pytest.raises(fl.BadInput, match="device = 'cuda:99' is not available"):
        run.resume()
    done = run.resume(device="cpu")
    assert "device cpu instead of cuda:99" in done.notes[0] and "up to round 1 are kept" in done.notes[0]
    assert list(done.history["round"]) == [1, 2, 3] and used(done, "chunk")[1] < 4000
    assert (run.path / "events.jsonl").read_bytes().startswith(record)


def test_other_workers_are_no_excuse_for_other_bits(run):
    as_if(run)
    with pytest.raises(replay.Mismatch, match="round 1 came out differently"):
        run.resume(workers=1)


def test_a_chunk_halved_for_want_of_memory_lasts_until_another_is_chosen(run):
    start, short = run.events[0], Warned(1, "out of memory", 1)
    assert [last_settings(known)["chunk"] for known in ([start, short], [start, short, start])] == [1, 2]


def test_a_cluster_as_such_changes_no_arithmetic():
    assert moved(fl.Ray(None, 4, "one by one").describe(), fl.OneByOne().describe()) == []
    with pytest.raises(fl.BadInput, match="workers = 2 .* a cluster has its own workers"):
        resized(fl.Ray(), 2, None)


def test_layers_and_rows_by_name(run):
    for name, weights in run.model().state_dict().items():
        assert torch.equal(run.tensor(f"model/{name}"), weights)
    assert run.tensors().loc["model/1.weight"].tolist() == [(8, 64), "float32", 8 * 64 * 4]
    whole = load_file(run.path / "snapshot.safetensors")
    tables = [name for name in whole if name.endswith("/rows")]
    assert len(tables) == 2   # control variates, and what top-k has left over
    assert all(torch.equal(run.tensor(name, client=5), whole[name][5]) for name in tables)
    with pytest.raises(fl.BadInput, match="client = 16 has no state"):
        run.tensor(tables[0], client=16)


def test_a_layer_needs_no_other_byte_and_its_own_are_checked(run):
    path, bias = run.path / "snapshot.safetensors", run.tensor("model/1.bias")
    content, its = path.read_bytes(), bias.numpy().tobytes()
    head = content[:8 + int.from_bytes(content[:8], "little")]
    path.write_bytes((head.ljust(content.index(its), b"\0") + its).ljust(len(content), b"\0"))
    assert torch.equal(run.tensor("model/1.bias"), bias)
    with pytest.raises(fl.BadInput, match=r"is damaged \(the checksum of model/1.weight is wrong"):
        run.tensor("model/1.weight")


def test_an_older_snapshot_with_rows_in_the_order_of_arrival(run):
    save_file({"model": torch.ones(2), "own/ids": torch.tensor([7, 3]), "own/rows": torch.eye(2)},
              run.path / "snapshot.safetensors")
    assert list(run.tensors().index) == ["model", "own/ids", "own/rows"]
    assert run.tensor("own/rows", client=3).tolist() == [0, 1]


@pytest.mark.slow
def test_the_command_line(both, run, tmp_path, capsys):
    folder, out = str(run.path), str(tmp_path / "bias.npy")
    for words, said in [("resume --workers 0", "workers = 0 is not allowed"), ("resume --device tpu", "valid device"),
                        ("resume --here --cluster auto", "mutually exclusive"),
                        ("tensor 1.bias", "closest is 'model/1.bias'"),
                        ("tensor model --client 1", "not per-client state"), ("tensor --client 1", "need the NAME")]:
        assert cli._status([words.split()[0], folder, *words.split()[1:]]) == 2 and said in capsys.readouterr().err
    assert cli._status(["resume", folder, "--workers", "1", "--device", "cpu"]) == 0 and used(run, "workers") == [4, 1]
    assert cli._status(["tensor", folder]) == 0 and "model/3.weight" in capsys.readouterr().out
    assert [cli._status(["tensor", folder, "model/1.bias", "--out", out]) for _ in range(2)] == [0, 2]
    assert np.array_equal(np.load(out), both[0].tensor("model/1.bias"))


def test_a_spec_runs_again_with_the_rows_that_its_folder_keeps(tmp_path):
    task = fl.from_arrays(np.eye(20) * 7, [0, 1] * 10, name="kept beside the spec")
    session.RunFolder.create(tmp_path / "run", fl.Experiment(task=task))
    del task   # and its rows with it, as in a new process
    assert cli.read(str(tmp_path / "run/spec.json"), [], None).task.load().x.shape[1] == 20


@pytest.mark.release
def test_other_chunks_and_executors_stay_close_over_ten_rounds(tmp_path):
    whole, half = pair(SPARSE.changed(seed=3, rounds=20, net=fl.MLP(hidden=(64,))), tmp_path, 10)
    for i, how in enumerate([*({"chunk": n} for n in (1, 5, 16)), {"executor": fl.OneByOne()}]):
        done = fl.open_run(shutil.copytree(half.path, tmp_path / str(i))).resume(**how)
        assert (done.tensor("model") - whole.tensor("model")).abs().max() < 1e-2


@pytest.mark.release
def test_one_tensor_of_a_large_snapshot(tmp_path):
    run = fl.run(SPARSE.changed(rounds=1, net=fl.MLP(hidden=(512,)), partition=fl.IID(clients=700)), tmp_path / "run")
    table = next(name for name in run.tensors().index if name.endswith("/rows"))
    print(f"snapshot of {(run.path / 'snapshot.safetensors').stat().st_size / 1e6:.0f} MB")
    for asked in (("model/1.weight",), (table, 350), (table,)):
        began, before = time.process_time(), psutil.Process().memory_info().rss
        tensor = run.tensor(*asked)
        print(f"{asked}: {tensor.nbytes:,} bytes in {1000 * (time.process_time() - began):.1f} ms")
        assert psutil.Process().memory_info().rss - before < tensor.nbytes + 10e6
