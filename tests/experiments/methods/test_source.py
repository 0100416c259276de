"""The code of `fl.source` runs in a cell, and equals the built-in method."""

import pydoc
import textwrap

import pytest
import torch
from torch.nn.utils import parameters_to_vector

import fedlab_widgets as fl
from fedlab_widgets.core.events import Warned
from fedlab_widgets.core.random.noise import normals
from fedlab_widgets.core.spec.plain_version import FOLDER, PLAIN_VERSIONS
from fedlab_widgets.core.spec.secrecy import with_seeded_noise
from fedlab_widgets.experiments.recipes import BOOK

from ...cells import run_cell
from ...gpu.test_agreement import repeat_on_gpu
from ...parts.method.test_method import CENTRAL, experiment, net

pytestmark = pytest.mark.slow

# No argument is at its default.
METHODS = [fl.FedAvg(), fl.FedProx(mu=0.5), fl.SCAFFOLD(), fl.FedNova(), fl.FedDyn(alpha=0.3),
           fl.FedAvgM(lr=0.8, beta=0.6, nesterov=True), fl.FedAdam(lr=0.05, beta1=0.7, beta2=0.8, tau=0.01),
           fl.Ditto(mu=0.5), fl.FedPer(), fl.Median(), fl.Krum(f=1, select=2), fl.TopK(fraction=0.2)]
EDGES = (0, 12, 50, 70, 79, 110, 160)
CLIENTS = [list(range(a, b)) for a, b in zip(EDGES, EDGES[1:], strict=False)]
SHORT = fl.SGD(batch=32, epochs=1)   # one or two steps
SETTINGS = {
    "sampling and momentum": {"local": fl.SGD(batch=32, epochs=2, momentum=0.6, weight_decay=0.01, schedule="cosine"),
                              "schedule": fl.Synchronous(sampler=fl.UniformSampler(m=5))},
    "BatchNorm and stragglers": {"net": net(norm=True), "local": fl.SGD(batch=16, steps=4, stragglers=0.5, clip=0.5)}}
WRITTEN = [cls for cls in fl.catalogue("local").values()
           if issubclass(cls, fl.Method) and cls.__module__.startswith("fedlab_widgets.")]


@pytest.fixture
def train(tmp_path):
    folders = (tmp_path / str(i) for i in range(100))

    def train(method, **changes):
        evaluate = fl.Evaluation(validation=0, every=100, readings=(fl.Accuracy(),))
        setting = experiment(**{"local": SHORT, "partition": CLIENTS, "evaluate": evaluate} | changes)
        return fl.run(setting.changed(method=method), out=next(folders), progress=False)

    return train


def weights(run, client=None):
    return parameters_to_vector(run.model(client=client).parameters()).detach()


def plain(method):
    return run_cell(fl.source(method)).method


def name_of(value):
    return value if isinstance(value, str) else type(value).__name__


def test_every_plain_version_is_compared_and_shown_by_help():
    assert {type(method) for method in METHODS} | {fl.CentralDP, fl.Reweigh} == {*PLAIN_VERSIONS}
    assert {version.text for version in PLAIN_VERSIONS.values()} == {
        path.read_text(encoding="utf-8") for path in FOLDER.glob("*.py")}
    for cls, version in PLAIN_VERSIONS.items():
        assert textwrap.indent(version.text.rstrip(), " " * 4) in pydoc.getdoc(cls)
        assert fl.source(cls).startswith(version.text)


@pytest.mark.parametrize("setting", ["sampling and momentum",
                                     pytest.param("BatchNorm and stragglers", marks=pytest.mark.release)])
@pytest.mark.parametrize("method", METHODS, ids=name_of)
def test_a_plain_version_equals_the_built_in(train, method, setting):
    ours, built_in = train(plain(method), **SETTINGS[setting]), train(method, **SETTINGS[setting])
    for client in range(len(CLIENTS)) if isinstance(method, fl.FedPer) else [None]:
        torch.testing.assert_close(weights(ours, client), weights(built_in, client), rtol=0, atol=1e-9)
    for column in ("bytes_up", "bytes_down"):
        assert ours.history[column].tolist() == built_in.history[column].tolist()
    assert not [event.text for event in ours.events if isinstance(event, Warned)]


@pytest.mark.parametrize("method", [
    fl.SCAFFOLD(), *(pytest.param(method, marks=pytest.mark.release) for method in METHODS if method != fl.SCAFFOLD())],
    ids=name_of)
def test_a_plain_version_gives_the_same_result_on_a_gpu(train, method, tmp_path):
    repeat_on_gpu(train(plain(method)), tmp_path)


@pytest.mark.parametrize(("parts", "setting"), [
    ({}, {"local": fl.SGD(batch=8, steps=2).private(noise_multiplier=1, secret_noise=False)}),
    ({"correct": fl.Proximal(mu=0.5)}, {}),
    ({}, CENTRAL | {"privatise": with_seeded_noise(CENTRAL["privatise"])})], ids=["DP-SGD", "correction", "central DP"])
def test_the_two_classes_of_fedavg_combine_with_other_parts(train, parts, setting):
    cell = run_cell(fl.source(fl.FedAvg()))
    mean = {} if "privatise" in setting else {"aggregate": cell.MyMean()}
    ours = train(fl.FedAvg(local=cell.MyFedAvg(), **mean, **parts), **setting)
    torch.testing.assert_close(weights(ours), weights(train(fl.FedAvg(**parts), **setting)), rtol=0, atol=1e-9)


def test_dittos_personal_models_are_equal_where_batches_are_not_drawn(train):
    method, local = fl.Ditto(mu=0.5), fl.SGD(batch=None, epochs=2, momentum=0.5)
    ours, built_in = train(plain(method), local=local), train(method, local=local)
    for client in range(len(CLIENTS)):
        torch.testing.assert_close(weights(ours, client), weights(built_in, client), rtol=0, atol=1e-9)
    assert not weights(ours, 0).allclose(weights(ours))


@pytest.mark.parametrize("method", [
    fl.FedProx(mu=0.5, aggregate=fl.Krum(f=1), encode=fl.TopK(feedback=False)),
    fl.FedYogi(lr=0.05, aggregate=fl.Median()),
    fl.FedAvg(local=fl.FedLC(tau=0.5), aggregate=fl.TrimmedMean())], ids=lambda method: method.label)
def test_a_combination_keeps_all_its_parts(train, method):
    torch.testing.assert_close(weights(train(plain(method))), weights(train(method)), rtol=0, atol=1e-9)


@pytest.mark.parametrize("mechanism", [fl.CentralDP(clip=0.2, epsilon=2, delta=1e-3),
                                       fl.CentralDP(clip=0.1, noise_multiplier=3, delta=None)])
def test_dp_fedavg_equals_the_built_in_given_the_same_normal_draws(train, mechanism):
    cell = run_cell(fl.source(mechanism).replace("torch.randn_like(total)", "normals(key, len(total), total)"))
    cell.MyGaussian.noise.__globals__["normals"] = normals
    ours, built_in = (train(fl.FedAvg(), privatise=with_seeded_noise(each), aggregate=CENTRAL["aggregate"])
                      for each in (cell.privatise, mechanism))
    torch.testing.assert_close(weights(ours), weights(built_in), rtol=0, atol=1e-9)
    assert ours.history.epsilon.tolist() == pytest.approx(built_in.history.epsilon.tolist())


def test_dp_fedavg_draws_fresh_noise_in_every_round(train):
    privatise = run_cell(fl.source(fl.CentralDP(clip=0.5, noise_multiplier=60))).privatise
    run = train(fl.FedAvg(), privatise=privatise, aggregate=CENTRAL["aggregate"], rounds=4)
    assert float(weights(run).std()) == pytest.approx(4**0.5 * 60 * 0.5 / len(CLIENTS), rel=0.1)


def test_a_privacy_mechanism_is_never_passed_off_as_the_method():
    recipe = fl.recipe("dp-fedavg")
    assert fl.source("DP-FedAvg") == fl.source(recipe.privatise)
    assert not hasattr(run_cell(fl.source("DP-FedAvg")), "method")
    cell = run_cell(fl.source(recipe))
    assert dict(cell.privatise) == dict(recipe.privatise) and cell.method == cell.MyFedAvg()
    assert plain(recipe.changed(method=fl.FedProx(mu=0.5))).mu == 0.5


@pytest.mark.parametrize("method", [fl.Reweigh(), fl.FedAvg(fairness=[fl.Reweigh(), fl.FairWeights()])], ids=name_of)
def test_reweighing_equals_the_built_in(train, method):
    x = torch.randn(200, 64, generator=torch.Generator().manual_seed(0))
    task = fl.from_arrays(x, (x[:, 0] > 0).long(), group=(x[:, 0] + x[:, 1] > 1).long())
    setting = {"task": task, "net": fl.Logistic(), "partition": fl.IID(clients=6)} | SETTINGS["sampling and momentum"]
    ours, built_in, fedavg = (train(each, **setting) for each in (plain(method), method, fl.FedAvg()))
    torch.testing.assert_close(weights(ours), weights(built_in), rtol=0, atol=1e-9)
    assert not weights(ours).allclose(weights(fedavg), atol=1e-3)
    for column in ("bytes_up", "bytes_down"):
        assert ours.history[column].tolist() == built_in.history[column].tolist()


def test_an_edit_changes_the_training(train):
    without_correction = fl.source(fl.SCAFFOLD()).replace("correction = c - c_i", "correction = 0 * c")
    edited, fedavg = weights(train(run_cell(without_correction).method)), weights(train(fl.FedAvg()))
    torch.testing.assert_close(edited, fedavg, rtol=0, atol=1e-9)
    assert not weights(train(fl.SCAFFOLD())).allclose(fedavg, atol=1e-4)


def test_every_written_method_is_copied_under_another_name():
    before = fl.catalogue("local")
    for cls in WRITTEN:
        method = plain(cls())
        copy = method.local if isinstance(method, fl.Algorithm) else method
        assert type(copy).__name__ == copy.label == f"My{cls.__name__}" and dict(copy) == dict(cls())
    assert before.items() <= fl.catalogue("local").items()


@pytest.mark.parametrize("cls", [
    fl.PowerOfChoice,
    *(pytest.param(cls, marks=pytest.mark.release) for cls in WRITTEN if cls is not fl.PowerOfChoice)],
    ids=lambda cls: cls.__name__)
def test_a_written_method_trains_like_its_copy(cls, shortened, tmp_path):
    recipe = next((name for name, entry in BOOK.items() if type(entry.experiment.local) is cls), None)
    e = shortened(recipe) if recipe else fl.Experiment(**{"task": fl.Digits(), "method": cls()} | cls().example())
    e = e.changed(rounds=2)
    ours, built_in = (fl.run(each, out=tmp_path / str(i), progress=False)
                      for i, each in enumerate((e.changed(method=plain(e)), e)))
    assert ours.tensor("model").equal(built_in.tensor("model"))
    assert ours.history.bytes_up.equals(built_in.history.bytes_up)


def test_your_own_class_comes_with_its_helpers_but_not_the_rest_of_its_cell():
    cell = run_cell(textwrap.dedent('''\
        import math; import json
        import fedlab_widgets as fl
        SCALE = math.pi   # größer als 3
        def scaled(loss):
            return SCALE * loss
        model = print("expensive")
        class Mine(fl.Method):
            größe: float = 1.0
            def train(self, model, loader, client):
                return self.sgd(model, loader, lambda x, y: scaled(client.loss(model, x, y)))
        class Child(fl.FedProx):
            def after(self, server, replies):
                server.log(scale=SCALE)
        '''))
    code = fl.source(cell.Mine(größe=2.5, lr=0.3))
    again = run_cell(code)
    assert dict(again.method) == dict(cell.Mine(größe=2.5, lr=0.3)) and again.scaled(1) == cell.scaled(1)
    assert not {"model", "json", "Child"} & vars(again).keys()
    assert repr(plain(cell.Child(mu=0.2))) == "Child(mu=0.2)"


def test_names_classes_and_experiments_give_the_same_text():
    code = fl.source(fl.SCAFFOLD())
    assert isinstance(code, str) and repr(code) == code
    assert {code} == {*map(fl.source, ("SCAFFOLD", fl.SCAFFOLD, fl.Experiment(method=fl.SCAFFOLD())))}


def test_what_has_no_equal_code_is_refused(refused):
    class Inner(fl.Method):
        def after(self, server, replies):
            pass

    refused(lambda: fl.source(fl.FedYogi()), "FedYogi", "fl.FedAdam", "fl.TopK")
    refused(lambda: fl.source(fl.TrimmedMean()), "fl.Median")
    refused(lambda: fl.source(fl.FedPer(layers=("body.*",))), "layers", "body.*")
    refused(lambda: fl.source(fl.SCAFFOLD(weighted=False)), "weighted", "False")
    refused(lambda: fl.source(fl.Reweigh(scope="local")), "scope", "local")
    refused(lambda: fl.source(Inner()), "Inner", "top level")
    refused(lambda: fl.source("scafold"), "scafold", "SCAFFOLD")
    refused(lambda: fl.source(3), "3")
