"""`fedlab site`: take part in a study with a table that stays on this machine."""

from __future__ import annotations

import signal
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import Annotated

import typer

app = typer.Typer(no_args_is_help=True, help="Take part in a study with a table that stays on this machine.")
Folder = Annotated[Path, typer.Option(help="The site's folder, with its key, approvals, ledger and replies.")]
Yes = Annotated[bool, typer.Option("--yes", help="Do not ask for confirmation.")]
FOLDER = Path("fedlab-site")


@app.command()
def setup(coordinator: Annotated[bool, typer.Option(
              "--coordinator", help="Only install Flower, for your own account and without sudo.")] = False,
          yes: Yes = False) -> None:
    """Install Flower, with an account for it that cannot read your data. Shows its commands first."""
    from ..sites import installation

    typer.echo("\n  ".join(["This will run:" if coordinator else "This will run as root, with sudo:",
                            *installation.commands(coordinator)]))
    if not yes:
        typer.confirm("Continue?", abort=True)
    installation.run(coordinator)
    typer.echo("Flower is ready.")


@app.command()
def join(invitation: Annotated[Path, typer.Argument(help="The file from the study's coordinator.")],
         data: Annotated[Path, typer.Option(help="This site's table.")], folder: Folder = FOLDER,
         epsilon: Annotated[float | None, typer.Option(help="Allow only DP-SGD, up to this total.")] = None,
         delta: Annotated[float | None, typer.Option(help="The delta of the ledger; at first 1e-5.")] = None,
         yes: Yes = False,
         noisy_counts: Annotated[bool, typer.Option(
             "--noisy-counts", help="Add noise to all reported counts, within --epsilon.")] = False,
         model: Annotated[list[Path] | None, typer.Option(help="Install the Python file of a model.")] = None,
         then_serve: Annotated[bool, typer.Option("--serve", help="Go on with fedlab site serve.")] = False) -> None:
    """Check a table against an invitation, show what will leave, and print this site's public key."""
    from ..sites.site import Site

    def confirm(text: str) -> None:
        typer.echo(text)
        if not yes:
            typer.confirm("Join?", abort=True)

    key = Site.join(invitation, data, folder, confirm, epsilon, delta, noisy_counts, model or ()).public_key
    typer.echo(f"Send this public key ({key}) to the coordinator:\n{key.read_text('utf-8')}")
    if then_serve:
        serve(folder)
    else:
        typer.echo("Then run fedlab site serve.")


@app.command()
def serve(folder: Folder = FOLDER,
          flower_user: Annotated[str | None, typer.Option(
              metavar="ACCOUNT", help="Run Flower, with sudo, under an account that cannot read the data. By default, "
                                      "the one from fedlab site setup.")] = None,
          approve_all: Annotated[bool, typer.Option("--approve-all", help="Never ask; for rehearsals.")] = False
          ) -> None:
    """Connect to the study and train the experiments that you approve, until Ctrl+C."""
    from ..sites.installation import prepared_account
    from ..sites.serve import isolation, serving
    from ..sites.site import Site

    site = Site(folder)
    if flower_user is None:
        flower_user = prepared_account()
    typer.echo(access := isolation(site, flower_user, typer.confirm if sys.stdin.isatty() else None, approve_all))
    typer.echo(f"Connecting as {site.member.name}, and again after any fault. Stop with Ctrl+C.")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with suppress(KeyboardInterrupt, typer.Abort), serving(site, flower_user, typer.echo, approve_all):
        while True:
            for request in site.requests() if sys.stdin.isatty() and not approve_all else ():
                with suppress(FileNotFoundError):   # decided in another terminal
                    site.decide(request, typer.confirm(f"\n{request.read_text('utf-8')}\n{access}\nApprove?", None))
            time.sleep(0.5)


@app.command()
def approve(folder: Folder = FOLDER,
            again: Annotated[bool, typer.Option("--again", help="Review earlier decisions too.")] = False) -> None:
    """Decide on the experiments that are waiting, if the site is served without a terminal."""
    from ..sites.site import Site

    site = Site(folder)
    for request in site.requests() + (site.requests("approved") + site.requests("declined") if again else []):
        with suppress(FileNotFoundError):   # another run has changed the total meanwhile
            site.decide(request, typer.confirm(f"{request.read_text('utf-8')}\nApprove?", None))
    typer.echo(f"No experiment is waiting. Epsilon so far: {site.ledger.epsilon():.3g}.")
