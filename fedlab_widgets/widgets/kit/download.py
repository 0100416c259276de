"""Links that download a file, also when the kernel is on another machine."""

from base64 import b64encode
from html import escape
from pathlib import Path


def content_link(label: str, name: str, content: bytes) -> str:
    """A link, with the HTML `label`, that holds the content of a file."""
    return (f'<a class=fl-download style="color:var(--jp-content-link-color,#0072b2);text-decoration:underline" '
            f'download="{escape(name)}" href="data:application/octet-stream;base64,{b64encode(content).decode()}">'
            f"{label}</a>")


def file_link(label: str, path: Path, most_bytes: int) -> str:
    """The link of a file, or its name if it is too large to be saved with the notebook."""
    if path.stat().st_size > most_bytes:
        return f"{label}: <code>{escape(path.name)}</code>"
    return content_link(label, path.name, path.read_bytes())
