"""Persons' names and IDs are no features, however often they repeat, and ordinary categories are."""

import numpy as np
import pandas as pd
import pytest

import fedlab_widgets as fl
from fedlab_widgets.readers.tables.person_columns import identifies_persons
from fedlab_widgets.widgets.data.own_data import YourFile

pytestmark = pytest.mark.filterwarnings("ignore")

CODES = [f"X{i:02}" for i in range(30)]
NUMBERS = list(range(100, 130))


def visits():
    person = np.repeat(np.arange(30), 4)
    frame = pd.DataFrame({"patient_id": 100 + person, "name": np.array(CODES)[person], "age": 20 + np.arange(120) % 47})
    return frame.assign(ill=person % 2)


@pytest.mark.parametrize(
    ("header", "values"),
    [
        *((header, CODES) for header in ("name", "Last Name", "firstname", "Nachname", "patient", "Doctor", "email")),
        *((header, NUMBERS) for header in ("ID", "patientID", "subject#", "MRN", "customer no", "hospital_patient_id")),
        ("rider_id", CODES),
        ("patient_name", CODES[:3]),
        ("patient_id", [1.0, 2.0, None]),
        ("column 2", ["Anna Roth", "SMITH, JOHN", "Omar Aziz", "Xiu Tan"]),
        ("contact", ["a@example.org", "b@example.org"]),
    ],
)
def test_persons_are_recognised(header, values):
    assert identifies_persons(pd.Series(values * 4, name=header))


@pytest.mark.parametrize(
    ("header", "values"),
    [
        *((header, CODES) for header in ("country", "occupation", "diagnosis_code", "drug_name", "hospital_name")),
        *((header, NUMBERS) for header in ("product_id", "site_id", "patient_age", "patient_zip_code", "doctor", "e")),
        ("student", ["yes", "no"]),
        ("customer", ["new", "returning", "lapsed"]),
        ("referral_id", [1, 2, 3]),
        ("patient", [0.5 + i for i in range(30)]),
        ("hospital", ["St Mary", "St Thomas", "St John"]),
        ("name", [[1], [2]]),
    ],
)
def test_categories_are_not_taken_for_persons(header, values):
    assert not identifies_persons(pd.Series(values * 4, name=header))


@pytest.mark.parametrize("step", [1, 4])
def test_names_and_ids_are_left_out_and_reported(step):
    report = fl.from_frame(visits()[::step], "ill").report
    assert report.features == ("age",) and set(report.unused) == {"patient_id", "name"}


def test_excluding_another_column_brings_no_name_back():
    assert fl.from_frame(visits().assign(note=range(120)), "ill", exclude=["note"]).report.features == ("age",)


def test_the_lab_ticks_the_same_columns():
    tasks = []
    panel = YourFile(lambda task, partition: tasks.append(task))
    panel.chooser.show(visits(), "visits.csv")
    panel.outcome.value = "ill"
    panel.use()
    assert [name for name, box in panel.leave_out.items() if box.value] == ["patient_id", "name"]
    assert tasks[0].report.features == ("age",)
