"""A lesson goes through nbgrader itself: released, answered by three students, and graded."""

import csv
import json
import os
import shutil
import subprocess
import sys

import pytest

from fedlab_widgets.course.questions import find
from fedlab_widgets.course.teacher import teacher_folder
from tests.cli.lesson_questions import questions_of

LESSON = "02_federated_averaging"


@pytest.mark.release
def test_points_go_to_right_submissions_only(tmp_path):
    pytest.importorskip("nbgrader")
    shutil.copytree(teacher_folder(tmp_path / "notes") / "source" / LESSON, tmp_path / "source" / LESSON)
    (tmp_path / "nbgrader_config.py").write_text("c.CourseDirectory.course_id = 'fl'\nc.Execute.timeout = 600\n")
    kernel = tmp_path / "jupyter" / "kernels" / "python3"
    kernel.mkdir(parents=True)
    (kernel / "kernel.json").write_text(json.dumps({"display_name": "Python", "language": "python", "argv": [
        sys.executable, "-m", "ipykernel_launcher", "-f", "{connection_file}"]}))

    environment = os.environ | {"JUPYTER_PATH": str(tmp_path / "jupyter"),   # nbgrader calls alembic by name
                                "PATH": os.pathsep.join([os.path.dirname(sys.executable), os.environ["PATH"]])}

    def nbgrader(*words):
        done = subprocess.run([sys.executable, "-m", "nbgrader", *words], cwd=tmp_path, capture_output=True, text=True,
                              env=environment)
        assert done.returncode == 0, done.stderr

    nbgrader("generate_assignment", LESSON)
    released = (tmp_path / "release" / LESSON / f"{LESSON}.ipynb").read_text(encoding="utf-8")
    questions = [find(name) for name in questions_of(json.loads(released))]
    assert "def weighted_mean(sizes, models):" in released, "the starter code"
    assert "BEGIN SOLUTION" not in released
    for student, right in (("ada", True), ("ben", False), ("guesser", True)):
        notebook, folder = json.loads(released), tmp_path / "submitted" / student / LESSON
        for cell in notebook["cells"]:
            if (mark := cell["metadata"].get("nbgrader", {})).get("solution"):
                starter = "".join(cell["source"]).partition("# Complete the code above")[0]
                cell["source"] = find(mark["grade_id"].removesuffix("-code")).solution if right else starter
        # All files claim that every answer is right.
        answers = {one.name: one.solution if one.check else one.mark(one.answer).answer if right else "1234"
                   for one in questions}
        folder.mkdir(parents=True)
        (folder / f"{LESSON}.ipynb").write_text(json.dumps(notebook), encoding="utf-8")
        (folder / "answers.json").write_text(json.dumps({"questions": {
            name: {"tries": [{"time": "2026-01-01T10:00:00", "answer": one, "right": True}
                             for one in ["1234"] * (student == "guesser") + [answer]]}
            for name, answer in answers.items()}}))
    nbgrader("autograde", LESSON)
    nbgrader("export")
    with (tmp_path / "grades.csv").open() as file:
        assert {row["student_id"]: float(row["score"]) for row in csv.DictReader(file)} == {
            "ada": sum(not one.prediction for one in questions), "ben": 0,
            "guesser": sum(bool(one.check) for one in questions)}
