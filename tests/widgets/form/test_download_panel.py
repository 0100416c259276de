"""A download reports its progress, can be cancelled, and can be started again."""

import fedlab_widgets as fl
from fedlab_widgets.readers.download_sources import DOWNLOADING
from fedlab_widgets.widgets.form.download_panel import DownloadPanel


def test_a_cancelled_download_can_be_started_again(monkeypatch):
    shown, done = [], []

    def download(task, progress):
        progress(DOWNLOADING, 1_000_000, 4_000_000)
        shown.append((panel.bar.value, panel.status.value))
        if len(shown) == 1:
            panel.cancel.click()
        progress(DOWNLOADING, 4_000_000, 4_000_000)

    monkeypatch.setattr(fl.CIFAR10, "download", download)
    panel = DownloadPanel(fl.CIFAR10(), lambda: done.append(panel.close()))
    panel.button.click()
    panel.thread.join()
    assert shown[0][0] == 0.25 and shown[0][1].startswith("Downloading: 1")
    assert "Stopped" in panel.status.value and not done
    panel.button.click()
    panel.thread.join()
    assert done and not panel.status.value and not panel.busy
