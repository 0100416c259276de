"""Only a rehearsal runs Flower under the operator's account."""

import pytest

from fedlab_widgets.cli import _status
from fedlab_widgets.sites.site import write


@pytest.mark.parametrize(
    "address, options, is_served",
    [
        ("study.example.org:8443", [], False),
        ("study.example.org:8443", ["--approve-all", "--flower-user="], False),
        ("127.0.0.1.example.org:8443", ["--approve-all"], False),
        ("127.0.0.1:8443", [], False),  # may be a tunnel
        ("127.0.0.1:8443", ["--approve-all"], True),
    ],
)
def test_a_site_without_an_account_for_flower(direct, files, monkeypatch, address, options, is_served):
    def serving(*_):
        started.append(True)
        raise KeyboardInterrupt

    started, site = [], direct({"va": files["va"]}).sites["va"]
    write(site.member.model_copy(update={"address": address}), site.folder / "site.json")
    monkeypatch.setattr("fedlab_widgets.sites.installation.prepared_account", lambda: None)
    monkeypatch.setattr("fedlab_widgets.sites.serve.serving", serving)
    monkeypatch.setattr("signal.signal", lambda *_: None)
    status = _status(["site", "serve", "--folder", str(site.folder), *options])
    assert (bool(started), not status) == (is_served, is_served)
