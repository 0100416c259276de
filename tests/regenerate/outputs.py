"""Static cell outputs: GitHub, and JupyterLab for an untrusted notebook, show only text, tables and images."""

import base64

from nbformat import NotebookNode
from nbformat.v4 import new_output

PLOTLY = "application/vnd.plotly.v1+json"


def image_output(png: bytes) -> NotebookNode:
    return new_output("display_data", {"image/png": base64.b64encode(png).decode()})


def table_output(html: str) -> NotebookNode:
    """A data frame without its style."""
    return new_output("display_data", {"text/html": html[html.index("<table"):html.rindex("</table>") + 8]})


def printed_output(output: dict) -> NotebookNode:
    return new_output("stream", name="stdout", text="".join(output["text"]))
