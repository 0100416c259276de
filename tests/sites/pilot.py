"""A pilot across a network that fails: `sudo .venv/bin/python tests/sites/pilot.py`, after `fedlab site setup`.

A coordinator and two sites run in network namespaces of their own, with real Flower and Caddy. The operators use the
command line, and answer yes. After round 2, one site's link is cut for a minute. After round 4, all of the
coordinator's processes are suspended for 80 seconds, as when a laptop sleeps. The exit status is 0 if the run ends
with the simulation's weights, and each site's export predicts as the simulation does. It needs Linux and iproute2.
"""

import io
import os
import subprocess
import sys
import tempfile
import threading
import time
from contextlib import ExitStack, chdir, suppress
from pathlib import Path

import pandas as pd
import psutil

import fedlab_widgets as fl
from fedlab_widgets.readers.shipped import data_folder

COLUMNS = "age sex cp trestbps chol fbs restecg thalach exang oldpeak slope ca thal disease".split()
SCHEMA = fl.Schema(outcome="disease", labels=[0, 1], favourable=0, sensitive="sex", groups=[0, 1],
                   numbers=["age", "trestbps", "thalach", "oldpeak"], categories={"cp": [1, 2, 3, 4]},
                   metrics=["auc", "recall"])
FILES = {"cleveland": "cleveland.csv", "hungarian": "hungarian.csv"}
NETWORK, CUT, SLEEP, LIMIT = "192.0.2", 60, 80, 1500   # addresses reserved for examples; seconds
SCRIPT, BEGAN = Path(__file__).resolve(), time.monotonic()


def coordinate():
    """What the coordinator's notebook does."""
    def show_states():
        before = None
        while True:
            if before != (before := study.connected):
                print(study.status)
            time.sleep(1)

    with fl.Sites.create("study", f"{NETWORK}.1:8443", SCHEMA, invite=[*FILES]) as study:
        threading.Thread(target=show_states, daemon=True).start()
        for name in FILES:
            wait_for(f"{name}/site.log")
            study.admit(name, f"{name}/{name}.pub")
        e = fl.Experiment(task=study.task, method=fl.SCAFFOLD(), encode=fl.TopK(fraction=0.2), rounds=6)
        real = fl.run(e, executor=study.executor(), on_round=lambda result: Path(f"round {result.round}").touch())
    simulated = fl.run(e.changed(task=fl.Sites.simulated(FILES, SCHEMA)), executor=fl.Stacked(chunk=1))
    checks = {"weights": real.status == "finished" and real.tensor("model").equal(simulated.tensor("model"))}
    for name, file in FILES.items():
        written = subprocess.check_output([sys.executable, *Path(name).glob("exports/*/new_rows.py"), file])
        checks[f"predictions at {name}"] = [*pd.read_csv(io.BytesIO(written)).prediction] == [*simulated.predict(file)]
    print("Equal to the simulation:", checks)
    return int(not all(checks.values()))


def wait_for(file, processes=()):
    while not Path(file).exists():
        if time.monotonic() > BEGAN + LIMIT or any(process.poll() is not None for process in processes):
            sys.exit(f"The pilot ended before '{file}'.")
        time.sleep(0.1)


def say(who, text):
    print(f"{time.monotonic() - BEGAN:4.0f} s {who:>11} | {text.rstrip()}", flush=True)


def namespace(host):
    return f"fedlab-{os.getpid()}-{host}"


def ip(host, words):
    subprocess.run(["ip", "-n", namespace(host), *words.split()], check=True)


def connect(stack, hosts):
    """Give each host a cable to a switch. Nothing leads to this machine's own network."""
    for host in ("switch", *hosts):
        subprocess.run(["ip", "netns", "add", namespace(host)], check=True)
        stack.callback(subprocess.run, ["ip", "netns", "delete", namespace(host)])
    ip("switch", "link add hub up type bridge")
    for number, host in enumerate(hosts, 1):
        ip("switch", f"link add {host} up master hub type veth peer name cable netns {namespace(host)}")
        for words in (f"address add {NETWORK}.{number}/24 dev cable", "link set cable up", "link set lo up"):
            ip(host, words)


def start(stack, host, *words):
    def show():
        for line in process.stdout:
            say(host, line)

    keyboard, terminal = os.openpty()
    os.write(keyboard, b"y\n" * 3)
    process = subprocess.Popen(["ip", "netns", "exec", namespace(host), sys.executable, "-u", *words], stdin=terminal,
                               stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                               env=os.environ | {"no_proxy": "*"})
    threading.Thread(target=show, daemon=True).start()
    stack.callback(process.wait)
    stack.callback(process.terminate)
    return process


def sleep(process):
    def signal(method):
        for each in family:
            with suppress(psutil.NoSuchProcess):
                method(each)

    family = [psutil.Process(process.pid), *psutil.Process(process.pid).children(recursive=True)]
    try:
        signal(psutil.Process.suspend)
        time.sleep(SLEEP)
    finally:
        signal(psutil.Process.resume)


def main(stack):
    connect(stack, ["coordinator", *FILES])
    processes = [coordinator := start(stack, "coordinator", SCRIPT, "coordinate")]
    for name, file in FILES.items():
        table = pd.read_csv(data_folder() / f"heart_disease/processed.{name}.data.gz", names=COLUMNS)
        table.assign(disease=table.disease.clip(upper=1)).to_csv(file, index=False)
        wait_for(invitation := f"study/{name}.invitation.json", processes)
        processes.append(start(stack, name, "-m", "fedlab_widgets", "site", "join", invitation, "--data", file,
                               "--folder", name, "--serve"))
    wait_for("round 2", processes)
    say("network", f"the link of hungarian is cut for {CUT} s")
    ip("switch", "link set hungarian nomaster")   # packets vanish, and neither end is told
    time.sleep(CUT)
    ip("switch", "link set hungarian master hub")
    say("network", "the link is back")
    wait_for("round 4", processes)
    say("laptop", f"the coordinator sleeps for {SLEEP} s")
    sleep(coordinator)
    say("laptop", "the coordinator is awake")
    return coordinator.wait(LIMIT)


if __name__ == "__main__":
    if sys.argv[1:] == ["coordinate"]:
        sys.exit(coordinate())
    with tempfile.TemporaryDirectory() as folder, chdir(folder), ExitStack() as stack:
        sys.exit(main(stack))
