"""The temporary folders of killed workers are deleted, and those of living ones are not."""

import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from fedlab_widgets.engine.workers.scratch import Scratch

HOLDER = "from fedlab_widgets.engine.workers.scratch import Scratch; s = Scratch(); print(s.name, flush=True); input()"


@pytest.mark.slow
def test_a_new_worker_deletes_only_the_folders_of_dead_processes(tmp_path, monkeypatch):
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    with subprocess.Popen([sys.executable, "-c", HOLDER], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as other:
        its = Path(other.stdout.readline().decode().strip())
        first = Scratch()
        assert its.is_dir()
        other.kill()
    assert its.is_dir()
    second = Scratch()
    assert {*tmp_path.glob("fedlab-worker-*")} == {Path(first.name), Path(second.name)}
    first.cleanup()
    second.cleanup()
    assert not any(tmp_path.glob("fedlab-worker-*"))
