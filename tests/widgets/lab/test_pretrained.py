"""Photos and texts bring a pretrained backbone into the lab, and only Start runs it."""

import pandas as pd
import pytest

import fedlab_widgets as fl
from fedlab_widgets.engine.samples.features import lacks_features
from fedlab_widgets.widgets.data.photo_folder import PhotoFolder
from fedlab_widgets.widgets.lab import backbone_notice
from fedlab_widgets.widgets.lab.client_samples import sample_sections
from fedlab_widgets.widgets.state.settings.main_controls import FILE
from tests.tiny_language import tiny_model, tiny_texts
from tests.tiny_photos import tiny_photos, tiny_vit

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore")]


@pytest.mark.parametrize("shown", ["images", "rows"])
def test_own_data_bring_a_backbone_that_leaves_with_them(shown, screen, tmp_path, monkeypatch):
    model = tiny_vit(tmp_path / "model") if shown == "images" else tiny_model(tmp_path / "model", "bert")
    monkeypatch.setattr("fedlab_widgets.parts.task.arrays.IMAGE_BACKBONE", model)
    monkeypatch.setenv("FEDLAB_CACHE", str(tmp_path / "cache"))
    fl.clear_features()
    s = screen(fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=2), rounds=2))
    s.set(task=FILE)
    panel = s.lab.form.upload
    if shown == "images":
        tiny_photos(tmp_path / "photos")
        panel.chooser.read(tmp_path / "photos")
    else:
        panel.chooser.read(pd.DataFrame({"note": tiny_texts(), "y": [*"ab"] * 20}).to_csv().encode(), "notes.csv")
        panel.outcome.value, panel.model.value = "y", model
    panel.use()
    monkeypatch.chdir(tmp_path)
    task = s.lab.experiment.task
    assert eval(task.made_by, {"fl": fl, "frame": panel.chooser.frame}).sha256 == task.sha256
    e = s.set(epsilon=3)
    assert e.net == fl.Pretrained(model) and e.local.protected_unit == "sample"
    s.lab.pages.chosen = "Privacy"
    assert sample_sections(e, None, 0)[0][shown] and lacks_features(e)
    monkeypatch.setattr("fedlab_widgets.readers.features.backbone_files.download_bytes", lambda _: 88_000_000)
    assert "88" in backbone_notice._work_ahead(e)
    run = s.start()
    assert sample_sections(e, run, 0)[0] == sample_sections(e, None, 0)[0] and not backbone_notice._work_ahead(e)
    box = s.lab.keep.new_sample
    box.sample.value = str(tmp_path / "photos/day/s0-000.png")  # or a text
    box.predict()
    assert f": {run.predict([box.sample.value])[0]}<" in box.status.value
    s.set(method="lora")
    ways = [way for _, way in s.lab._state.conflicts.find().ways_out]
    assert all(way.task == task for way in ways)
    assert any(way.net.frozen_base == fl.HuggingFace(path=model) for way in ways) == (shown == "rows")
    s.set(method="fedavg")
    assert s.set(task="digits").net == fl.MLP()
    assert s.set(task=task.name).net == e.net and s.lab.experiment.task == task
    with pytest.raises(fl.BadInput, match=r"net\.of"):
        fl.wish("use LoRA", e)


def test_the_columns_of_a_table_beside_photos_are_offered(tmp_path):
    files = tiny_photos(tmp_path / "photos" / "scans")
    table = pd.DataFrame({"image": [file.name for file in files], "ill": [*"nyy" * 14][:40], "sex": [*"fm"] * 20})
    table.assign(patient=[f"P{i // 4}" for i in range(39)] + ["p9"]).to_csv(tmp_path / "photos/labels.csv", index=False)
    panel = PhotoFolder(tmp_path / "photos", lambda: None)
    panel.target.value, panel.sensitive.value = "ill", "sex"
    assert "By ID" in panel.about
    panel.split.label = "By ID: patient"
    assert "split_by_id" not in panel.about and "p9" in panel.about
    with pytest.warns(UserWarning, match="p9"):
        roles = {"label": "ill", "group": "sex", "favourable": "y", "split_by_id": "patient"}
        assert panel.task() == fl.from_folder(tmp_path / "photos", **roles)


def test_the_file_column_is_asked_for_if_several_fit(tmp_path):
    names = [file.name for file in tiny_photos(tmp_path / "scans")]
    pd.DataFrame({"left": names, "right": names[::-1], "ill": [*"ny"] * 20}).to_csv(tmp_path / "t.csv", index=False)
    panel = PhotoFolder(tmp_path, lambda: None)
    panel.target.value = "ill"
    assert panel.column.description in panel.about
    panel.column.value = "right"
    assert panel.task() == fl.from_folder(tmp_path, label="ill", column="right")
