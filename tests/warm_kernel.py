"""Kernels that begin with the package in memory, each four seconds sooner: one process imports it and forks.

`python warm_kernel.py FILE` is that process; FILE is the descriptor of a listening socket. What Jupyter starts, in the
place of `python -m ipykernel_launcher ARGUMENTS...`, is `python warm_kernel.py SOCKET ARGUMENTS...`: it hands over its
folder, environment and output, passes signals on, and ends with its kernel.
"""

import contextlib
import gc
import json
import os
import signal
import socket
import sys
import threading


def stand_in(path: str, words: list[str]) -> None:
    with socket.socket(socket.AF_UNIX) as kernel:
        kernel.connect(path)
        socket.send_fds(kernel, [json.dumps([words, os.getcwd(), dict(os.environ)]).encode()], [0, 1, 2])
        pid = int(kernel.recv(32))
        for name in (signal.SIGINT, signal.SIGTERM):
            signal.signal(name, lambda number, _: os.kill(pid, number))
        kernel.recv(1)   # until it ends


def preload() -> None:
    """Load once what most kernels would load for themselves."""
    import dp_accounting  # noqa: F401
    import ipykernel.debugger  # noqa: F401
    import ipykernel.kernelapp  # noqa: F401  (before the widgets, which find its comms)
    import pandas  # noqa: F401
    import plotly.graph_objects
    import plotly.io._renderers  # noqa: F401
    import scipy.stats  # noqa: F401
    import sklearn.datasets  # noqa: F401
    import torch._dynamo  # noqa: F401  (every optimiser of torch imports it)

    import fedlab_widgets.widgets.form.method
    import fedlab_widgets.widgets.lab.lab
    from fedlab_widgets.core.threads import one_thread
    from fedlab_widgets.engine.build_world import rows_of

    fedlab_widgets.catalogue()
    plotly.graph_objects.Figure().to_dict()
    with one_thread():   # a thread pool would not survive the fork
        rows_of(fedlab_widgets.Adult())


def reap(*_: object) -> None:
    """Wait for the kernels that have ended. If the signal were ignored, the system would not count their CPU time."""
    with contextlib.suppress(ChildProcessError):
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass


def serve(listening: int) -> None:
    gc.disable()
    preload()
    gc.freeze()   # else each kernel looks through all of it for garbage, and so copies its pages
    gc.enable()
    signal.signal(signal.SIGCHLD, reap)
    with socket.socket(fileno=listening) as door:
        while True:
            asked, _ = door.accept()
            message, files, *_ = socket.recv_fds(asked, 1 << 18, 3)
            if os.fork() == 0:
                door.close()
                become_kernel(asked, files, *json.loads(message))
            for file in (asked.detach(), *files):
                os.close(file)


def become_kernel(asked: socket.socket, files: list[int], words: list[str], folder: str, environment: dict) -> None:
    def end_with_stand_in():
        asked.recv(1)
        os._exit(0)

    os.setsid()
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    os.chdir(folder)
    os.environ.clear()
    os.environ.update(environment)
    for standard, file in enumerate(files):
        os.dup2(file, standard)
        os.close(file)
    asked.send(str(os.getpid()).encode())
    threading.Thread(target=end_with_stand_in, daemon=True).start()
    sys.argv[1:] = words
    sys.path[:] = [*environment.get("PYTHONPATH", "").split(os.pathsep), *sys.path[1:]]
    import ipywidgets
    from ipykernel.kernelapp import IPKernelApp

    app = IPKernelApp.instance()
    app.initialize(words)
    ipywidgets.register_comm_target()   # as an import within a kernel does
    app.start()
    os._exit(0)


if __name__ == "__main__":
    where, *words = sys.argv[1:]
    stand_in(where, words) if words else serve(int(where))
