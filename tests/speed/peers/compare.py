"""Whole runs on users' models beside a plain loop, pfl-research, Flower and Opacus, each in a process of its own.

    python tests/speed/peers/compare.py --venvs DIR [--repeats 3] [--only fedlab,pfl] [--log FILE] [WORKLOAD ...]

DIR holds the virtual environments `pfl`, `flower` and `opacus`, with the same torch as this one and with
`pfl[pytorch]`, `flwr[simulation]` and `opacus`. A peer without one is left out. Contenders take turns. The table gives
medians in seconds, and includes what earlier calls wrote to the same log. The speed-up is over the fastest peer, and
its range is over the repeats. "floor" is no peer: it is the time of PyTorch's forward and backward passes alone.
"""

import argparse
import json
import os
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import torch
from workloads import WORKLOADS, make_data

HERE, CORES = Path(__file__).resolve().parent, str(os.cpu_count())
FEDERATED = tuple(name for name in WORKLOADS if name != "dp-sgd")
OFFLINE = {"FLWR_TELEMETRY_ENABLED": "0", "FLWR_DISABLE_UPDATE_CHECK": "1", "RAY_USAGE_STATS_ENABLED": "0",
           "RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER": "0"}   # the last keeps Ray on the loopback interface
# name: (script, virtual environment, workloads, environment variables)
CONTENDERS = {
    "fedlab": ("with_fedlab.py", None, WORKLOADS, {}),
    "floor": ("with_floor.py", None, ("resnet", "lstm"), {"OMP_NUM_THREADS": "1"}),
    "loop": ("with_loop.py", None, FEDERATED, {}),
    "loop-1-thread": ("with_loop.py", None, FEDERATED, {"OMP_NUM_THREADS": "1"}),
    "pfl": ("with_pfl.py", "pfl", FEDERATED, {"OMP_NUM_THREADS": "1", "PFL_PYTORCH_DEVICE": "cpu",
                                              "GLOO_SOCKET_IFNAME": "lo"}),
    "flower": ("with_flower.py", "flower", FEDERATED, OFFLINE),
    **{f"opacus-{mode}": ("with_opacus.py", "opacus", ("dp-sgd",), {"GRAD_SAMPLE_MODE": mode})
       for mode in ("hooks", "ghost", "ew")},
    "opacus-ew-1-thread": ("with_opacus.py", "opacus", ("dp-sgd",), {"GRAD_SAMPLE_MODE": "ew", "OMP_NUM_THREADS": "1"}),
}


def free_port():
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        return listener.getsockname()[1]


def measure(contender, workloads, venvs, folder):
    script, venv, supported, variables = CONTENDERS[contender]
    python = Path(sys.executable) if venv is None else venvs / venv / "bin" / "python"
    if not (names := [name for name in workloads if name in supported]) or not python.exists():
        return []
    launcher = ["-m", "torch.distributed.run", "--nproc-per-node", CORES, "--master-addr", "127.0.0.1",
                "--master-port", str(free_port())] if contender == "pfl" else []
    environment = os.environ | {"OMP_NUM_THREADS": CORES} | variables
    if contender == "flower":   # without this file in its home, Ray asks cloud metadata servers where it runs
        (folder / "ray_bootstrap_config.yaml").write_text("{}")
        environment["HOME"] = str(folder)
    done = subprocess.run([python, *launcher, HERE / script, folder, str(time.time()), *names], env=environment,
                          capture_output=True, text=True, timeout=600)   # Flower waits forever if Ray fails to start
    found = [json.loads(line[7:]) for line in done.stdout.splitlines() if line.startswith("RESULT ")]
    if len(found) < len(names):
        sys.exit(f"{contender} failed:\n{done.stderr[-3000:]}")
    return [result | {"contender": contender} for result in found]


def spread(values):
    return f"{statistics.median(values):.2f} ({min(values):.2f} to {max(values):.2f})" if values else ""


def ratios(above, below):
    return spread([a / b for a, b in zip(above, below, strict=False)])


def table(results):
    contenders = [name for name in CONTENDERS if any(result["contender"] == name for result in results)]
    yield "| Workload | " + " | ".join(contenders) + " | Speed-up | floor / fedlab |"
    yield "| --- " * (3 + len(contenders)) + "|"
    for label in (*WORKLOADS, "start-up"):
        times = {name: [result["start_up"] if label == "start-up" else result["seconds"] for result in results
                        if result["contender"] == name
                        and (result["start_up"] if label == "start-up" else result["workload"] == label)]
                 for name in contenders}
        cells = [*map(spread, times.values()), "", ""]
        ours, floor = times.pop("fedlab", []), times.pop("floor", [])
        if ours and label in WORKLOADS:
            best = min(filter(times.get, times), key=lambda name: statistics.median(times[name]), default=None)
            cells[-2:] = f"{ratios(times[best], ours)} over {best}" if best else "", ratios(floor, ours)
        if any(cells):
            yield f"| {label} | " + " | ".join(cells) + " |"


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("workloads", nargs="*", default=[*WORKLOADS])
    parser.add_argument("--venvs", type=Path, default=Path("venvs"))
    parser.add_argument("--repeats", type=int, default=3)
    parser.add_argument("--only", type=lambda text: text.split(","), default=[*CONTENDERS])
    parser.add_argument("--log", type=Path)
    arguments = parser.parse_args()
    for given, known in ((arguments.workloads, WORKLOADS), (arguments.only, CONTENDERS)):
        if unknown := [name for name in given if name not in known]:
            parser.error(f"{unknown[0]!r} must be one of {', '.join(known)}")
    with tempfile.TemporaryDirectory() as folder:
        log = arguments.log or Path(folder) / "log.jsonl"
        log.touch()
        for name in arguments.workloads if arguments.repeats else ():
            torch.save(make_data(WORKLOADS[name]), Path(folder) / f"{name}.pt")
        for contender in arguments.only * arguments.repeats:
            for result in measure(contender, arguments.workloads, arguments.venvs.absolute(), Path(folder)):
                print(json.dumps(result), file=sys.stderr, flush=True)
                with log.open("a") as file:
                    print(json.dumps(result), file=file)
        print(*table([json.loads(line) for line in log.read_text().splitlines()]), sep="\n")


if __name__ == "__main__":
    main()
