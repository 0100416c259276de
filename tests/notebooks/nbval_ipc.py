"""A pytest plugin that makes nbval reliable on a busy machine.

Its kernels listen on Unix sockets, because TCP ports can be taken before a kernel binds them.
"""

import tempfile

import nbval.kernel
import zmq
from jupyter_client.manager import KernelManager


class UnlimitedQueues(KernelManager):
    """nbval reads a cell's outputs only after it has ended, and a full queue would drop the last of them."""

    def client(self, **options):
        client = super().client(**options)
        client.context.setsockopt(zmq.RCVHWM, 0)
        return client


def pytest_configure(config):
    sockets = tempfile.TemporaryDirectory(dir="/tmp")   # short: socket paths are limited to about 100 characters
    config.add_cleanup(sockets.cleanup)
    nbval.kernel.pformat = type   # it would format every message for a log that is off
    nbval.kernel.KernelManager = lambda **options: UnlimitedQueues(
        transport="ipc", ip=f"{tempfile.mkdtemp(dir=sockets.name)}/k", **options)


def pytest_runtest_setup(item):
    item.output_timeout = 60   # seconds between two messages; nbval has no option for it
