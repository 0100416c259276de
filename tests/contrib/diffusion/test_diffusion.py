"""Experts that never talk, and their router."""

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy
from fedlab_widgets.contrib.diffusion.distances import precision, sliced_wasserstein
from fedlab_widgets.contrib.diffusion.ensemble import by_lot, drawn, learnt_router, likeliest, mixed
from fedlab_widgets.contrib.diffusion.flow_matching import FlowError
from fedlab_widgets.contrib.diffusion.sample_views import picture
from fedlab_widgets.core.random import seeds
from fedlab_widgets.drawing.view_figure import view_data, view_figure
from fedlab_widgets.drawing.view_html import page
from fedlab_widgets.runs.report.summaries import convergence_summary
from fedlab_widgets.widgets.lab.made_view import MadeView

pytestmark = pytest.mark.filterwarnings("ignore:generating samples")
SMALL = fl.recipe("diffusion-experts").changed(
    task=fl.Points(shape="gaussians", rows=400), partition=fl.ByFeature(clients=2), rounds=2,
    net=fl.FlowNet(hidden=(16,), rows=200, steps=5, router_steps=20), local=fl.FlowMatching(lr=0.05, steps=20))


def normals(name, *shape):
    return seeds.normals(seeds.keys(0, name, 0, 0), torch.Size(shape).numel(), torch.float64).view(shape)


def behind(rows, x, t):
    """The chance [B, R] that each of some rows lies behind x at time t."""
    return (-(x[:, None] - (1 - t[:, None]) * rows).square().sum(2) / (2 * t**2)).softmax(1)


def flow(rows, x, t):
    """The exact flow of some rows: noise - row = (x - row) / t, averaged by these chances."""
    return (x - behind(rows, x, t) @ rows) / t


def exact(rows, owner):
    def experts(x, t):
        velocity = torch.stack([flow(rows[owner == k], x[k], t[k]) for k in range(len(x))])
        return velocity, velocity
    return experts, lambda x, t: behind(rows, x, t) @ torch.nn.functional.one_hot(owner).double()


def test_exact_experts_and_router_give_the_flow_of_all_rows():
    rows, x = normals("rows", 60, 3), normals("x", 200, 3)
    t = torch.linspace(0.01, 1, 200, dtype=torch.float64)[:, None]
    experts, router = exact(rows, torch.arange(60) % 7 % 4)   # of unequal sizes
    assert (mixed(experts, router(x, t), x, t)[0] - flow(rows, x, t)).abs().max() < 1e-10
    assert (mixed(experts, likeliest(router(x, t), 1), x, t)[0] - flow(rows, x, t)).abs().max() > 0.1


def test_two_experts_by_hand():
    """Rows -1 and 1, x = t = 1/2: the experts say (x - row) / t = 3 and -1, the odds are exp(-1 / 0.5) : 1, so the
    flow is 0.1192 * 3 - 0.8808 = -0.5232. Noise ends at the row on its side."""
    experts, router = exact(torch.tensor([[-1.0], [1.0]]).double(), torch.arange(2))
    half = torch.tensor([[0.5]]).double()
    assert float(mixed(experts, router(half, half), half, half)[0]) == pytest.approx(-0.5232, abs=1e-4)
    x, _, who = drawn(experts, router, torch.tensor([[0.7], [-2.0]]).double(), 20, 6.0)
    assert x[:, 0].tolist() == pytest.approx([1, -1]) and who.tolist() == [1, 0]


def test_no_row_runs_away():
    x = drawn(lambda x, t: (-x**3, x), lambda x, t: torch.ones(2, 1), torch.tensor([[3.0], [0.0]]), 20, 6.0)[0]
    assert x.tolist() == [[6], [0]]


def test_the_error_by_hand():
    """Row 2, noise -2, t = 1/4: x = 1, and the way is -4. A net that says x + 3 is 8 off."""
    net = FlowError(*fl.FlowNet().build(torch.Size([1]), 2).children()).requires_grad_(False)
    net.velocity.weight.zero_()
    net.velocity.bias.copy_(torch.tensor([1.0, 3.0]))
    assert net(torch.tensor([[0.25, 2.0, -2.0]]))[0, 0] == 64


def test_lots_and_distances_by_hand():
    """{0, 3} against {0, 1, 2}: thirds and halves cut the mass into 1/3, 1/6, 1/6, 1/3, which move 0, 1, 2, 1."""
    assert sliced_wasserstein(torch.tensor([[0.0], [3.0]]), torch.arange(3.0)[:, None])**2 == pytest.approx(7 / 6)
    assert by_lot(torch.tensor([0.25, 0.0, 0.75]), torch.tensor([0.1, 0.25, 0.99])).argmax(1).tolist() == [0, 2, 2]


def test_the_router_learns_the_exact_chances():
    rows, owner = torch.tensor([[-1.0], [1.0], [1.0], [1.0]]), torch.tensor([0, 1, 1, 1])
    router = learnt_router(toy.plan_of(SMALL).world, rows, owner, 2, 100, torch.tensor(1))
    x, t = torch.tensor([[0.0], [-0.5], [-0.9]]), torch.tensor([[1.0], [0.5], [0.1]])
    assert router(x, t)[:, 0].tolist() == pytest.approx(behind(rows, x, t)[:, 0].tolist(), abs=0.06)


@pytest.fixture(scope="module")
def run(tmp_path_factory):
    return fl.run(SMALL, out=tmp_path_factory.mktemp("experts") / "run", progress=False)


@pytest.mark.slow
def test_experts_learn_without_a_byte(run):
    """An expert has 6 * 16 + 16, 16 * 3 + 3 and 16 * 2 + 2 weights, 197, and says how many rows it stands for."""
    last, test = run.history.iloc[-1], SMALL.task.load().test_x
    assert run.history.bytes_up.sum() == run.history.bytes_down.sum() == 0 and last.gather_bytes == 2 * 198 * 4
    x, y, client = run.samples(200)
    assert sliced_wasserstein(x, test) == pytest.approx(last.sample_distance)
    assert last.sample_precision > precision(normals("noise", 200, 2).float(), test) + 0.1
    assert ((x[:, 0] > 0) == client).float().mean() > 0.9 and ((x.sum(1) > 0) == y).float().mean() > 0.85
    assert not torch.equal(x, run.samples(200, seed=1).x)
    for how in ({"top": 1}, {"route": "lot"}, {"route": "fixed"}, {"pooled": True}):
        assert run.samples(200, **how).x[:, 0].abs().mean() > 0.6


@pytest.mark.slow
def test_the_lab_shows_the_samples_and_speaks_of_them(run):
    panel = MadeView(lambda: SMALL)
    for event in run.events:
        panel.hear(event)
    assert panel.flush() and "After round 2: 200 points" in panel.pictures.value and not panel.flush()
    panel.clear()
    assert panel.flush() and panel.layout.display == "none"
    said = f"{100 * run.history.sample_precision.iloc[-1]:.1f}%"
    assert convergence_summary(SMALL, run.events)[:2] == ("Sample precision", said) and said in run._repr_html_()
    assert run.figure("samples").data.label.unique().tolist() == ["real", "expert 0", "expert 1"]


@pytest.mark.slow
def test_pictures_are_drawn_as_pictures():
    x = torch.tensor([0.0, 1.0]).view(2, 1, 1, 1)
    read = [(1, picture(2 * x.flip(0), torch.zeros(2), x, ()))]
    assert read[0][1].values == ([[99, 0, 0, 0], [0] * 4], [[0, 0, 99, 0], [0] * 4])
    assert page({"samples": read}, numbers=True).count("<image") == 2
    assert len(view_data(read)) == 4 and view_figure(read).data[0].z[0][0] == 99


@pytest.mark.slow
def test_bad_input(run):
    for how, said in (({"rows": 0}, "rows = 0"), ({"seed": -1}, "seed = -1"), ({"hidden": (3,)}, "after training")):
        with pytest.raises(fl.BadInput, match=said):
            run.samples(**how)
    with pytest.raises(fl.BadInput, match="is not a prompt"):
        run.prompt()
    for changes, said in (({"local": "sgd"}, "FlowMatching"), ({"net": "mlp"}, "FlowNet"),
                          ({"partition.clients": 65}, "1 to 64")):
        with pytest.raises(fl.BadInput, match=said):
            toy.plan_of(SMALL.changed(**changes))


@pytest.mark.release
@pytest.mark.parametrize("data", ["moons", "digits"])
def test_against_one_model(data, tmp_path):
    """`wide` makes 8 times the weights; step sizes of the single models were chosen at seed 0."""
    own, wide, lr = {"moons": ({}, 190, 0.03), "digits": ({"task": fl.Digits()}, 260, 0.01)}[data]
    e = fl.recipe("diffusion-experts").changed(**own, **{"evaluate.every": 20})
    alone, test, found = {"partition": fl.IID(clients=1)}, e.task.load().test_x.flatten(1), {}
    ways = {"all": {}, "top 1": {"top": 1, "top_below": 1}, "top 2": {"top": 2, "top_below": 1},
            "pooled": {"pooled": True}, "pooled top 1": {"pooled": True, "top": 1, "top_below": 1},
            **{way: {"route": way} for way in ("lot", "blind", "fixed")}}
    for name, changes, tried in (("clusters", {}, ways), ("at random", {"partition": fl.IID(clients=8)}, [*ways][:2]),
                                 ("one, batch", alone | {"local.batch": 256, "local.lr": lr}, ["all"]),
                                 ("one, large", alone | {"net.hidden": (wide, wide)}, ["all"])):
        for seed in (1, 2, 3):
            run = fl.run(e.changed(seed=seed, **changes), out=tmp_path / f"{name} {seed}", progress=False)
            assert run.history.bytes_up.sum() + run.history.bytes_down.sum() == 0
            for way in tried:
                x = run.samples(4000, **ways[way]).x.flatten(1)
                found.setdefault((name, way), []).append((sliced_wasserstein(x, test), precision(x, test)))
    real = e.task.load().x.flatten(1)
    found["real", ""] = [(sliced_wasserstein(real, test), precision(real, test))]
    for name, each in found.items():
        print(data, *name, "|", ", ".join(f"{d:.3f}" for d, _ in each), "|", ", ".join(f"{p:.0%}" for _, p in each))
    distance, near = ({name: torch.tensor(each)[:, i].mean() for name, each in found.items()} for i in (0, 1))
    assert distance["clusters", "all"] <= 1.1 * distance["one, large", "all"]
    assert distance["clusters", "blind"] >= 2 * distance["clusters", "all"]
    assert near["clusters", "top 1"] > near["at random", "top 1"]


@pytest.mark.slow
def test_top_routing_applies_only_below_its_time(tmp_path):
    run = fl.run(SMALL, out=tmp_path / "run", progress=False)
    dense, never, late, always = (run.samples(50, **how).x for how in (
        {}, {"top": 1, "top_below": 0}, {"top": 1, "top_below": 0.5}, {"top": 1}))
    assert torch.allclose(dense, never, atol=1e-4)
    assert 0 < (late - dense).norm() < (always - dense).norm()


@pytest.mark.release
@pytest.mark.parametrize("seed", [11, 12, 13])
def test_top_1_routing_works_once_the_router_can_tell_the_clusters_apart(seed, tmp_path):
    e = fl.recipe("diffusion-experts").changed(seed=seed, **{"evaluate.every": 20})
    run, test = fl.run(e, out=tmp_path / "run", progress=False), e.task.load().test_x
    dense, late, always = (sliced_wasserstein(run.samples(4000, **how).x, test)
                           for how in ({}, {"top": 1}, {"top": 1, "top_below": 1}))
    print(f"seed {seed}: all experts {dense:.3f}, top 1 below 0.5 {late:.3f}, top 1 throughout {always:.3f}")
    assert late < 0.7 * always
