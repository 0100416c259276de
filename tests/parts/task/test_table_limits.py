"""A table that does not fit into memory is refused before the memory is allocated."""

import gzip
import tracemalloc

import numpy as np
import pandas as pd
import pytest
from scipy import sparse

import fedlab_widgets as fl
from fedlab_widgets.core import machine

FREE = 20_000_000


def categories(rng, folder):
    rows = rng.integers(20_000, 40_000)
    frame = pd.DataFrame({f"c{i}": pd.Categorical(rng.integers(0, 100, rows)) for i in range(rng.integers(5, 9))})
    return lambda: fl.from_frame(frame.assign(y=np.arange(rows) % 2), "y")


def sparse_matrix(rng, folder):
    x = sparse.eye(1000, rng.integers(10**5, 10**7), format="csr")
    return lambda: fl.from_arrays(x, np.arange(1000) % 2)


def small_integers(rng, folder):
    x = np.broadcast_to(np.uint8(1), (1000, rng.integers(10**4, 10**6)))
    return lambda: fl.from_arrays(x, np.arange(1000) % 2)


def file_of(content):
    def make(rng, folder):
        (folder / "table").write_bytes(content(rng))
        return lambda: fl.from_file(folder / "table", "y")
    return make


def short_cells(rng):
    return b"a,b,c,y\n" + b"1,2,3,4\n" * rng.integers(300_000, 500_000)


CASES = {"categories": categories, "sparse": sparse_matrix, "bytes": small_integers, "cells": file_of(short_cells),
         "long file": file_of(lambda rng: short_cells(rng) * 10),
         "gzip": file_of(lambda rng: gzip.compress(short_cells(rng) * 10, 1)),
         "parquet": file_of(lambda rng: pd.DataFrame({"y": np.zeros(rng.integers(3, 5) * 10**6, "i1")}).to_parquet())}


@pytest.mark.slow
@pytest.mark.parametrize("seed, case", list(enumerate(CASES)))
def test_refused_before_allocation(seed, case, tmp_path, monkeypatch):
    load = CASES[case](np.random.default_rng(seed), tmp_path)
    monkeypatch.setattr(machine, "memory", lambda: (FREE, FREE))
    tracemalloc.start()
    try:
        with pytest.raises(fl.BadInput, match="needs about .* of memory, and 20 MB are free; use fewer"):
            load()
        assert tracemalloc.get_traced_memory()[1] < FREE
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize("prefix", ["", "total_"])
def test_a_containers_file_cache_counts_as_free(tmp_path, prefix):
    (group := tmp_path / "sys/fs/cgroup").mkdir(parents=True)
    (tmp_path / "proc/self").mkdir(parents=True)
    (tmp_path / "proc/self/cgroup").write_text("0::/\n")
    (group / "memory.max").write_text("2000000")
    (group / "memory.current").write_text("1990000")
    (group / "memory.stat").write_text(f"anon 400000\n{prefix}active_file 1580000\n{prefix}inactive_file 10000\n")
    assert machine.memory(tmp_path) == (1_600_000, 2_000_000)
