"""Run the Python blocks of a Markdown page, and compare or save what they print and draw.

The blocks of a page run in order, in one namespace. What a block prints follows it in an `output` block. A figure that
it saves as `name.png` belongs where the page links to a file of that name. The file's metadata hold the plotted values,
so a figure is checked without a browser.
"""

import base64
import io
import linecache
import random
import re
from contextlib import redirect_stdout
from importlib.util import find_spec
from pathlib import Path

import numpy as np
import plotly.graph_objects as go

from fedlab_widgets.drawing.figure import Figure

from ..stored_png import store_figure, stored_values

EXAMPLE = re.compile(r"^(?P<block>```python\n(?P<code>.*?)^```\n)(\n```output\n(?P<output>.*?)^```\n)?", re.M | re.S)
PICTURE = re.compile(r"!\[[^\]]*\]\(([^)]+)\)")
NUMBER = re.compile(r"-?\d+(?:\.\d+)?(?:e[-+]?\d+)?")
TOLERANCE = 0.01   # processors round differently
ROOT = Path(__file__).parents[2]
PAGES = [page for page in (ROOT / "README.md", *sorted((ROOT / "notebooks").rglob("*.md")))
         if EXAMPLE.search(page.read_text(encoding="utf-8")) and ".ipynb_checkpoints" not in page.parts]


def missing_requirement(page):
    """Why a page cannot run here, or None."""
    text = page.read_text(encoding="utf-8")
    if re.search(r"^from flwr", text, re.M) and not find_spec("flwr"):
        return "it needs the environment that .ci/flower creates"
    for name in re.findall(r'^\w+ = "([\w.-]+/[\w.-]+)"   # from the Hugging Face Hub', text, re.M):
        from huggingface_hub import hf_hub_download

        try:
            hf_hub_download(name, "model.safetensors")
        except OSError as error:
            return f"{name} cannot be downloaded: {error}"
    return None


def same_number(stored, found):
    """Integers are equal. Other numbers agree within 1%, or within two units of the last digit."""
    mantissa, _, exponent = stored.partition("e")
    decimals = len(mantissa.partition(".")[2])
    if not decimals:
        return float(stored) == float(found)
    unit = 10.0 ** (int(exponent or 0) - decimals)
    return abs(float(stored) - float(found)) <= max(TOLERANCE * abs(float(stored)), 2.001 * unit)


def same_output(stored, found):
    if NUMBER.sub("0", stored).split() != NUMBER.sub("0", found).split():
        return False
    return all(map(same_number, NUMBER.findall(stored), NUMBER.findall(found)))


def plotted_values(figure):
    """The names and coordinates of a Plotly figure's traces as text, rounded to about a hundredth of their size."""
    lines = []
    for trace in figure.to_dict()["data"]:
        for axis in sorted(trace.keys() & {"x", "y", "z"}):
            values = trace[axis]
            if isinstance(values, dict):   # Plotly's encoding of arrays
                values = np.frombuffer(base64.b64decode(values["bdata"]), values["dtype"])
            lines.append(" ".join([trace.get("name", ""), axis, *_rounded(np.ravel(values))]))
    return "\n".join(lines)


def _rounded(values):
    try:
        numbers = values.astype(float)
    except ValueError:
        return map(str, values)
    exponent = round(np.log10(np.abs(numbers[np.isfinite(numbers)]).max(initial=1e-3)))
    return (f"{number / 10.0 ** exponent:.2f}e{exponent}" if np.isfinite(number) else "none" for number in numbers)


def watch_figures(monkeypatch, render):
    """Return a dict that receives the values of each PNG that is saved, by file name. Only `render` writes the PNG."""
    figures = {}

    def watch(cls, method, plotly_figure):
        original = getattr(cls, method)

        def save(self, path, *args, **options):
            if Path(path).suffix == ".png":
                figures[str(path)] = plotted_values(plotly_figure(self))
                if not render:
                    return Path(path)
            return original(self, path, *args, **options)

        monkeypatch.setattr(cls, method, save)

    watch(Figure, "save", lambda figure: figure.figure)
    watch(go.Figure, "write_image", lambda figure: figure)
    return figures


def run_blocks(page, text, monkeypatch):
    """Yield what each block prints."""
    monkeypatch.setenv("COLUMNS", "110")   # pandas fits tables to the terminal
    monkeypatch.setattr("torch.cuda.is_available", lambda: False)   # a GPU draws other random numbers
    monkeypatch.setattr("fedlab_widgets.core.random.secret.urandom", random.Random(0).randbytes)   # one possible draw
    namespace = {"__name__": "__main__"}
    for number, example in enumerate(EXAMPLE.finditer(text), 1):
        name, code = f"<block {number} of {page.name}>", example["code"]
        linecache.cache[name] = len(code), None, code.splitlines(keepends=True), name   # as a notebook does
        with redirect_stdout(io.StringIO()) as printed:
            exec(compile(code, name, "exec"), namespace)
        yield "".join(f"{line.rstrip()}\n" for line in printed.getvalue().rstrip().splitlines())


def linked_file(page, text, name):
    links = [link for link in PICTURE.findall(text) if Path(link).name == name]
    assert links, f"{page.name} saves {name}, but does not show it"
    return page.parent / links[0]


def stale_results(page, monkeypatch):
    """Run a page in the working directory, and describe each output or figure that differs from the stored one."""
    text = page.read_text(encoding="utf-8")
    figures = watch_figures(monkeypatch, render=False)
    outputs = run_blocks(page, text, monkeypatch)
    results = [(example["code"], example["output"] or "", output)
               for example, output in zip(EXAMPLE.finditer(text), outputs, strict=True)]
    for name, values in figures.items():
        results.append((name, stored_values(linked_file(page, text, name)), values))
    return [f"{source}\nStored:\n{stored[:2000]}\nFound:\n{found[:2000]}"
            for source, stored, found in results if not same_output(stored, found)]


def save_results(page, monkeypatch):
    """Run a page in the working directory, and replace its outputs and figures."""
    text = page.read_text(encoding="utf-8")
    figures = watch_figures(monkeypatch, render=True)
    outputs = iter(list(run_blocks(page, text, monkeypatch)))

    def with_output(example):
        output = next(outputs)
        return f"{example['block']}\n```output\n{output}```\n" if output else example["block"]

    page.write_text(EXAMPLE.sub(with_output, text), encoding="utf-8")
    for name, values in figures.items():
        store_figure(linked_file(page, text, name), Path(name).read_bytes(), values)
