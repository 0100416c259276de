"""Whether the time and memory of `fl.from_folder` grow no faster than a folder of images with a table.

    python tests/speed/own_images.py [IMAGES] [REPEATS]

It compares that many random images of 32 × 32 pixels with ten times as many. Each figure comes from a process of its
own, and covers reading, splitting and partitioning by patient.
"""

import subprocess
import sys
import time
from pathlib import Path
from tempfile import TemporaryDirectory

import numpy as np
import pandas as pd
import psutil
from PIL import Image

import fedlab_widgets as fl
from fedlab_widgets.cli.bench.measure import _peak

FACTOR = 10


def write_photos(folder: Path, count: int) -> None:
    random = np.random.default_rng(0)
    folder.mkdir()
    for i in range(count):
        Image.fromarray(random.integers(0, 255, (32, 32, 3), dtype="uint8")).save(folder / f"IMG_{i}.png")
    patient = np.arange(count) // 4
    columns = {"image": [f"IMG_{i}" for i in range(count)], "diagnosis": random.integers(0, 7, count)}
    columns |= {"sex": np.array([*"fm"])[patient % 2], "patient": [f"P{each}" for each in patient]}
    pd.DataFrame(columns).to_csv(folder / "labels.csv", index=False)


def read(folder: str) -> None:
    task = fl.from_folder(folder, label="diagnosis", group="sex", split_by_id="patient")
    fl.Experiment(task=task, net=fl.Logistic()).client_data(0)


def print_cost(warm_up: str, folder: str) -> None:
    read(warm_up)  # imports
    before, start = psutil.Process().memory_info().rss, time.process_time()
    read(folder)
    print(time.process_time() - start, (_peak() * 2**20 - before) / 1e6)


def main(images: int = 3000, repeats: int = 3) -> None:
    with TemporaryDirectory() as root:
        folders = {count: Path(root, str(count)) for count in (200, images, FACTOR * images)}
        for count, folder in folders.items():
            write_photos(folder, count)
        warm_up, *measured = folders.values()
        for _ in range(repeats):
            commands = ([sys.executable, __file__, "--one", warm_up, folder] for folder in measured)
            few, many = (np.array(subprocess.check_output(command).split(), float) for command in commands)
            for name, small, large in zip(("CPU seconds", "added MB"), few, many, strict=True):
                print(f"{name}: {small:.1f} and {large:.1f}, ratio {large / small:.1f}", flush=True)


if __name__ == "__main__":
    if sys.argv[1:2] == ["--one"]:
        print_cost(*sys.argv[2:])
    else:
        main(*map(int, sys.argv[1:]))
