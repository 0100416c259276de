"""A loopback server that speaks the download protocols of the Hugging Face Hub and of OpenML."""

import hashlib
import io
import json
import socket
import threading
import time
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import SimpleNamespace

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from PIL import Image

from fedlab_widgets.engine import build_world


class Handler(BaseHTTPRequestHandler):
    def do_HEAD(self):
        self.server.requests.append((self.command, self.path))
        content = self.server.files.get(self.path, self.server.files.get(self.path.partition("?")[0]))
        if self.server.fault == "hangs up":
            return
        if status := self.server.busy.pop(len(self.server.requests), None):
            return self.send_error(status)
        if content is None or self.server.fault == "unavailable":
            return self.send_error(404 if content is None else 503)
        self.send_response(200)
        self.send_header("Content-Length", str(len(content)))
        self.send_header("ETag", f'"{hashlib.sha256(content).hexdigest()}"')
        self.send_header("X-Repo-Commit",
                         self.server.commit or hashlib.sha1(b"".join(self.server.files.values())).hexdigest())
        self.end_headers()
        if self.command == "GET":
            corrupt = self.server.fault == "corrupts" and "/api/" not in self.path
            self.wfile.write(content[:-2] + b"77" if corrupt else content)

    do_GET = do_HEAD

    def log_message(self, *_):
        pass


@pytest.fixture
def hub(tmp_path, monkeypatch):
    """The server, with empty caches. `files` maps paths to contents, and `fault` makes it misbehave."""
    import huggingface_hub
    from huggingface_hub import constants
    from huggingface_hub.utils import _http
    from sklearn.datasets import _openml

    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    server.files, server.requests, server.fault, server.commit = {}, [], None, None
    server.busy = {}   # the error status of the nth request, counted from 1
    server.url = f"http://127.0.0.1:{server.server_port}"
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    monkeypatch.setenv("FEDLAB_CACHE", str(tmp_path / "cache"))
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    for name, value in {"ENDPOINT": server.url, "HF_HUB_CACHE": str(tmp_path / "hub"), "HF_HUB_OFFLINE": False,
                        "HUGGINGFACE_CO_URL_TEMPLATE": server.url + "/{repo_id}/resolve/{revision}/{filename}",
                        "HF_HUB_DISABLE_TELEMETRY": True, "HF_HUB_DISABLE_IMPLICIT_TOKEN": True,
                        "HF_HUB_ETAG_TIMEOUT": 10, "DOWNLOAD_CHUNK_SIZE": 4096}.items():
        monkeypatch.setattr(constants, name, value)
    metadata = partial(huggingface_hub.get_hf_file_metadata, timeout=10)   # its default was read from the environment
    monkeypatch.setattr(huggingface_hub, "get_hf_file_metadata", metadata)
    for name, value in list(vars(_openml).items()):
        if isinstance(value, str) and value.startswith("https://"):
            monkeypatch.setattr(_openml, name, f"{server.url}/{value.split('/', 3)[3]}")
    monkeypatch.setattr(_openml, "time", SimpleNamespace(sleep=lambda _: None))
    monkeypatch.setattr(_http, "time", SimpleNamespace(**vars(time) | {"sleep": lambda _: None}))
    resolve = socket.getaddrinfo

    def only_this_server(host, port, *more, **named):
        assert (host, port) == server.server_address
        return resolve(host, port, *more, **named)

    monkeypatch.setattr(socket, "getaddrinfo", only_this_server)
    yield server
    while any(thread.name.startswith("fedlab-download") for thread in threading.enumerate()):
        time.sleep(0.01)   # a cancelled download must end while it still points here
    server.shutdown()
    server.server_close()
    build_world._rows.cache_clear()
    build_world.forget_worlds()


@pytest.fixture
def parquet():
    """parquet(images [n, channels, height, width], **columns) -> a file as the datasets library writes it. A column
    is a list of values, or (class indices, class names)."""

    def png(image):
        Image.fromarray(image[0] if len(image) == 1 else image.transpose(1, 2, 0)).save(file := io.BytesIO(), "png")
        return {"bytes": file.getvalue(), "path": None}

    def write(images, image_column="image", **columns):
        features = {image_column: {"_type": "Image"}} | {
            name: {"names": list(values[1]), "_type": "ClassLabel"} for name, values in columns.items()
            if isinstance(values, tuple)}
        table = pa.table({image_column: [png(image) for image in images]} | {
            name: np.asarray(values[0]) if isinstance(values, tuple) else values for name, values in columns.items()})
        pq.write_table(table.replace_schema_metadata({"huggingface": json.dumps({"info": {"features": features}})}),
                       file := io.BytesIO())
        return file.getvalue()

    return write


@pytest.fixture
def fill_memory(monkeypatch):
    """A function after which only 100 bytes are free, and even small needs are checked."""
    def fill():
        monkeypatch.setattr("fedlab_widgets.core.machine.memory", lambda: (100, 100))
        monkeypatch.setattr("fedlab_widgets.readers.tables.table_limits.NEGLIGIBLE", 0)

    return fill
