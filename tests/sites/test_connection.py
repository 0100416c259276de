"""The state that both sides show, with real TLS and Caddy on loopback, and a stand-in for the SuperNode."""

import json
import select
import shutil
import socket
import subprocess
import sys
import threading
import time
from contextlib import ExitStack, closing, suppress
from multiprocessing import AuthenticationError
from multiprocessing.connection import Client
from pathlib import Path
from types import SimpleNamespace

import pytest

from fedlab_widgets.sites import installation, node, programs, reporter, status
from fedlab_widgets.sites.keys import LOOPBACK, certificate, node_keys
from fedlab_widgets.sites.programs import Program, RelaySocket, free_port, listens
from fedlab_widgets.sites.proxy import caddy_configuration
from fedlab_widgets.sites.serve import serving
from fedlab_widgets.sites.site import Invitation, Site, write
from fedlab_widgets.sites.study import _write_study

pytestmark = pytest.mark.slow


@pytest.fixture
def pair(tmp_path, files, schema, monkeypatch):
    """An admitted site and its study. `started` are its SuperNodes, and time passes only by `now` and `ahead`."""
    if not shutil.which("caddy"):
        pytest.skip("Caddy is not installed")
    folder, port = tmp_path / "study", free_port()
    study = _write_study(folder, f"{LOOPBACK}:{port}", schema)
    invitation = write(Invitation(**dict(study), name="va"), tmp_path / "va.json")
    site = Site.join(invitation, files["va"], tmp_path / "va", str)
    shutil.copy(site.public_key, folder)
    found = SimpleNamespace(site=site, folder=folder, port=port, online=[], trouble="", started=[], now=1e3, ahead=0.0)

    def start(command, environment, log, *_):
        found.started.append(SimpleNamespace(running=True, environment=environment, log=log, close=list,
                                             output=lambda: "SuperNode ID: 1\nERROR: handshake"))
        found.online.append("va")
        return found.started[-1]

    monkeypatch.setenv("no_proxy", "*")
    monkeypatch.setattr(reporter, "TIMEOUT", 120)
    monkeypatch.setattr(node, "Program", start)
    monkeypatch.setattr(node, "flower_command", lambda program: [program])
    monkeypatch.setattr(node, "time", SimpleNamespace(monotonic=lambda: found.now))
    monkeypatch.setattr(status, "time", SimpleNamespace(time=lambda: found.now))
    monkeypatch.setattr(reporter, "time", SimpleNamespace(time=lambda: found.now + found.ahead, strftime=time.strftime))
    with ExitStack() as stack:
        found.study = stack.enter_context(closing(status.StatusServer(folder, study.sha256, found)))
        settings = caddy_configuration(study.address, free_port(), found.study.port, folder / "certificate.pem",
                                       folder / "key.pem")
        found.caddy = stack.enter_context(closing(Program(
            [shutil.which("caddy"), "run", "--config", "caddy.json"], {}, folder / "caddy.log",
            {"caddy.json": json.dumps(settings)})))
        found.caddy.wait_until(lambda: listens(LOOPBACK, port))
        yield found


def states(pair, own, seconds=1):
    """What the operator and the coordinator see a little later."""
    pair.now += seconds
    return own.check(), pair.study.cause("va")


def test_a_supernode_is_replaced_when_it_ends_or_hangs(pair):
    own = node.Node(pair.site, None, {}, print)
    assert pair.study.cause("va") and all(states(pair, own)) and states(pair, own) == ("", "")
    pair.started[0].running = False
    assert all(states(pair, own, 15)) and len(pair.started) == 1   # Flower would refuse a second connection
    pair.online.clear()
    assert "handshake" in states(pair, own)[0] and states(pair, own) == ("", "")
    pair.online.clear()
    assert all(states(pair, own)) and len(pair.started) == 2
    assert states(pair, own, node.STUCK)[0] and states(pair, own) == ("", "") and len(pair.started) == 3
    pair.trouble = "it is restarting"
    assert all("restarting" in state for state in states(pair, own))
    pair.trouble = ""
    pair.caddy.close()
    at_site, at_study = states(pair, own, 30)
    assert pair.site.member.address in at_site and "30 s" in at_study


def test_both_sides_name_a_wrong_clock(pair):
    own = node.Node(pair.site, None, {}, print)
    for pair.ahead, words in ((8, "8 s ahead"), (-600, "10 min behind")):
        assert all(words in state for state in states(pair, own)) and not pair.started
    pair.ahead = -60
    assert states(pair, own)[0] and states(pair, own) == ("", "")


def test_only_an_admitted_key_is_heard_and_only_the_studys_certificate_is_trusted(pair):
    before = pair.study.cause("va")
    (pair.folder / "va.pub").write_text(node_keys()[1])
    at_site, at_study = states(pair, node.Node(pair.site, None, {}, print))
    assert "admitted" in at_site and at_study == before and not pair.started
    pair.site.member = pair.site.member.model_copy(update={"certificate": certificate(LOOPBACK)[1]})
    assert "certificate" in node.Node(pair.site, None, {}, print).check()


def test_both_sides_name_an_unsupported_flower(pair, tmp_path, monkeypatch, refused):
    (tmp_path / "bin").mkdir()
    for name in ("flwr", "python3"):
        (tmp_path / "bin" / name).write_text("#!/bin/sh\necho 1.20.0")
        (tmp_path / "bin" / name).chmod(0o700)
    monkeypatch.setenv("FEDLAB_FLOWER", str(tmp_path))
    refused(serving(pair.site, None, print, False).__enter__, "1.20.0", programs.FLOWER_VERSION)
    assert programs.FLOWER_VERSION in pair.study.cause("va")


def test_a_web_proxy_is_used_and_its_password_is_not_shown(pair, monkeypatch):
    def tunnel():
        near, far = proxy.accept()[0], socket.create_connection((LOOPBACK, pair.port))
        with proxy, near, far, suppress(OSError):
            requests.append(near.recv(4096))
            near.sendall(b"HTTP/1.0 200 OK\r\n\r\n")
            while data := (source := select.select([near, far], [], [])[0][0]).recv(65536):
                (far if source is near else near).sendall(data)

    proxy, requests = socket.create_server((LOOPBACK, 0)), []
    monkeypatch.setenv("https_proxy", url := f"http://me:secret@{LOOPBACK}:{proxy.getsockname()[1]}")
    assert not reporter.web_proxy(pair.site.member.address)
    monkeypatch.setenv("no_proxy", "other.example")
    (thread := threading.Thread(target=tunnel, daemon=True)).start()
    states(pair, own := node.Node(pair.site, None, {}, print))
    assert b"Proxy-Authorization" in requests[0] and pair.started[0].environment == {"HTTPS_PROXY": url}
    thread.join()
    assert url.partition("@")[2] in own.check() and "secret" not in own.check()


def test_a_thread_does_not_keep_flowers_process_alive(tmp_path):
    (tmp_path / "program").write_text("import threading\nthreading.Thread(target=threading.Event().wait).start()")
    assert subprocess.run([sys.executable, "-c", programs.TO_THE_END, tmp_path / "program"], timeout=600).returncode


@pytest.mark.skipif(not Path("/usr/sbin/visudo").exists(), reason="sudo is not installed")
def test_the_setup_writes_a_valid_rule_for_sudo():
    (line,) = (line for line in installation.commands(coordinator=False) if "NOPASSWD" in line)
    rule = subprocess.check_output(line.partition(">")[0], shell=True)
    assert f"({installation.ACCOUNT})".encode() in rule
    subprocess.run(["/usr/sbin/visudo", "-cf", "-"], input=rule, check=True)


def test_the_local_socket_needs_its_secret():
    with closing(RelaySocket(lambda relay: relay.send_bytes(b"hello"))) as server:
        port, secret = server.environment["FEDLAB_RELAY"].split(":")
        with pytest.raises(AuthenticationError):
            Client((LOOPBACK, int(port)), authkey=b"wrong")
        assert Client((LOOPBACK, int(port)), authkey=secret.encode()).recv_bytes() == b"hello"
