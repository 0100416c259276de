"""The first pass of `fl.Pretrained` against a plain inference loop, and a later run against the default run on Adult.

Run it with `python -m tests.speed.pretrained`. It downloads the two default backbones, and uses an empty cache.
"""

import os
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import torch
import transformers as hf
from PIL import Image

import fedlab_widgets as fl
from fedlab_widgets.engine.samples.features import Features
from fedlab_widgets.readers.features import IMAGE_BACKBONE, TEXT_BACKBONE
from tests.tiny_photos import tiny_photos

REPEATS, PHOTOS, BATCH = 3, 80, 16
LATER_RUN = """
import sys, time, fedlab_widgets as fl
reviews = fl.shipped_table("reviews")
e = {}
start = time.perf_counter()
fl.run(e, progress=False)
assert "transformers" not in sys.modules
print(time.perf_counter() - start)"""


@torch.no_grad()
def plain_photos():
    model, process = hf.AutoModel.from_pretrained(IMAGE_BACKBONE), hf.AutoImageProcessor.from_pretrained(IMAGE_BACKBONE)
    files = sorted(Path("photos").glob("*/*.png"))
    for start in range(0, len(files), BATCH):
        model(**process([*map(Image.open, files[start : start + BATCH])], return_tensors="pt"))


@torch.no_grad()
def plain_texts():
    model, tokenizer = hf.AutoModel.from_pretrained(TEXT_BACKBONE), hf.AutoTokenizer.from_pretrained(TEXT_BACKBONE)
    texts = sorted(fl.shipped_table("reviews").text, key=len)
    for start in range(0, len(texts), BATCH):
        model(**tokenizer(texts[start : start + BATCH], padding=True, return_tensors="pt"))


def first_pass(e):
    fl.clear_features()
    Features.of(e).blocks(torch.device("cpu"))


def seconds(work, *arguments):
    start = time.perf_counter()
    work(*arguments)
    return time.perf_counter() - start


def in_new_process(code):
    return float(subprocess.check_output([sys.executable, "-c", LATER_RUN.format(code)]))


def report(name, ratios):
    print(f"{name}: {statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})", flush=True)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        os.environ["FEDLAB_CACHE"] = folder
        tiny_photos(Path("photos"), PHOTOS)
        reviews = fl.shipped_table("reviews")
        for task, backbone, plain in (
            ("fl.from_folder('photos')", IMAGE_BACKBONE, plain_photos),
            ("fl.from_texts(reviews.text, reviews.rating > 0)", TEXT_BACKBONE, plain_texts),
        ):
            code = f"fl.Experiment(task={task}, net=fl.Pretrained({backbone!r}))"
            e = eval(code)
            e.net.loaded(plain is plain_photos)  # downloads and imports
            report(f"{backbone}, first pass", [seconds(first_pass, e) / seconds(plain) for _ in range(REPEATS)])
            later = [in_new_process(code) / in_new_process("fl.Experiment()") for _ in range(REPEATS)]
            report(f"{backbone}, later run", later)
