"""`include` keeps a column that the reader would leave out."""

import pytest
from typer.testing import CliRunner

import fedlab_widgets as fl
from fedlab_widgets.cli import app
from fedlab_widgets.widgets.data.own_data import YourFile

from .test_person_columns import visits

pytestmark = pytest.mark.filterwarnings("ignore")


@pytest.mark.parametrize("step", [1, 4])
def test_only_the_included_column_is_kept(step):
    assert fl.from_frame(visits()[::step], "ill", include="patient_id").report.features == ("patient_id", "age")


@pytest.mark.parametrize("other", [{"exclude": ["name"]}, {"client": "name"}, {"split_by_id": "name"}])
def test_a_column_with_another_use_is_refused(other):
    with pytest.raises(fl.BadInput, match="include"):
        fl.from_frame(visits(), "ill", include=["name"], **other)


def test_unticking_a_column_in_the_lab_keeps_it():
    tasks = []
    panel = YourFile(lambda task, partition: tasks.append(task))
    panel.chooser.show(visits(), "visits.csv")
    panel.outcome.value = "ill"
    panel.leave_out["patient_id"].value = False
    panel.use()
    assert tasks[0].report.features == ("patient_id", "age")


@pytest.mark.slow
@pytest.mark.parametrize(("options", "width"), [([], 1), (["--include", "name"], 31)])
def test_the_command_line_has_the_same_rule(tmp_path, options, width):
    visits().to_csv(table := tmp_path / "visits.csv", index=False)
    arguments = ["run", str(table), "--outcome", "ill", "--rounds", "1", "--out", str(tmp_path / "run"), *options]
    assert CliRunner().invoke(app, arguments).exit_code == 0
    assert fl.Run(tmp_path / "run").experiment.task.shape[1] == width
