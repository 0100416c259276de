"""Downloading a named dataset from the lab's first screen, from a loopback server."""

import numpy as np
import pytest

from ..parts.task.conftest import hub, parquet  # noqa: F401

pytestmark = [pytest.mark.browser, pytest.mark.release]


# The hub lets this process reach no other server until the test's last fixture ends. Closing the notebook needs
# JupyterLab, so it belongs to the module.
def test_choose_download_and_train(shared_notebook, hub, parquet, tmp_path):  # noqa: F811
    rng = np.random.default_rng(0)
    hub.files["/datasets/flwrlabs/femnist/resolve/main/data/train-00000-of-00001.parquet"] = parquet(
        rng.integers(0, 256, (200, 1, 28, 28), dtype=np.uint8), writer_id=["f1", "f2", "f3", "f4"] * 50,
        character=(rng.integers(0, 3, 200), "012"))
    settings = {"HF_ENDPOINT": hub.url, "HF_HOME": str(tmp_path / "home"), "HF_HUB_DISABLE_TELEMETRY": "1",
                "FEDLAB_CACHE": str(tmp_path / "cache"), "no_proxy": "127.0.0.1"}
    shown = shared_notebook("download", [f"import os\nos.environ.update({settings})\nimport fedlab_widgets as fl\n"
                                         "lab = fl.Lab(fl.Experiment(rounds=2))\nlab"], height=1500)
    menu = shown.page.get_by_role("combobox", name="Dataset").first
    menu.hover()
    menu.select_option(value="femnist")
    shown.page.get_by_text("about 201 MB").wait_for()
    assert hub.requests == []
    assert shown.kernel("from huggingface_hub import constants; print(constants.ENDPOINT)").strip() == hub.url

    hub.fault = "hangs up"
    shown.button("Download").click()
    shown.page.get_by_text("could not be downloaded").wait_for()
    hub.fault = None
    shown.button("Download").click()
    shown.page.get_by_text("about 201 MB").wait_for(state="detached")
    shown.button("Start").click()
    shown.wait_for("b.dataset.n >= 2")
    assert shown.kernel("print(lab.experiment.task.name, lab.experiment.partition.name)").split() == [
        "femnist", "natural"]
