"""A table of one's own: how long `fl.from_file` takes, its memory, and how soon the lab's form answers.

    python tests/speed/own_table.py [ROWS] [ROWS IN THE FORM]

The rows are drawn: whole numbers, decimals, texts of few values, a date, a column of clients, and gaps in some.
"""

import sys
import time
from pathlib import Path
from tempfile import TemporaryDirectory

import numpy as np
import pyarrow as pa
from pyarrow import csv

import fedlab_widgets as fl
from fedlab_widgets.cli.bench.measure import _peak
from fedlab_widgets.widgets.data.own_data import YourFile
from fedlab_widgets.widgets.kit.field_types import NOTHING

BLOCK = 500_000   # rows drawn at a time, so that drawing them takes less memory than reading them


def write(path: Path, rows: int) -> None:
    """A CSV of people, as a hospital may have it."""
    rng = np.random.default_rng(0)
    with path.open("wb") as file:
        file.write(b"age,visits,income,weight,town,insurance,sex,admitted,hospital,readmitted\n")
        for start in range(0, rows, BLOCK):
            n = min(BLOCK, rows - start)
            gaps, none = rng.random((2, n)) < 0.05
            days = np.datetime64("2015-01-01") + rng.integers(0, 3650, n)
            csv.write_csv(pa.table({
                "age": rng.integers(18, 95, n), "visits": rng.poisson(3, n),
                "income": pa.array(rng.lognormal(10, 0.5, n).round(2), mask=gaps),
                "weight": rng.normal(75, 12, n).round(1),
                "town": pa.array(rng.choice(["Bern", "Genève", "Oslo", "Rome", "Ulm"], n), mask=none),
                "insurance": rng.choice(["basic", "private", "state"], n), "sex": rng.choice(["f", "m"], n),
                "admitted": days.astype(str), "hospital": np.char.add("H", rng.integers(100, 140, n).astype(str)),
                "readmitted": rng.choice(["no", "yes"], n)}),
                file, csv.WriteOptions(include_header=False, quoting_style="none"))


def choices(path: Path) -> dict[str, float]:
    """Seconds until the form has answered, by choice."""
    panel = YourFile(lambda task, partition: None)
    panel.chooser.read(path)
    panel.outcome.value = "readmitted"
    took = {}
    for name, control, value in (
            ("outcome", panel.outcome, "insurance"), ("outcome back", panel.outcome, "readmitted"),
            ("favourable outcome", panel.favourable, "no"), ("compare groups by", panel.sensitive, "town"),
            ("compare no groups", panel.sensitive, NOTHING), ("branch or other place", panel.client, "town"),
            ("no client", panel.client, NOTHING), ("missing values", panel.missing, "drop"),
            ("leave out", panel.leave_out["income"], True)):
        start = time.perf_counter()
        control.value = value
        took[name] = time.perf_counter() - start
        assert panel.plan is not None, panel.status.value
    return took


def main(rows: int = 5_000_000, in_form: int = 500_000) -> None:
    with TemporaryDirectory() as folder:
        path = Path(folder) / "people.csv"
        write(path, rows)
        before, start = _peak(), time.perf_counter()
        task = fl.from_file(path, "readmitted", sensitive="sex", client="hospital")
        print(f"fl.from_file: {rows:,} rows ({path.stat().st_size / 2**20:,.0f} MB) in "
              f"{time.perf_counter() - start:.1f} s, {task.shape[1]} features, peak {_peak():,.0f} MB "
              f"({before:,.0f} MB before)", flush=True)
        write(path, in_form)
        took = choices(path)
        print(f"form: {in_form:,} rows, slowest choice {max(took.values()):.2f} s ("
              + ", ".join(f"{name} {seconds:.2f}" for name, seconds in took.items()) + ")")


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
