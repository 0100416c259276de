"""`fedlab`: run, resume, show, audit, list, doctor. Exit status 0 done, 1 failed, 2 bad input, 130 interrupted."""

from __future__ import annotations

import json
import re
import sys
import warnings
from collections.abc import Callable
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer
from rich.console import Console

from ..core.errors import BadInput
from . import site
from .command_groups import GroupedCommands

if TYPE_CHECKING:
    from ..engine.execution.executors import Executor
    from ..runs.run import Run

USAGE = typer.BadParameter.__base__   # a wrong option or command, under whichever name typer ships click
EPILOG = "\n\n".join([
    "The exit status is 0 for success, 1 if a run or a check failed, 2 for invalid input, and 130 after an interrupt.",
    "`FEDLAB_CACHE` is the folder for downloaded datasets.",
    "`FEDLAB_FLOWER` is the virtual environment that has Flower, for real sites.",
    "`FEDLAB_AUTO_PROCESSES=0` starts worker processes only on request.",
    "`FEDLAB_ROUNDS=2` ends every run after two rounds, to try a notebook quickly.",
    "`FEDLAB_BY` is the author that each run records.",
    "`FEDLAB_LANGUAGE=de` translates the lab and the questions.",
    "`FEDLAB_LLM`, `FEDLAB_LLM_NAME` and `FEDLAB_LLM_KEY` select a language model for requests."])
app = typer.Typer(add_completion=False, no_args_is_help=True, pretty_exceptions_enable=False, epilog=EPILOG,
                  cls=GroupedCommands, help="See, teach and prototype federated learning. Begin with `fedlab lab`.")
app.add_typer(site.app, name="site")
Out = Annotated[Path | None, typer.Option(help="The run folder to create; it must not exist.")]
Sets = Annotated[list[str] | None, typer.Option("--set", metavar="FIELD=VALUE",
                                                help="Change a field; the value is JSON or a plain word. Repeatable.")]
Device = Annotated[str | None, typer.Option(help="auto, cpu, cuda:0 …")]
# Numbers are read as texts: then the experiment itself says what is wrong with them, with the range.
Rounds = Annotated[str | None, typer.Option(metavar="NUMBER", help="Number of rounds.")]
Seeds = Annotated[str, typer.Option(metavar="NUMBER", help="Number of runs, with seeds seed, seed + 1, …")]
Folder = Annotated[Path, typer.Argument(metavar="FOLDER", help="A run folder.")]
Shown = Annotated[Path, typer.Argument(metavar="FOLDER", help="A run folder, or a folder that contains runs.")]
SpecOut = Annotated[Path | None, typer.Option(metavar="SPEC.json", help="A new file for the settings.")]
Single = Annotated[bool, typer.Option("--one-by-one", help="Train clients one after another (the reference path).")]
Workers = Annotated[int | None, typer.Option(metavar="NUMBER",
                                             help="Number of clients, or of seeds, that train at once.")]
Chunk = Annotated[int | None, typer.Option(metavar="NUMBER", help="Number of clients that a worker trains together.")]
Cluster = Annotated[str | None, typer.Option(metavar="HOST:PORT",
                                             help="Train on a Ray cluster; auto for one on this machine.")]
Values = Annotated[list[str] | None, typer.Option(metavar="FIELD=A,B", help="Words or JSON values. Repeatable.")]
Metrics = Annotated[list[str] | None, typer.Option(metavar="NAME", help="A metric for a sweep's table. Repeatable.")]


def Column(what: str):   # noqa: N802  (a type, as those above)
    return Annotated[str | None, typer.Option(metavar="COLUMN", help=what)]


def console() -> Console:
    return Console(highlight=False, markup=False, emoji=False)   # names and paths are printed as they are


@app.command()
def run(what: Annotated[str, typer.Argument(metavar="[RECIPE, SPEC.json or TABLE.csv]")] = "fedavg",
        sets: Sets = None, rounds: Rounds = None, out: Out = None, device: Device = None, seeds: Seeds = "1",
        one_by_one: Single = False, workers: Workers = None, chunk: Chunk = None, cluster: Cluster = None,
        outcome: Column("For a table: the target column.") = None,
        client: Column("For a table: the column that identifies clients.") = None,
        sensitive: Annotated[list[str] | None, typer.Option(metavar="COLUMN", help=(
            "For a table: the sensitive attribute; repeat it for intersectional groups."))] = None,
        exclude: Annotated[list[str] | None, typer.Option(metavar="COLUMN",
                                                          help="A column to leave out; repeatable.")] = None,
        include: Annotated[list[str] | None, typer.Option(metavar="COLUMN",
                                                          help="A column of names or IDs to keep; repeatable.")] = None,
        kind: Annotated[str | None, typer.Option(metavar="TASK",
                                                 help="For a table: classification or regression.")] = None):
    """Run a recipe, a spec file or your own table, save the run folder and print the results."""
    from ..runs.run import run as go

    groups = sensitive[0] if sensitive and len(sensitive) == 1 else sensitive or None
    roles = {"outcome": outcome, "client": client, "sensitive": groups, "exclude": exclude or None,
             "include": include or None, "kind": kind}
    experiment = read(what, sets or [], rounds, {role: name for role, name in roles.items() if name is not None})
    console().print(f"{experiment.name}: {experiment.forecast(device)}", soft_wrap=True)
    executor = executor_of(cluster, one_by_one, chunk)
    finish(None, lambda: go(experiment, out, executor, device, value(seeds), progress=True, workers=workers,
                            chunk=chunk))


@app.command()
def wish(words: Annotated[list[str], typer.Argument(metavar="WORDS")],
         start: Annotated[str, typer.Option(metavar="RECIPE or SPEC.json", help="The base settings.")] = "fedavg",
         out: SpecOut = None,
         model: Annotated[str | None, typer.Option(metavar="FOLDER or URL",
                                                   help="A language model for unrecognised words.")] = None,
         timeout: Annotated[str, typer.Option(metavar="SECONDS", help="Time limit for the language model.")] = "60",
         choice: Annotated[int, typer.Option(metavar="N", min=0, help="Confirm a choice that was offered.")] = 0):
    """Turn a natural-language request into settings and print them with the reasons. Does not train."""
    from ..experiments.wishes.wish import Conflict
    from ..experiments.wishes.wish import interpret as grant
    from ..runs.preparation import ready
    from .spec_file import check_free, saved

    check_free(out)
    try:
        found = grant(" ".join(words), read(start, [], None), model=model, timeout=value(timeout))
    except Conflict as conflict:
        found = conflict
    if choice > len(found.choices):
        raise BadInput(f"--choice {choice} is not offered: the request has {len(found.choices)} choices")
    found = found.choices[choice - 1].wish if choice else found
    if isinstance(found, Conflict):
        raise BadInput(f"{found} Confirm it with --choice N")
    print(found)
    if found.choices and not found.changes:
        raise BadInput("nothing was applied; rephrase the request, or confirm a choice with --choice N")
    ready(found.experiment, None, "cpu")   # refuses what only the data can tell
    print(saved(found.experiment, out))


@app.command()
def tune(what: Annotated[str, typer.Argument(metavar="[RECIPE or SPEC.json]")] = "fedavg", sets: Sets = None,
         rounds: Rounds = None, out: SpecOut = None, device: Device = None,
         seconds: Annotated[str, typer.Option(metavar="NUMBER", help="Time budget of the search.")] = "30",
         seeds: Annotated[str, typer.Option(metavar="NUMBER", help="Seeds that each trial averages.")] = "3"):
    """Tune the learning rate, local epochs and model width by successive halving, and print each trial."""
    from ..studies.tune import search
    from .spec_file import check_free, saved

    check_free(out)
    printed = 0
    for found in search(read(what, sets or [], rounds), value(seconds), device=device, tune_seeds=value(seeds)):
        for line in found.lines()[printed:]:
            print(line, flush=True)
            printed += 1
    print(found.summary(), saved(found.experiment, out), sep="\n")


@app.command()
def resume(folder: Folder, here: Annotated[bool, typer.Option(
        "--here", help="Resume a cluster run on this machine.")] = False,
           device: Device = None, workers: Workers = None, chunk: Chunk = None, cluster: Cluster = None):
    """Resume a run that was stopped, interrupted or killed, on the same or other hardware."""
    from ..runs.run import open_run

    if here and cluster is not None:
        raise BadInput(f"--here and --cluster {cluster} are mutually exclusive; use one of them")
    finish(folder, lambda: open_run(folder).resume(executor=executor_of(cluster), here=here, device=device,
                                                   workers=workers, chunk=chunk, progress=True))


@app.command()
def reproduce(name: Annotated[str | None, typer.Argument(metavar="[NAME]", help="A published setting, or all.")] = None,
              seeds: Annotated[str | None, typer.Option(metavar="NUMBER",
                                                        help="Runs per case; by default 3 or 5.")] = None,
              case: Annotated[list[str] | None, typer.Option(metavar="NAME",
                                                             help="One case and its control; repeatable.")] = None,
              out: Annotated[Path, typer.Option(help="The folder that holds the runs.")] = Path("runs/reproduce"),
              dry_run: Annotated[bool, typer.Option("--dry-run", help="Only print the expected time and the results "
                                                                      "so far.")] = False,
              device: Device = None):
    """Run a published setting with its controls and compare; repeat to resume. Without a name, list the settings."""
    from ..experiments.published import SETTINGS
    from ..studies.reproduce import reproduce as go

    if name is None:
        for entry in SETTINGS.values():
            print(f"{entry.name:20}{entry.title}: {', '.join(each.name for each in entry.cases)}")
            print(f"{'':20}controls: {', '.join(dict.fromkeys(each.control for each in entry.cases))}")
        print("\nThe cheapest come first. fedlab reproduce NAME runs one, and --dry-run only prints its expected time.")
        return
    try:
        found = go(name, None if seeds is None else value(seeds), cases=case or None, out=out, device=device,
                   dry_run=dry_run, progress=True)
    except KeyboardInterrupt:
        raise typer.Exit(_say("interrupted: completed rounds are saved; repeat the command to resume", 130)) from None
    print(found)
    raise typer.Exit(1 if any(r.status == "failed" for o in found.outcomes for r in (*o.runs, *o.control_runs)) else 0)


@app.command()
def tensor(folder: Folder, name: Annotated[str | None, typer.Argument(metavar="[NAME]")] = None,
           client: Annotated[int | None, typer.Option(metavar="NUMBER", help="Read this client's state.")] = None,
           out: Annotated[Path | None, typer.Option(help="A new .npy file to write.")] = None):
    """List the tensors of a run's checkpoint, or read one of them."""
    from ..runs.run import open_run
    from .snapshot import tensor_text

    print(tensor_text(open_run(folder), name, client, out))


@app.command()
def sweep(what: Annotated[str, typer.Argument(metavar="[RECIPE or SPEC.json]")] = "fedavg", axis: Values = None,
          tune: Values = None, sets: Sets = None, rounds: Rounds = None, seeds: Seeds = "3",
          tune_seeds: Annotated[int | None, typer.Option(help="Runs of each candidate; by default 3.")] = None,
          out: Annotated[Path | None, typer.Option(help="The sweep's folder. The same command resumes it.")] = None,
          shard: Annotated[str | None, typer.Option(metavar="I/N", help="Train share I of N, counted from 0.")] = None,
          metric: Metrics = None, device: Device = None, workers: Workers = None):
    """Train every combination of the values of each --axis, with the best candidates of --tune, and print the table."""
    from ..studies.sweep import sweep as go
    from .tables import sweep_table

    if shard is not None and not re.fullmatch(r"\d+[/,]\d+", shard):
        raise BadInput(f"--shard {shard!r} must have the form I/N, counted from 0, as in --shard 0/4")
    try:
        found = go(read(what, sets or [], rounds), values_of("--axis", axis or [""]), value(seeds), out, device=device,
                   progress=True, workers=workers, tune=values_of("--tune", tune or []), tune_seeds=tune_seeds,
                   shard=shard and tuple(map(int, re.split("[/,]", shard))))
    except KeyboardInterrupt:
        raise typer.Exit(_say("interrupted: completed rounds are saved; the same --out resumes", 130)) from None
    sweep_table(found, metric, console())
    raise typer.Exit(1 if "failed" in set(found.data.get("status", ())) else 0)


@app.command()
def show(folder: Shown, metric: Metrics = None):
    """Print the results of a run or the table of a sweep, or list the runs in a folder."""
    from ..runs.run import MANIFEST, open_run
    from ..runs.store.run_list import find
    from ..studies.sweep_open import open_sweep
    from .tables import run_list, sweep_table, table

    if metric or (folder / MANIFEST).exists():
        return sweep_table(open_sweep(folder), metric, console())
    alone = (folder / "spec.json").exists() or any(folder.glob("seed-*"))
    runs = find(folder) if folder.is_dir() and not alone else []
    if runs:
        run_list(runs, folder, console())
    else:
        table(open_run(folder), console())


@app.command()
def clients(what: Annotated[str, typer.Argument(metavar="[RECIPE or SPEC.json]")] = "fedavg", sets: Sets = None,
            like: Annotated[int, typer.Option(metavar="CLIENT", help="List the neighbours of this client.")] = 0,
            by: Annotated[str, typer.Option(help="What is compared: rows, features or labels.")] = "rows",
            hashes: Annotated[int | None, typer.Option(help="Length of a signature.")] = None,
            epsilon: Annotated[float | None, typer.Option(help="Local DP budget of a whole signature.")] = None,
            k: Annotated[int | None, typer.Option(help="Number of clusters, if known.")] = None,
            out: Annotated[Path | None, typer.Option(
                help="Write a spec file for IFCA, initialised from the clusters.")] = None):
    """Find similar clients and clusters from MinHash signatures of their data. Does not train."""
    from ..contrib.clustering.client_explorer import ClientExplorer
    from .spec_file import check_free

    check_free(out)
    explorer = ClientExplorer(read(what, sets or [], None), by=by, hashes=hashes, epsilon=epsilon, k=k)
    print(explorer.text(like))
    if out is not None:
        out.write_text(explorer.ifca().to_json(), encoding="utf-8")
        print(f"\nIFCA from these clusters: fedlab run {out}")


@app.command("audit")
def audit_(table: Annotated[str, typer.Argument(metavar="TABLE.csv")],
           prediction: Column("The model's predicted label.") = None, outcome: Column("The true label.") = None,
           group: Annotated[list[str] | None, typer.Option(metavar="COLUMN", help=(
               "The sensitive attribute; repeat it for intersectional groups."))] = None,
           client: Column("The column that identifies clients, such as the hospital.") = None,
           id: Column("The column that identifies persons who have several rows.") = None,
           favourable: Annotated[str | None, typer.Option(metavar="VALUE", help="The favourable label.")] = None,
           out: Annotated[Path | None, typer.Option(help="Write a printable report, .html or .pdf.")] = None):
    """Audit existing predictions for group fairness, from a table with one row per prediction. Does not train."""
    from .audit_table import audit_table

    told = audit_table(table, {"prediction": prediction, "outcome": outcome, "group": group or None, "client": client},
                       favourable, id)
    console().print(told.text(), soft_wrap=True)
    if out is not None:
        console().print(f"\nsummary: {told.save(out)}", soft_wrap=True)


@app.command("list")
def list_():
    """List recipes, and the parts of every slot."""
    from .tables import listing

    listing(console())


@app.command()
def download(names: Annotated[list[str] | None, typer.Argument(metavar="[NAME]")] = None,
             force: Annotated[bool, typer.Option("--force", help="Download again even if cached.")] = False):
    """Download named datasets such as cifar10; without a name, list them."""
    from .download import download as fetch

    fetch(names or [], force)


@app.command()
def lab(folder: Annotated[Path | None, typer.Argument(help="Where to put the course.")] = None,
        browser: Annotated[bool, typer.Option(help="Open a browser window.")] = True):
    """Open the lab in JupyterLab, with the lessons and tutorials (your own copy, unless run from a checkout)."""
    from ..course.folder import open_lab

    raise typer.Exit(open_lab(folder, browser))


@app.command()
def course(teacher: Annotated[Path, typer.Option(help="A new folder for solved lessons, notes, answers and slides.")],
           source: Annotated[Path | None, typer.Argument(metavar="[COURSE]", help=(
               "A folder of your own or edited lessons. By default, the installed course."))] = None,
           slides: Annotated[bool, typer.Option(help="Also build slides, which runs each lesson once.")] = True):
    """Write the teacher's materials: solved lessons, notes, all answers, nbgrader assignments and slides."""
    from ..course.teacher import teacher_folder, write_slides

    folder = teacher_folder(teacher, source)
    if source is None:
        print("exporting the installed course; for your own: fedlab course COURSE --teacher FOLDER", file=sys.stderr)
    try:
        if slides:
            write_slides(folder, lambda lesson: print(f"slides of {lesson} …", file=sys.stderr, flush=True), source)
    except KeyboardInterrupt:
        raise typer.Exit(_say(f"interrupted: {folder} is kept, but some slides are missing", 130)) from None
    print(folder)


@app.command()
def grade(folder: Annotated[Path, typer.Argument(help="A folder with one folder or archive per student.")],
          texts: Annotated[Path | None, typer.Option(help="Your own questions, to mark them again too.")] = None,
          depth: Annotated[int | None, typer.Option(help="The folder level with one entry per student.")] = None):
    """Print each student's points as CSV. Numbers and choices are marked again; code keeps its stored mark."""
    from ..course.hand_ins.collect import collect
    from ..drawing.spreadsheet import csv_text

    print(csv_text(collect(folder, depth=depth, texts=texts).points), end="")


@app.command()
def bench(works: Annotated[list[str] | None, typer.Argument(
              metavar="[W1 … W5, W4s-1e3 … W4s-1e6, pid, robust, private, weighted, personalised]")] = None,
          repeats: Annotated[str, typer.Option(metavar="NUMBER", help="Number of timed rounds per workload.")] = "5",
          device: Device = None, raw: Annotated[bool, typer.Option(help="Also time a plain PyTorch loop.")] = True,
          extra: Annotated[bool, typer.Option("--extras", help="Also time other methods relative to FedAvg.")] = False,
          as_json: Annotated[bool, typer.Option("--json", help="Print one JSON object per workload.")] = False):
    """Time the five benchmark workloads on this machine against a plain PyTorch loop in the same process.

    W4s-1e3 to W4s-1e6 are W3 with that many registered clients; to compare memory, run each in a separate command.
    pid times the disparity decomposition; robust compares the Byzantine-robust aggregators with byzfl; private
    compares a round of DP-SGD with a plain round of the default experiment; weighted times class weights;
    personalised times the evaluation of personalised models.
    """
    from .bench import WORKS, compare
    from .bench.extras import extras

    for name in works or WORKS:
        if name in ("pid", "robust", "private", "weighted", "personalised"):
            for line in import_module(f".bench.{name}", __package__).lines():
                console().print(line, soft_wrap=True)
            continue
        found = compare(name, value(repeats), device=device, raw=raw)
        if extra:
            found["extras"] = extras(name, value(repeats), device=device)
        if as_json:
            print(json.dumps(found))
            continue
        ratio = f", {found['ratio_raw']:.1f} times the speed of the plain PyTorch loop" if raw else ""
        shares = ", ".join(f"{share} {part:.0%}" for share, part in found["shares"].items())
        console().print(f"{name}: {found['ms_round']:.1f} ms per round of {found['steps']:,} steps{ratio}, "
                        f"{found['peak_mb']:.0f} MB, path {found['path']['path']} ({shares})", soft_wrap=True)
        if extra:
            console().print("    on top of FedAvg: " + ", ".join(f"{what} {part:+.0%}" for what, part in
                                                                  found["extras"].items()), soft_wrap=True)


@app.command()
def doctor(gpu: Annotated[bool, typer.Option("--gpu", help="Check and time the GPU, in about 5 minutes.")] = False):
    """Check Python, PyTorch, devices, memory, package versions, disk space and datasets, and suggest fixes."""
    from .doctor import card, report

    good = report(console())
    if gpu:
        from . import gpu_check

        good = gpu_check.report(console(), card()) and good
    raise typer.Exit(0 if good else 1)


def executor_of(cluster: str | None, one_by_one: bool = False, chunk: int | None = None) -> Executor | None:
    """The executor that flags name; None where they leave the choice. Raises BadInput for flags at odds."""
    from ..engine.execution.executors import OneByOne
    from ..engine.execution.ray_executor import Ray

    if cluster is not None:
        return Ray(None if cluster == "auto" else cluster, way="one by one" if one_by_one else None)
    if one_by_one and chunk not in (None, 1):
        raise BadInput(f"--chunk {chunk} trains clients together and cannot be combined with --one-by-one")
    return OneByOne() if one_by_one else None


def finish(folder: Path | None, work: Callable[[], Run]) -> None:
    """Do the work, print the run that comes of it, and leave with the status that fits."""
    from .tables import table

    try:
        done = work()
    except KeyboardInterrupt as interrupt:
        way = getattr(interrupt, "__notes__", ["nothing was written"])[-1]   # a new run names its folder there
        if folder is not None and folder.exists():
            way = f"completed rounds are saved; continue with fedlab resume {folder}"
        raise typer.Exit(_say(f"interrupted: {way}", 130)) from None
    table(done, console())
    raise typer.Exit(1 if any(r.status == "failed" for r in (done, *done.replicates)) else 0)


def table_of(path: str, roles: dict[str, str]):
    """The task that a table makes. Raises BadInput where nobody says what is to be predicted."""
    from ..parts.task.frame import from_file
    from ..readers.tables.read_table import load_table

    if "outcome" not in roles:
        there = ", ".join(map(str, list(load_table(path, is_alone=False).frame.columns)[:12]))
        raise BadInput(f"{path} is a table, so a target column is required: fedlab run {path} --outcome COLUMN, one of "
                       f"{there}; or upload it in the lab (fedlab lab)")
    return from_file(path, **roles)


def read(what: str, sets: list[str], rounds: str | None, roles: dict[str, str] | None = None):
    """The experiment that the command line names. Raises BadInput."""
    from ..experiments.experiment import Experiment
    from ..experiments.recipes import BOOK, recipe
    from ..readers.tables.unpack_table import ENDINGS
    from ..runs.store.run_folder import EVENTS, SPEC, RunFolder

    known = what in BOOK   # before files: a run folder may be called like its recipe
    if not known and what and Path(what).is_dir():
        raise BadInput(f"{what!r} is a folder; continue the run in it with fedlab resume, or pass a spec file")
    if not known and what.lower().endswith(ENDINGS):
        experiment = Experiment(name=re.sub(r"[^A-Za-z0-9._-]+", "-", Path(what).stem).strip("-._") or "table",
                                task=table_of(what, roles or {}))
    elif roles:
        option = next(iter(roles))
        raise BadInput(f"--{option} names {'the task' if option == 'kind' else 'a column'} of a table, but {what!r} is "
                       "not a table; pass a CSV file")
    elif Path(what).name == SPEC and Path(what).with_name(EVENTS).is_file():   # its run can find the samples
        experiment = RunFolder.open(Path(what).parent).experiment()
    elif not known and (what.endswith(".json") or Path(what).is_file()):
        try:
            experiment = Experiment.from_json(Path(what).read_bytes())
        except OSError as error:
            raise BadInput(f"{what} cannot be read ({error.strerror}); pass a recipe (see fedlab list) or an existing "
                           "spec file") from None
        except BadInput as error:
            raise BadInput(f"{what}: {error}") from None
    else:
        experiment = recipe(what)
    changes = {}
    for text in sets:
        path, sign, given = text.partition("=")
        if not sign or not path:
            raise BadInput(f"--set {text!r} must have the form FIELD=VALUE, as in --set local.lr=0.05")
        if path.strip() == "task" and given.lower().endswith(ENDINGS):
            changes["task"] = table_of(given, {})
        changes[path.strip()] = value(given)
    if rounds is not None:
        changes["rounds"] = value(rounds)
    return experiment.changed(**changes)


def value(text: str):
    """JSON, or else a plain word. Raises BadInput for what was meant as JSON and is none."""
    try:
        return json.loads(text)
    except (ValueError, RecursionError) as error:
        if text.strip().startswith(("{", "[", '"')):   # perhaps the shell took its quotes
            raise BadInput(f"{text:.200} is not valid JSON ({error}); put it in single quotes: "
                           "--set aggregate='{\"part\":\"mean\",\"weights\":\"uniform\"}'") from None
        return text.strip()


def values_of(option: str, texts: list[str]) -> dict[str, list]:
    """The values of each FIELD=A,B. Raises BadInput."""
    found = {}
    for text in texts:
        path, _, given = text.partition("=")
        if not path or not given or path in found:
            raise BadInput(f"{option} {text!r} must name a field once, with its values: {option} local.lr=0.01,0.1")
        found[path] = value(f"[{given}]") if given[0] in '{["' else [*map(value, given.split(","))]
    return found


def main() -> None:
    """The entry point: every error a user can cause ends in one sentence."""
    warnings.showwarning = _note()
    for stream in (sys.stdout, sys.stderr):
        if hasattr(stream, "reconfigure"):
            stream.reconfigure(encoding="utf-8", errors="replace")   # Windows consoles and pipes
    sys.exit(_status(sys.argv[1:]))


def _status(words: list[str]) -> int:
    try:
        status = app(words or ["--help"], "fedlab", standalone_mode=False)
        return (status or 0) if words else 2
    except (KeyboardInterrupt, typer.Abort):   # before there was a run
        return _say("interrupted: nothing was written", 130)
    except BadInput as error:
        return _say(str(error), 2)
    except USAGE as error:
        about = error.ctx.command_path if error.ctx else "fedlab"
        return _say(f"{error.format_message().rstrip('.')}; see {about} --help", 2)
    except (OSError, RuntimeError) as error:   # a full disk, a mismatch, torch giving up: the run failed
        return _say(str(error), 1)


def _say(text: str, status: int) -> int:
    print(f"fedlab: {text.removesuffix('.')}", file=sys.stderr)
    return status


def _note() -> Callable[..., None]:
    """Prints each warning once, however many rounds it is true of; the table says how many."""
    seen = set()

    def show(message, *_, **__):
        text = re.sub(r"^round \d+: ", "", str(message))
        if text not in seen:
            seen.add(text)
            print(f"note: {text}", file=sys.stderr)

    return show
