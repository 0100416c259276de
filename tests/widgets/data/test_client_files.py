"""Several files in the panel for one's own data are one table per client; identifiers keep their spelling there."""

import pytest

import fedlab_widgets as fl
from fedlab_widgets.widgets.audit.audit_tab import AuditTab
from fedlab_widgets.widgets.data.own_data import YourFile
from fedlab_widgets.widgets.kit.field_types import NOTHING

pytestmark = pytest.mark.slow

ROWS = "".join(f"{30 + i % 7},{i % 3 % 2},{i % 2}\n" for i in range(20)).encode()


def upload(chooser, files):
    """Send what the page sends: the names and sizes, and then pieces that ignore where a file ends."""
    chooser.upload._handle_custom_msg({"files": [[name, len(content)] for name, content in files.items()]}, [])
    whole = memoryview(b"".join(files.values()))
    for at in range(0, len(whole), 100):
        chooser.upload._handle_custom_msg({}, [whole[at:at + 100]])
    chooser.status.thread.join(60)


def test_uploaded_files_become_clients_and_columns_can_be_named(tmp_path, monkeypatch):
    tasks, files = [], {"site.south.csv": ROWS, "site.north.csv": ROWS.replace(b",", b";")}
    panel = YourFile(lambda task, partition: tasks.append((task, partition)))
    assert (panel.chooser.layout.display, panel.chooser._names.layout.display) == (None, "none")
    upload(panel.chooser, files)
    assert panel.chooser._names.layout.display is None
    assert (panel.outcome.label, panel.client.value) == ("Choose…", "client")
    panel.chooser.names.value = "age, sex"
    assert "2 names for 3 columns" in panel.chooser.status.value
    panel.chooser.names.value = "age, sex, ill"
    panel.chooser.status.thread.join(60)
    panel.outcome.value = "ill"
    panel.use()
    task, partition = tasks[0]
    assert (task.clients, task.groups, partition) == (("north", "south"), ("0", "1"), fl.Natural())
    monkeypatch.chdir(tmp_path)
    for name, content in files.items():
        (tmp_path / name).write_bytes(content)
    assert eval(task.made_by).sha256 == task.sha256
    panel.client.value = NOTHING
    panel.use()
    assert tasks[1][1] is None and not tasks[1][0].names_clients and tasks[1][0].shape == (40, 1)
    upload(panel.chooser, {"other.csv": b"x,y,z\n" + ROWS})
    assert list(panel.leave_out) == ["x", "y", "z"] and panel.chooser.names.value == ""


@pytest.mark.filterwarnings("ignore")
def test_codes_keep_their_spelling_in_both_panels():
    rows = "".join(f"{['1.1', '1.10', '02'][i % 3]},{'fm'[i % 2]},{i},{i % 5 % 2},{i % 7 % 2}.0\n" for i in range(60))
    files = {"t.csv": f"site,sex,x,outcome,prediction\n{rows}02,f,1,n/k,0.0\n".encode()}
    panel, tab = YourFile(lambda task, partition: None), AuditTab()
    upload(panel.chooser, files)
    upload(tab.chooser, files)
    tab.controls["favourable"].value = "1"
    tab.read()
    panel.outcome.value = "outcome"
    assert panel.plan.report.clients == tab.audit.clients == ("1.1", "1.10", "02")
    assert [label for label, _ in tab.controls["favourable"].options] == ["Choose…", "0", "1", "n/k"]
    assert tab.audit.labelled.counts[:, :, 1].sum() == 24 and "selection rates: 1" in tab.status.value
