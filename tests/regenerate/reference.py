"""Write the files that are derived from the package's source."""

from argparse import Namespace

from ..api import write_stub

NAMES = ["reference"]


def write(names: list[str], options: Namespace) -> None:
    write_stub.write()
