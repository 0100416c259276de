"""A table beside images is read as any table, and each sample keeps its file."""

import numpy as np
import pandas as pd
import pytest
from PIL import Image

import fedlab_widgets as fl
from fedlab_widgets.parts.task.folder_arrays import image_paths

pytestmark = pytest.mark.filterwarnings("ignore")
N = 40
ROW = np.arange(N)
TABLE = pd.DataFrame({"scan": ROW, "ill": np.random.default_rng(0).integers(0, 2, N), "patient": ROW // 2})


def save(folder, rows, names=None):
    """Images whose grey value is their row in `TABLE`."""
    folder.mkdir(parents=True, exist_ok=True)
    for row, name in zip(rows, rows if names is None else names, strict=True):
        Image.new("L", (2, 2), int(row)).save(folder / f"{name}.png")
    return folder


def rows_in(x):
    return ((x[:, 0, 0, 0] + 1) * 127.5).round().long().tolist()


@pytest.fixture(scope="module")
def scans(tmp_path_factory):
    return save(tmp_path_factory.mktemp("scans"), ROW)


@pytest.mark.parametrize("sets", [{}, {"test": ROW % 4 == 0, "validation": ROW % 4 == 1}])
def test_each_sample_keeps_its_file(scans, sets):
    table = TABLE.assign(sex=[*"fmf", None, None] * 8).sample(frac=1, random_state=0)
    task = fl.from_folder(scans, table=table, label="ill", group="sex", **sets)
    data = task.load()
    for x, paths in zip((data.x, data.test_x), image_paths(task), strict=True):
        assert [*paths] == [str(scans / f"{row}.png") for row in rows_in(x)]


def test_copies_of_an_image_keep_their_own_files(tmp_path):
    for label in "ab":
        save(tmp_path / label, [ord(label)] * 6, range(6))
    assert sorted(np.concatenate(image_paths(fl.from_folder(tmp_path)))) == sorted(map(str, tmp_path.glob("*/*")))
