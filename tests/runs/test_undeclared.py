"""A private run's export holds nothing that was read from the rows, and following its refusal leads to one."""

import json
import re

import numpy as np
import pandas as pd
import pytest

import fedlab_widgets as fl
from fedlab_widgets.parts.task import array_store
from fedlab_widgets.parts.task.arrays import rows_of
from fedlab_widgets.runs.export.model_inputs import Tools, model_inputs
from fedlab_widgets.runs.export.undeclared import Undeclared

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
N, RNG = 200, np.random.default_rng(0)
PERSON = np.arange(N) // 10
VISITS = pd.DataFrame(
    {
        "age": np.where(np.arange(N) % 17, RNG.normal(51, 9, N), np.nan),
        "seen": pd.Timestamp("2021-01-01") + pd.to_timedelta(RNG.integers(0, 365, N), "D"),
        "diagnosis": ["Fabry disease", *RNG.choice(["flu", "cold", None], N - 1)],
        "drug": np.where(PERSON == 3, "migalastat", "none given"),
        "smoker": RNG.random(N) < 0.4,
        "sex": RNG.choice(["f", "m"], N),
        "site": np.array(["east", "north", "west"])[PERSON % 3],
        "patient": [f"P{person}" for person in PERSON],
        "cost": RNG.normal(4200, 1100, N),
        "ill": RNG.choice(["no", "yes"], N),
    }
)
DP_SGD = {"local": fl.PrivateSGD(steps=1, noise_multiplier=1.0)}
CENTRAL = {"privatise": fl.CentralDP(noise_multiplier=1.0)}


def trained(task, privacy=DP_SGD):
    partition = fl.Natural() if task.names_clients else fl.IID(clients=3)
    e = fl.Experiment(task=task, partition=partition, net=fl.Logistic(), rounds=1, **privacy)
    return fl.run(e, progress=False)


def refusal(run):
    with pytest.raises(fl.BadInput) as raised:
        run.save_model("model")
    return raised.value


def followed(error, **names):
    """The schema and the task that the code in an error defines."""
    exec(str(error).split("\n\n")[1], names := {"fl": fl, **names})
    return names["schema"], names["task"]


@pytest.fixture(autouse=True)
def in_a_new_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("privacy", [DP_SGD, pytest.param(CENTRAL, marks=pytest.mark.slow)])
def test_a_private_table_is_refused_with_rounded_scales_and_common_categories(privacy, tmp_path):
    task = fl.from_frame(VISITS[["age", "seen", "diagnosis", "ill"]], "ill")
    error = refusal(trained(task, privacy))
    assert not (tmp_path / "model").exists() and "Fabry" not in str(error)
    assert followed(error, frame=VISITS)[0] == fl.Schema(
        outcome="ill",
        labels=["no", "yes"],
        numbers={"age": (50, 10), "seen": ("2021-06-01", 100)},
        categories={"diagnosis": ["(missing)", "cold", "flu", "(other)"]},
    )


@pytest.mark.slow
@pytest.mark.parametrize("is_file", [False, True])
@pytest.mark.parametrize(
    "arguments",
    [
        {"outcome": "ill", "sensitive": "sex", "client": "site", "split_by_id": "patient", "favourable": "no"},
        {"outcome": "cost", "exclude": ["patient", "drug"], "missing": "drop", "split_by_time": "seen"},
        {"outcome": "smoker", "exclude": ["patient", "drug"], "sensitive": "sex", "withhold": False, "metrics": ["f1"]},
    ],
)
def test_following_the_refusal_gives_an_export_without_rare_or_exact_values(arguments, is_file):
    VISITS.to_csv("visits.csv", index=False)
    plain = fl.from_file("visits.csv", **arguments) if is_file else fl.from_frame(VISITS, **arguments)
    _, task = followed(refusal(trained(plain)), frame=VISITS)
    for field in ("kind", "labels", "groups", "clients", "favourable", "metrics", "title"):
        assert getattr(task, field) == getattr(plain, field)
    run = trained(task)
    folder = run.save_model("model")
    content = b"".join(file.read_bytes() for file in folder.rglob("*") if file.is_file())
    assert b"Fabry" not in content and b"migalastat" not in content
    columns = json.loads((folder / "model.json").read_text())["schema"]["columns"]
    assert [c["name"] for c in columns if c["sort"] == "date"] == ["seen"]
    assert {c["deviation"] for c in columns if "deviation" in c} <= {10, 100, 1000}
    assert run.predict("visits.csv").tolist() == pytest.approx(run.predict(VISITS).tolist())
    with pytest.raises(fl.BadInput, match="no column names"):
        run.predict(VISITS.values)


def test_other_values_and_dates_become_features():
    frame = pd.DataFrame({"y": [0, 1] * 6, "c": ["a", "b", "c", None] * 3, "d": ["2020-01-11", "2019-12-27", ""] * 4})
    schema = fl.Schema(outcome="y", labels=[0, 1], numbers={"d": ("2020-01-01", 5)}, categories={"c": ["a", "(other)"]})
    assert fl.Schema.model_validate_json(schema.model_dump_json()) == schema
    x = rows_of(fl.from_frame(frame, schema=schema))["x"]
    assert x[:4].tolist() == [[2, 1, 0], [-1, 0, 1], [0, 0, 1], [2, 0, 0]]
    with pytest.raises(fl.BadInput, match="'yesterday'"):
        fl.Schema(outcome="y", labels=[0, 1], numbers={"d": ("yesterday", 5)})
    with pytest.raises(fl.BadInput, match="'1'"):  # no label stands for others
        fl.from_frame(frame, schema=fl.Schema(outcome="y", labels=[0, "(other)"], categories={"c": [*"abc"]}))


def test_under_client_level_privacy_the_category_of_one_client_is_rare():
    task = fl.from_frame(VISITS[["drug", "site", "ill"]], "ill", client="site")
    assert refusal(trained(task, CENTRAL)).proposal.schema.categories == (("drug", ("none given", "(other)")),)


@pytest.mark.slow
def test_the_code_names_each_of_300_columns_as_text():
    names = [f'it\'s "{i}"\n\n{{x}}' for i in range(300)]
    frame = pd.DataFrame(RNG.normal(3e-5, 1e-5, (N, 300)), columns=names).assign(y=PERSON % 2)
    schema, task = followed(refusal(trained(fl.from_frame(frame, "y"))), frame=frame)
    assert dict(schema.numbers) == dict.fromkeys(names, (3e-5, 1e-5))
    assert trained(task).save_model("model").is_dir()


def test_an_undeclared_scale_is_refused_and_the_declared_ones_are_kept():
    declared = {"cost": (4321.5, 987), "seen": ("2021-06-15", 90)}
    schema = fl.Schema(outcome="ill", labels=["no", "yes"], numbers={"age": None} | declared, test=0.3)
    error = refusal(trained(fl.from_frame(VISITS, schema=schema)))
    numbers = eval(f"dict({str(error).split(chr(10) * 2)[1]})")["numbers"]
    assert numbers == {"age": (50, 10)} | declared
    assert error.proposal.schema == fl.Schema(**dict(schema) | {"numbers": numbers})


@pytest.mark.slow
def test_targets_of_arrays_must_be_scaled_with_public_values():
    x, y = RNG.normal(size=(N, 2)), VISITS.cost.to_numpy()
    assert re.search(r"\(y - 4000\) / 1000", str(refusal(trained(fl.from_arrays(x, y)))))
    assert trained(fl.from_arrays(x, (y - 4000) / 1000, scale_targets=False)).save_model("model").is_dir()


@pytest.mark.slow
def test_a_model_that_starts_from_the_clients_samples_is_refused():
    task = fl.from_arrays(RNG.normal(size=(N, 2)), PERSON % 2)
    net = fl.AdapterPool(of=fl.MLP(hidden=(4,)), entries=2, chosen=1)
    e = fl.Experiment(task=task, partition=fl.IID(clients=3), net=net, rounds=1, **CENTRAL)
    assert "cluster centres" in str(refusal(fl.run(e, progress=False)))


def test_a_table_that_no_schema_describes_is_refused_without_one():
    task = fl.from_frame(VISITS[["sex", "age", "cost"]], ["age", "cost"])
    assert not isinstance(refusal(trained(task)), Undeclared)


@pytest.mark.parametrize("feature", ["age", "diagnosis"])
def test_a_stored_run_is_refused_without_its_data(feature, monkeypatch):
    task = fl.from_frame(VISITS[[feature, "ill"]], "ill", name="stored")
    path = trained(task).path
    monkeypatch.delitem(array_store.ROWS, task.sha256)
    error = refusal(fl.open_run(path))
    assert "Fabry" not in str(error) and isinstance(error, Undeclared) == (feature == "age")


@pytest.mark.slow
def test_runs_without_privacy_and_on_built_in_data_export_as_they_are():
    assert trained(fl.from_frame(VISITS[["age", "diagnosis", "ill"]], "ill"), {}).save_model("plain").is_dir()
    built_in = fl.Experiment(task=fl.Parkinsons(), net=fl.Logistic(), rounds=1, **DP_SGD)
    assert fl.run(built_in, progress=False).save_model("built-in").is_dir()


@pytest.mark.slow
def test_a_run_with_a_schema_reads_new_rows_in_the_formats_of_its_training_file(tmp_path):
    size = RNG.integers(500, 3000, N)
    clean = pd.DataFrame({"size": size, "area": size / 10, "town": ["Tromsø", "Sète"] * (N // 2), "day": VISITS.seen})
    clean["price"] = size / 4
    written = clean.assign(
        size=[f"{value:,}".replace(",", ".") for value in size],
        area=[f"{value} m²".replace(".", ",") for value in clean.area],
        price=[f"{value} €".replace(".", ",") for value in clean.price],
        day=clean.day.dt.strftime("%d/%m/%Y"),
    )
    written.loc[5, "area"] = "private"
    row = int(np.argmax((size >= 1000) & (clean.day.dt.day <= 12) & (clean.town == "Tromsø")))
    for name, rows in {"all.csv": written, "one.csv": written.iloc[[row]].drop(columns="price")}.items():
        rows.rename(columns=str.title).to_csv(tmp_path / name, sep=";", index=False, encoding="cp1252")
    numbers = {"size": (1700, 700), "area": (170, 70), "day": ("2021-07-01", 100)}
    towns = {"town": ["Tromsø", "Sète", "(other)"]}
    schema = fl.Schema(outcome="price", numbers=numbers, categories=towns, outcome_scale=(400, 200))
    task = fl.from_file(tmp_path / "all.csv", schema=schema, encoding="cp1252")
    run = fl.run(fl.Experiment(task=task, partition=fl.IID(clients=2), rounds=1), tmp_path / "run", progress=False)
    assert fl.open_run(run.path).predict(tmp_path / "one.csv") == pytest.approx(run.predict(clean.iloc[[row]]))
    assert run.evaluate(written[6:], written.price[6:]) == run.evaluate(clean[6:], clean.price[6:])
    run.save_model(tmp_path / "model")
    assert '"private"' not in json.dumps(json.loads((tmp_path / "model" / "model.json").read_text("utf-8"))["schema"])


def test_a_model_that_knows_no_file_refuses_a_number_that_can_be_read_in_two_ways(refused):
    schema = fl.Schema(outcome="y", labels=[0, 1], numbers={"a": (0, 1), "b": (0, 1)})
    about = {"input": "table", "schema": schema.stored()}

    def read(row):
        return next(model_inputs(b"a;b\n" + row, about, Tools()).batches)[0].tolist()

    assert read(b"1.167;2,5") == [1167, 2.5] and read(b"1.167;2.5") == pytest.approx([1.167, 2.5])
    refused(lambda: read(b"1.167;2"), "'a'", "1.167")
