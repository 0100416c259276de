"""Real SuperNodes behind the proxy, on loopback. `.ci/flower` runs these, as does setting FEDLAB_FLOWER."""

import os
import shutil
import ssl
import subprocess
import sys
import time
from contextlib import closing, suppress
from http.client import HTTPSConnection
from json import dumps, loads
from pathlib import Path
from subprocess import PIPE

import psutil
import pytest

import fedlab_widgets as fl
from fedlab_widgets.cli import _status
from fedlab_widgets.sites import link
from fedlab_widgets.sites.keys import LOOPBACK, certificate, node_keys
from fedlab_widgets.sites.programs import Program, as_user, flower, flower_environment, free_port, listens
from fedlab_widgets.sites.serve import isolation
from fedlab_widgets.sites.site import Site

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore"),
              pytest.mark.skipif("FEDLAB_FLOWER" not in os.environ, reason="FEDLAB_FLOWER is not set")]


def until(condition):
    end = time.monotonic() + 300
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.2)


def alive(processes):
    def runs(process):
        with suppress(psutil.NoSuchProcess):
            return process.status() != psutil.STATUS_ZOMBIE
    return {*filter(runs, processes)}


def started():
    return alive(psutil.Process().children(recursive=True))


@pytest.fixture
def account():
    """An account for Flower, if this machine lets the tests use one."""
    command = [*as_user("nobody"), flower("python3"), "-c", "import flwr"]
    return "nobody" if shutil.which("sudo") and not subprocess.run(command, cwd="/").returncode else None


@pytest.fixture
def serve(account):
    """Starts `fedlab site serve` at a terminal where the operator answers yes."""
    processes, (keyboard, terminal) = [], os.openpty()

    def start(name):
        os.write(keyboard, b"y\n")
        command = [sys.executable, "-m", "fedlab_widgets", "site", "serve", "--folder", name]
        options = ["--flower-user", account] if account else ["--approve-all"]   # a rehearsal needs no account
        processes.append(psutil.Popen(command + options, stdin=terminal))
        return processes[-1]

    yield start
    for process in alive(processes):
        process.terminate()
    assert not psutil.wait_procs(processes, 120)[1]


def status(study, port, path):
    context = ssl.create_default_context(cafile=study.folder / "certificate.pem")
    with closing(HTTPSConnection(LOOPBACK, port, context=context)) as connection:
        connection.request("POST", path, b"", {"Content-Type": "application/protobuf"})
        return connection.getresponse().status


def assert_only_admitted_sites_get_in(study, port):
    route = loads((study.folder / "caddy.json").read_bytes())["apps"]["http"]["servers"]["fleet"]["routes"][0]
    superlink = int(route["handle"][-1]["upstreams"][0]["dial"].partition(":")[2])
    assert status(study, superlink, "/v1/control/list-nodes") == 200   # without any login
    for path in ("control/list-nodes", "control/start-run", "runtime/pull-pending-tasks", "fleet/register-node",
                 "fleet/../control/list-nodes", "fleet/%2e%2e/control/list-nodes"):
        assert status(study, port, f"/v1/{path}") == 403
    assert status(study, port, "/v1/fleet/pull-messages") == 401
    assert {c.laddr.ip for p in started() for c in p.net_connections() if c.status == "LISTEN"} == {LOOPBACK}
    command = [flower("flower-supernode"), "--superlink", f"{LOOPBACK}:{port}", "--port", free_port(),
               "--root-certificates", study.folder / "certificate.pem", "--auth-supernode-private-key", "key"]
    with closing(Program(command, flower_environment(), Path("stranger.log"), {"key": node_keys()[0]})) as stranger:
        until(lambda: not stranger.running)
    assert "Failed to activate" in (log := stranger.log.read_text()) and "SuperNode ID" not in log


def test_a_stored_study_trains_across_a_lost_message_and_a_lost_relay(stored_pilot, serve, monkeypatch):
    def lose_the_relay(result):
        for process in started() if result.round == 1 else ():
            with suppress(psutil.Error):
                if "flwr-serverapp" in " ".join(process.cmdline()):
                    process.kill()
                    killed.append(process)

    key, public = certificate(LOOPBACK)
    Path("study/key.pem").write_text(key)
    Path("study/certificate.pem").write_text(public)
    renewed, killed = {"certificate": public, "address": f"{LOOPBACK}:{(port := free_port())}"}, []
    for file in (Path("study/study.json"), Path("hungarian/site.json")):
        file.write_text(dumps(loads(file.read_bytes()) | renewed))
    for name in ("cleveland", "hungarian"):
        Path(f"study/{name}.pub").unlink()
    with fl.Sites.open("study") as study:
        assert_only_admitted_sites_get_in(study, port)
        serve("hungarian")
        study.remove("va")
        study.admit("hungarian", "hungarian/hungarian.pub")
        until(lambda: study.connected == {"hungarian": True})
        with monkeypatch.context() as patch:   # the first message is lost
            patch.setattr(link, "REPEAT", 3)
            patch.setattr(link.Link, "_send", lambda *_: patch.undo())
            e = fl.Experiment(task=study.task, method=fl.SCAFFOLD(), rounds=2)
        run = fl.run(e, executor=study.executor(), progress=False, on_round=lose_the_relay)
    simulated = e.changed(task=fl.Sites.simulated({"hungarian": "hungarian"}, e.task.table))
    assert killed and run.tensor("model").equal(fl.run(simulated, executor=fl.Stacked(chunk=1)).tensor("model"))
    assert [*Path("hungarian").glob("exports/*/model.pt2")]


@pytest.mark.release
def test_three_hospitals_with_a_killed_site_and_a_restarted_server(files, schema, tmp_path, monkeypatch, serve,
                                                                  equals_simulation, refused):
    def kill_and_restart(result):
        if result.round == 1:
            supernode = sites["va"].children(recursive=True)
            sites["va"].kill()
            until(lambda: not alive(supernode))
            sites["va"] = serve("va")
        if result.round == 2:
            raise KeyboardInterrupt

    monkeypatch.chdir(tmp_path)
    with fl.Sites.create("heart", f"{LOOPBACK}:{free_port()}", schema) as study:
        for name, file in files.items():
            assert not _status(["site", "join", str(study.invite(name)), f"--data={file}", "--folder", name, "--yes"])
            study.admit(name, f"{name}/{name}.pub")
        refused(lambda: study.admit("va", "cleveland/cleveland.pub"), "cleveland")
        refused(lambda: study.admit("va", "va/key"), "public key")
        sites = {name: serve(name) for name in files}
        until(lambda: all(study.connected.values()))
        e = fl.Experiment(task=study.task, method=fl.SCAFFOLD(), encode=fl.TopK(fraction=0.2), rounds=4)
        with pytest.raises(KeyboardInterrupt):
            fl.run(e, "run", study.executor(deadline=300), progress=False, on_round=kill_and_restart)
    assert len(fl.open_run("run").rows) == 2
    others = started()
    with fl.Sites.open("heart") as study:
        own = {p for top in set(psutil.Process().children()) - others for p in top.children(recursive=True)}
        equals_simulation(fl.open_run("run").resume(executor=study.executor(deadline=300), progress=False))
        study.remove("va")
        assert [*study.connected] == ["cleveland", "hungarian"]
    assert len(own) >= 4 and not alive(own)


@pytest.mark.release
def test_a_rehearsal_ends_with_its_process(files, schema, tmp_path):
    code = (f"import fedlab_widgets as fl; study = fl.Sites.local({{'va': {str(files['va'])!r}}}, fl.{schema!r}, 'a')\n"
            "print(study.task.clients, flush=True); input()")
    with psutil.Popen([sys.executable, "-c", code], cwd=tmp_path, stdin=PIPE, stdout=PIPE) as kernel:
        assert kernel.stdout.readline() == b"('va',)\n"
        children = kernel.children(recursive=True)
        kernel.kill()
    assert len(children) > 8
    until(lambda: not alive(children))


@pytest.mark.release
def test_flowers_account_must_not_reach_the_data(account, direct, refused):
    site = direct().sites["va"]
    refused(lambda: isolation(site, "no-such-account"), "--flower-user")
    if not account:
        pytest.skip("sudo -u nobody is not available")
    assert "cannot read" in isolation(Site(site.folder), account)
    site.member = site.member.model_copy(update={"data": str(flower("flwr"))})   # a file that anyone can read
    refused(lambda: isolation(site, account), "can read")


@pytest.mark.release
def test_a_removed_site_is_admitted_again_and_caddy_is_restarted(files, schema, tmp_path, refused):
    port = free_port()
    with fl.Sites.create(tmp_path / "study", f"{LOOPBACK}:{port}", schema, invite="other") as study:
        key = Site.join(study.invite("va"), files["va"], tmp_path / "va", str).public_key
        refused(lambda: study.admit("other", key), "'va'")
        study.admit("va", key)
        study.remove("va")
        study.admit("va", key)
        assert [*study._link._nodes] == ["va"]
        (caddy,) = (child for child in psutil.Process(study._proxy._program.process.pid).children())
        caddy.kill()
        until(lambda: not alive([caddy]) and listens(LOOPBACK, port))
