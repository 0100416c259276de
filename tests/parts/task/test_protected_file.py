"""Under secret noise, removing a row or a person from the user's file changes no more than DP-SGD accounts for."""

import json
from collections import Counter

import numpy as np
import pandas as pd
import pytest
import torch
from PIL import Image
from torch.utils.data import DataLoader, TensorDataset, default_collate

import fedlab_widgets as fl
from fedlab_widgets.core.spec.guarantee import PERSON_AT_CLIENT, SEVERAL_CLIENTS, UNPROTECTED_FILE
from fedlab_widgets.engine.build_world import cpu_world, rows_of, split_task
from tests.tiny_language import WORDS, tiny_model

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore")]
N = 600
RNG = np.random.default_rng(0)
PERSON = RNG.permutation(N) // 3
TABLE = pd.DataFrame(
    {
        "ill": RNG.integers(0, 2, N),
        "age": RNG.normal(50, 10, N).round(5),
        "weight": RNG.normal(70, 10, N).round(2),
        "smoker": RNG.choice(["no", "yes"], N),
        "sex": np.array([*"fm"])[PERSON % 2],
        "site": np.array(["east", "north", "west"])[PERSON % 3],
        "patient": [f"P{person}" for person in PERSON],
    }
)
TEXTS = np.array([" ".join(RNG.choice(WORDS, 8)) for _ in range(N)])
DECLARED = {
    "outcome": "ill",
    "labels": [0, 1],
    "numbers": {"age": (50, 10)},
    "categories": {"smoker": ["no", "yes", "former"]},
}
GROUPS = {"sensitive": "sex", "groups": ["f", "m"]}
REGRESSION = {"outcome": "weight", "labels": (), "outcome_scale": (70, 10)}
LR, CLIP = 0.5, 1.0


def secret(unit="sample", **noise):
    """One step on all samples. Almost without noise, the weights show what one row has changed."""
    noise = noise or {"noise_multiplier": 0.01}
    return fl.PrivateSGD(steps=1, batch=None, lr=LR, clip=CLIP, secret_noise=True, unit=unit, **noise)


def schema(**fields):
    return fl.Schema(**DECLARED | fields)


def caveats(task, **settings):
    e = fl.Experiment(task=task, **{"local": secret(epsilon=3)} | settings)
    return fl.privacy_guarantees(e)[0].caveat_kinds


def holdings(e, table):
    """The client and the set of each row that is not tested, by its label in the table."""
    shards, data = cpu_world(e, warm=False).shards, rows_of(split_task(e))
    rows = data.x.indices if data.index is None else data.index.numpy()
    places = zip(*(each.tolist() for each in shards.owners()), strict=True)
    return dict(zip(table.index[rows[shards.source]], places, strict=True))


def without_one(e, table, unit):
    """The table without a row that is trained on, or without its person."""
    row = min(row for row, (_, trains) in holdings(e, table).items() if trains)
    return table[table.patient != table.patient[row]] if unit == "person" else table.drop(row)


def export(e, folder):
    """Its weights, and everything else in it."""
    saved = fl.run(e, folder / "run", progress=False).save_model(folder / "export")
    program = torch.export.load(saved / "model.pt2")
    files = {path.name: path.read_bytes() for path in saved.rglob("*") if path.is_file() and path.suffix != ".pt2"}
    constants = [value.tolist() for value in program.constants.values()]
    weights = torch.cat([value.flatten() for value in program.state_dict.values()]).detach()
    return weights, (files, constants, program.graph_module.code)


@pytest.mark.parametrize(
    ("unit", "fields", "client"),
    [("sample", {}, None), ("sample", GROUPS, None), ("sample", REGRESSION, "site")]
    + [("person", {}, None), ("person", GROUPS, None), ("person", {}, "site")],
)
def test_one_row_or_person_changes_the_whole_export_by_its_clipped_gradient_at_most(unit, fields, client, tmp_path):
    def experiment(table):
        table.to_csv(tmp_path / "t.csv", index=False)
        declared = schema(**fields, id="patient" if unit == "person" else None)
        task = fl.from_file(tmp_path / "t.csv", schema=declared, client=client)
        return fl.Experiment(task=task, net=fl.Logistic(), local=secret(unit), rounds=1)

    whole = experiment(TABLE)
    fewer = without_one(whole, TABLE, unit)
    weights, rest = export(whole, tmp_path / "whole")
    other_weights, other_rest = export(experiment(fewer), tmp_path / "fewer")
    assert rest == other_rest and not json.loads(rest[0]["model.json"])["privacy"]["caveats"]
    # Its own gradient leaves the mean, and the others' shares grow by as much. All persons have three rows.
    units = int(cpu_world(whole).protected_counts.sum())
    assert 0 < (weights - other_weights).norm() <= 2 * LR * CLIP / (units - 1)


def test_without_a_schema_one_row_changes_the_model_more_and_there_is_no_export(tmp_path):
    def trained(table, name):
        task = fl.from_frame(table.drop(columns="patient"), "ill")
        e = fl.Experiment(task=task, net=fl.Logistic(), local=secret(), rounds=1)
        return fl.run(e, tmp_path / name, progress=False)

    whole, fewer = trained(TABLE, "whole"), trained(TABLE[1:], "fewer")
    assert (whole.tensor("model") - fewer.tensor("model")).norm() > 2 * LR * CLIP / (0.64 * N)
    with pytest.raises(fl.BadInput, match="schema="):
        whole.save_model(tmp_path / "export")
    assert any("schema=" in text for text in fl.open_run(whole.path).privacy_report().warnings)


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("samples")
    tiny_model(folder / "encoder", "bert")
    (folder / "photos").mkdir()
    for i in range(N):
        Image.fromarray(RNG.integers(0, 255, (4, 4), dtype="uint8")).save(folder / "photos" / f"IMG_{i}.png")
    return folder


def values(table, arguments):
    return {name: table[column].to_numpy() for name, column in arguments.items()}


def from_frame(table, _, group=None, **arguments):
    return fl.from_frame(table, schema=schema(**GROUPS if group else {}), **arguments)


def from_arrays(table, _, **arguments):
    return fl.from_arrays(table[["age", "weight"]] / 100, table.ill, **values(table, arguments))


def from_datasets(table, _, **arguments):
    x = torch.tensor(table[["age", "weight"]].to_numpy() / 100).float()
    return fl.from_datasets(TensorDataset(x, torch.tensor(table.ill.to_numpy())), **values(table, arguments))


def from_folder(table, folder, **arguments):
    listing = table.assign(file=[f"IMG_{i}.png" for i in table.index])
    return fl.from_folder(folder / "photos", table=listing, label="ill", **arguments)


def from_short_texts(table, _, **arguments):
    return fl.from_texts([*TEXTS[table.index]], table.ill, **values(table, arguments))


def from_texts(table, folder, **arguments):
    return fl.from_texts(table.assign(text=TEXTS[table.index]), "ill", tokenizer=folder / "encoder", **arguments)


@pytest.mark.parametrize("read", [from_frame, from_arrays, from_datasets, from_folder, from_short_texts, from_texts])
@pytest.mark.parametrize("unit", ["sample", "person"])
@pytest.mark.parametrize("columns", [{}, {"group": "sex"}, {"client": "site"}], ids=["iid", "by group", "natural"])
def test_nobody_else_moves(read, unit, columns, folder):
    def experiment(table):
        task = read(table, folder, **columns | ({"split_by_id": "patient"} if unit == "person" else {}))
        net = fl.Pretrained(folder / "encoder") if read is from_texts else fl.Logistic()
        return fl.Experiment(task=task, net=net, local=secret(unit, epsilon=3))

    whole = experiment(TABLE)
    before, fewer = holdings(whole, TABLE), without_one(whole, TABLE, unit)
    assert holdings(experiment(fewer), fewer) == {row: place for row, place in before.items() if row in fewer.index}
    assert UNPROTECTED_FILE not in fl.privacy_guarantees(whole)[0].caveat_kinds
    trained = sum(trains for _, trains in before.values())
    assert len(before) == pytest.approx(0.8 * N, abs=0.1 * N) and trained == pytest.approx(0.64 * N, abs=0.1 * N)
    assert len({client for client, _ in before.values()}) == (3 if "client" in columns else 10)


def test_equal_rows_are_divided_like_others_and_by_group_keeps_its_skew():
    group = np.arange(4000) % 2
    task = fl.from_arrays(np.zeros((4000, 1)), np.arange(4000) // 2 % 2, group=group)
    shards = cpu_world(fl.Experiment(task=task, local=secret())).shards
    assert len(shards.y) == pytest.approx(3200, abs=100) and shards.rows.min() > 250
    assert (shards.owners()[0] // 5 == shards.group).double().mean() == pytest.approx(0.9, abs=0.02)


def test_what_cannot_be_protected_runs_with_a_caveat():
    x, y = torch.tensor(TABLE[["age", "weight"]].to_numpy() / 100).float(), torch.tensor(TABLE.ill)
    declared, is_late = fl.from_frame(TABLE, schema=schema()), np.arange(N) >= 500
    collated = [
        DataLoader(TensorDataset(x[i::2], y[i::2]), collate_fn=lambda batch: default_collate(batch)) for i in (0, 1)
    ]
    changing = fl.from_frame(TABLE.assign(sex=RNG.choice([*"fm"], N)), schema=schema(**GROUPS, id="patient"))
    unprotected = [
        caveats(fl.from_frame(TABLE, schema=schema(numbers=["age"]))),
        caveats(declared, partition=fl.Dirichlet()),
        caveats(changing),
        caveats(declared, evaluate=fl.Evaluation(keep_best=True)),
        caveats(fl.from_arrays(x, y, split_by_time=True)),
        caveats(fl.from_arrays(x, y, split_by_time=True, test=is_late)),
        caveats(fl.from_arrays(x, x[:, 0])),
        caveats(fl.from_datasets(collated[0], test=collated[1], validation=0)),
        caveats(fl.from_datasets(collated, test=0)),
    ]
    protected = [
        caveats(declared, evaluate=fl.Evaluation(validation=0.1)),
        caveats(changing, local=secret("person", epsilon=3)),
        caveats(fl.from_arrays(x, y, split_by_time=True, test=is_late, validation=0)),
        caveats(fl.from_arrays(x, x[:, 0], scale_targets=False)),
        caveats(fl.from_datasets(collated, test=0, validation=0)),
        caveats(fl.HeartDisease()),
    ]
    assert [UNPROTECTED_FILE in kinds for kinds in unprotected] == [True] * len(unprotected)
    assert protected == [()] * len(protected)


def test_seeded_runs_and_stored_specs_keep_their_split():
    task = from_arrays(TABLE, None, split_by_id="patient")
    stored = fl.Arrays(**{name: value for name, value in task if name != "own_hashes"})
    seeded = holdings(fl.Experiment(task=task), TABLE)
    assert holdings(fl.Experiment(task=stored, local=secret()), TABLE) == seeded
    assert holdings(fl.Experiment(task=task, local=secret()), TABLE) != seeded
    assert UNPROTECTED_FILE in caveats(stored)


def test_a_run_refuses_to_resume_with_other_ids(tmp_path, refused):
    def read(prefix):
        return fl.from_arrays(TABLE[["age"]] / 100, TABLE.ill, split_by_id=prefix + TABLE.patient, keep_rows=False)

    run = fl.run(fl.Experiment(task=read("A"), local=secret(), rounds=1), tmp_path / "run", progress=False)
    task = read("B")
    assert task == run.experiment.task
    refused(lambda: run.resume(rounds=2), "ID")


def test_a_schema_gives_the_test_set_and_the_features_of_simulated_sites(tmp_path):
    declared = schema(**GROUPS)
    files = {site: tmp_path / f"{site}.csv" for site in TABLE.site.unique()}
    for site, file in files.items():
        TABLE[TABLE.site == site].to_csv(file, index=False, sep=";", decimal=",")
    tasks = fl.Sites.simulated(files, declared), fl.from_file(files, schema=declared)
    tasks += (fl.from_frame(TABLE, schema=declared, client="site"),)
    tested = [Counter(map(tuple, task.load().test_x.tolist())) for task in tasks]
    assert tested[0] == tested[1] == tested[2] and len({task.shape for task in tasks}) == 1


def test_a_schema_takes_the_other_arguments_and_refuses_what_it_states(refused):
    table = TABLE.assign(ill=TABLE.ill.mask(np.arange(N) == 0))
    task = fl.from_frame(
        table[:500], "ill", schema=schema(), client="site", test=table[500:], validation=np.arange(500) % 5 == 1
    )
    data = task.load()
    assert data.test_x[:, 0].numpy() == pytest.approx((table.age[500:] - 50) / 10, abs=1e-5)
    assert [task.clients[i] for i in data.test_client] == [*table.site[500:]]
    assert data.y.tolist() == [*table.ill[data.index.numpy()]] and data.is_validation.sum() == 100
    assert fl.from_frame(table, schema=schema(metrics=["auc"])).metrics == ("auc",)
    assert fl.from_frame(table, schema=schema(metrics=["auc"]), metrics=["f1"]).metrics == ("f1",)
    refused(lambda: fl.from_frame(table, "smoker", schema=schema()), "outcome", "smoker")
    refused(lambda: fl.from_frame(table, schema=schema(), exclude=["age"]), "exclude")
    refused(lambda: fl.from_frame(table, schema=DECLARED), "schema")
    refused(lambda: fl.from_frame(table.replace("yes", "daily"), schema=schema()), "smoker", "daily")
    refused(lambda: fl.from_frame(table.drop(columns="age"), schema=schema()), "age")


def test_printed_code_reads_the_file_with_its_schema(tmp_path):
    TABLE.to_csv(tmp_path / "t.csv", index=False)
    task = fl.from_file(tmp_path / "t.csv", schema=schema(**GROUPS, id="patient"), client="site")
    e, variables = fl.Experiment(task=task, local=secret("person", epsilon=3)), {}
    exec(e.to_python(), variables)
    assert "fl.from_file(" in e.to_python() and "sha256" not in e.to_python() and variables["experiment"] == e


def test_the_export_does_not_tell_whether_a_person_is_at_two_clients(tmp_path):
    def experiment(table):
        task = fl.from_frame(table, schema=schema(id="patient"), client="site", test=0, validation=0)
        return fl.Experiment(task=task, net=fl.Logistic(), local=secret("person"), rounds=1)

    travelled = experiment(pd.concat([TABLE, TABLE[TABLE.site == "east"][:1].assign(site="west")]))
    assert fl.privacy_guarantees(travelled)[0].caveat_kinds == (SEVERAL_CLIENTS,)
    rest, other_rest = export(travelled, tmp_path / "with")[1], export(experiment(TABLE), tmp_path / "without")[1]
    assert rest == other_rest and PERSON_AT_CLIENT in json.loads(rest[0]["model.json"])["privacy"]["guarantee"]


def test_a_schema_merges_the_spellings_of_an_id_and_names_the_file_with_a_wrong_cell(tmp_path, refused):
    spellings = TABLE.patient.mask(np.arange(N) % 2 == 0, TABLE.patient.str.replace("P", "p-00"))
    tasks = [fl.from_frame(each, schema=schema(id="patient")) for each in (TABLE, TABLE.assign(patient=spellings))]
    assert (
        tasks[0].sha256 == tasks[1].sha256
        and len(fl.from_frame(TABLE, schema=schema(id="patient"), test=0).load().ids.unique()) == N // 3
    )
    TABLE.to_csv(tmp_path / "basel.csv", index=False)
    TABLE.assign(smoker=TABLE.smoker.mask(np.arange(N) == 27, "daily")).to_csv(tmp_path / "leeds.csv", index=False)
    refused(lambda: fl.from_file(tmp_path, schema=schema()), "leeds", "row 28)")


def test_a_schema_warns_of_each_leak_that_is_not_ruled_out():
    visits = pd.DataFrame({"patient_id": np.repeat(range(40), 5), "dose": np.arange(200) % 7, "ill": [0, 1] * 100})
    schema = fl.Schema(outcome="ill", labels=[0, 1], numbers={"dose": (3, 2)})

    def asks_for_ids(table, **arguments):
        return "split_by_id" in str(fl.from_frame(table, schema=schema, **arguments).report.notes)

    assert asks_for_ids(visits) and asks_for_ids(visits, split_by_time=False)
    assert not asks_for_ids(visits, split_by_id=False)
    assert not asks_for_ids(visits[:120], validation=visits[120:160], test=visits[160:])
