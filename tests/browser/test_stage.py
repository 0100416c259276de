"""The stage, the chips and the comparison of runs: in the lab, after a reload, and on a saved page. One kernel."""

import json
from uuid import uuid4

import pytest

from .page import FED_BOARD, RUN_NAME

expect = pytest.importorskip("playwright.sync_api").expect
expect.set_options(timeout=120_000)
pytestmark = [pytest.mark.browser, pytest.mark.slow]
SMALL = "fl.Experiment(task=fl.TwoGaussians(), net=fl.Logistic(), partition=fl.Dirichlet(clients=5), rounds=6)"
MARKUP = '<img src=x onerror="window.ran=1">&amp;'
# After round r, a run's accuracy is 50% + r * slope.
BOARD = FED_BOARD + """board = FedBoard()
def record(name, slope, rounds):
    board.begin(name, [], rounds, 0.5, ["all"])
    board.say("running", "", 0.0)
    for r in range(1, rounds + 1):
        board.add(dict(round=r, bytes_up=1000, accuracy=0.5 + r * slope))
    board.say("done", "done", 1.0)
    board.flush()
"""
OLD_SNAPSHOT = """import json, struct
record("Before", 0.01, 5)
record("After", 0.03, 4)
end = 4 + struct.unpack_from("<I", board.snapshot)[0]
new = json.loads(board.snapshot[4:end])
old = {key: new[key] for key in ("op", "seq", "columns", "n", "ghosts", "say")}
for key, run in (("run", new["run"]), ("ghost", new["others"][0])):
    old[key] = {k: v for k, v in run.items() if k not in ("name", "place", "style", "against", "n",
                                                             "relation", "results")}
head = json.dumps(old).encode()
board.snapshot = struct.pack("<I", len(head)) + head + board.snapshot[end:]
board.send = lambda *_: None
board"""


@pytest.fixture
def page(shared_page):
    shared_page.page.set_viewport_size({"width": 1366, "height": 768})
    shared_page.page.evaluate("() => window.jupyterapp.shell.collapseLeft()")
    yield shared_page
    assert not shared_page.broken and not shared_page.outside


def show(page, code):
    page.replace(code)
    page.wait_for("true")
    return page.page.locator


def open_lab(page, arguments=SMALL):
    """In a folder of its own, so that it does not take over the runs of the test before."""
    find = show(page, f"import fedlab_widgets as fl\nlab = fl.Lab({arguments}, out='runs-{uuid4()}')\nlab")
    find(".fls[aria-busy=false]").wait_for(timeout=120_000)
    page.wait_for("b.querySelector('.flb-stage').targets.length")
    page.takes(0)
    return find


def train(page, runs=1):
    """Press Start; the accuracy after each round, as the board writes it."""
    before = int(page.data()["run"])
    page.button("Start").click()
    page.wait_for(f"b.dataset.run >= {before + runs} && b.dataset.state === 'done'", 180)
    return page.kernel("await lab.wait(120)\nprint(*(f'{row[\"accuracy\"]:.1%}' for row in lab.run.rows))").split()


def drag(page, slider, share):
    """Drag a slider to a share of its width, and keep the button down."""
    page.settle()
    slider.hover()
    box = slider.bounding_box()
    page.page.mouse.down()
    page.page.mouse.move(box["x"] + share * box["width"], box["y"] + box["height"] / 2, steps=4)
    return box


def test_the_partition_slider_changes_the_stage_before_training(page):
    find = open_lab(page)
    before = find(".flb-scene").inner_html()
    drag(page, find(".fls input[type=range]"), 1.05)
    expect(find(".flb-scene")).not_to_have_js_property("innerHTML", before)   # while the button is still down
    page.page.mouse.up()
    page.until_in_kernel("lab.experiment.partition.alpha == 100 and lab.run is None")
    sizes = page.kernel("from fedlab_widgets.widgets.state.settings.partition_preview import Preview\n"
                        "print(Preview.of(lab.experiment).sizes.tolist())")
    for client, size in enumerate(json.loads(sizes)):
        page.client(client)
        expect(find(".flb-inspector")).to_contain_text(f"{size:,} samples")


@pytest.mark.parametrize(("clients", "excluded", "malicious"), [
    (5, 1, 3), pytest.param(1000, 437, 999, marks=pytest.mark.release)])
def test_clicks_inspect_clients_and_set_their_roles(page, clients, excluded, malicious):
    find = open_lab(page, f"fl.Experiment(partition=fl.IID(clients={clients}))")
    page.kernel("before = lab.experiment")
    page.client(excluded)
    expect(find(".flb-inspector strong")).to_have_text(f"Client {excluded}")
    page.kernel("assert lab.experiment == before")
    page.client(excluded, "Excluded")
    page.client(malicious, "Malicious")
    page.kernel(f"assert set(range({clients})) - set(lab.experiment.schedule.clients) == {{{excluded}}}\n"
                f"assert lab.experiment.attack.malicious == ({malicious},)")
    for client in (excluded, malicious):
        page.client(client, "Participates")
    page.kernel("assert lab.experiment == before")
    page.client(-1)
    expect(find("[data-plot=updates]")).to_be_visible()
    page.client(-1)
    expect(find("[data-plot=updates]")).to_be_hidden()


def test_the_keyboard_does_the_same(page):
    clients = 1000
    find = open_lab(page, f"fl.Experiment(partition=fl.IID(clients={clients}))")
    roles, tenth = ["included"] * clients, clients // 10
    find(".flb-scene").focus()
    for keys, client, role in (("ArrowRight x", 0, "excluded"), ("PageDown m", tenth, "malicious"),
                               ("End ArrowLeft x", clients - 2, "excluded"), ("Home p", 0, "included")):
        for key in keys.split():
            page.page.keyboard.press(key)
        roles[client] = role
        page.roles(*roles)
        expect(find(".flb-inspector strong")).to_have_text(f"Client {client}")
    page.kernel(f"assert lab.experiment.attack.malicious == ({tenth},)")
    page.page.keyboard.press("Escape")
    expect(find(".flb-inspector")).to_be_hidden()
    expect(find(".flb-scene")).to_be_focused()
    page.button("Updates").press("Enter")
    expect(find("[data-plot=updates]")).to_be_visible()
    expect(find(".jp-CodeCell")).to_have_count(1)   # in the notebook, X cuts a cell and M makes it Markdown


def test_the_stage_and_all_plots_follow_the_round_slider(page):
    find = open_lab(page, "fl.Experiment(rounds=5, schedule=fl.Synchronous(sampler=fl.UniformSampler(m=4)))")
    accuracy = train(page)
    redundant, uploaded, cohorts = json.loads(page.kernel(
        "h = lab.run.history\nprint([h.redundant.tolist(), h.bytes_up.cumsum().tolist(),"
        "[list(event.cohort) for event in lab.run.events if hasattr(event, 'cohort')]])"))
    for i in (1, 3, 0, 4):
        find(".flb-slider").fill(str(i + 1))
        expect(find(".flb-stage")).to_have_attribute("data-round", str(i + 1))
        expect(find(".flb-scene text.ink:not(.large)")).to_have_text([str(client) for client in sorted(cohorts[i])])
        expect(page.headline()).to_have_text(accuracy[i])
        page.picture("disparity", "rates")
        expect(find("[data-plot=rates] svg[role=img]")).to_contain_text(f"redundant: {redundant[i]:.4f} bits")
        page.picture("disparity", "disparity")
        expect(find(".flb-legend [data-name=redundant] b")).to_have_text(f"{redundant[i]:.3f}")
        page.picture("communication", "communication")
        expect(find(".flb-legend [data-name=upload] b")).to_have_text(f"{uploaded[i] / 1e3:.3g} kB")
    find(".flb-slider").press("ArrowLeft")
    expect(find(".flb-stage")).to_have_attribute("data-round", "4")


@pytest.mark.release
@pytest.mark.parametrize("slider", [".fls input[type=range]", ".flb-slider"])
def test_a_conflict_does_not_move_a_slider_that_is_held(page, slider):
    find = open_lab(page)
    page.set("Privacy", "Central DP")
    train(page)
    page.page.set_viewport_size({"width": 1366, "height": 1200})   # where the board does not shrink to make room
    box = drag(page, find(slider), 0.4)
    find(".fls[aria-busy=false]").wait_for()
    page.kernel("lab.setup.handle(dict(op='set', key='aggregate', value='krum'))")
    expect(find(".fls-conflict")).not_to_be_empty()
    page.settle()
    held = find(slider).bounding_box()
    page.page.mouse.up()
    assert held == box
    expect(find(".fls-conflict")).to_be_in_viewport(ratio=0.99)


@pytest.mark.release
def test_a_setting_chip_is_edited_removed_and_restored(page):
    find = open_lab(page, "fl.Experiment(rounds=7).changed(**{'local.lr': 0.03})")
    rounds, rate = (find(".fls-chip", has_text=text).locator("button") for text in ("rounds", "Learning rate"))
    rounds.first.click()
    expect(find("[data-key=rounds] input")).to_be_focused()
    page.set("Rounds", 9)
    expect(rounds.first).to_have_text("9 rounds")
    rate.last.press("Enter")
    expect(rate).to_have_count(0)
    expect(rounds.first).to_be_focused()
    page.kernel("assert lab.experiment == fl.Experiment(rounds=9)")
    page.button("Undo").click()
    rate.first.click()
    expect(find("[data-key='local.lr'] input")).to_be_focused()
    expect(find("[data-key='local.lr'] input")).to_have_value("0.03")


@pytest.mark.release
def test_a_run_is_selected_renamed_and_removed(page):
    find = open_lab(page)
    first = train(page)
    names = find(RUN_NAME)
    page.set("Rounds", 3)
    train(page)
    expect(find(".flb-against")).to_contain_text("round 3 against round 6")   # at their ends
    page.other_runs("This run", "Rename")
    find(".flb-runs input").fill(MARKUP)
    page.page.keyboard.press("Enter")
    expect(names).to_have_text(MARKUP)
    page.kernel("second = lab.run.path")
    page.other_runs("Show", "6 rounds")
    page.wait_for("b.dataset.n === '6' && b.dataset.others === '3'")
    expect(page.headline()).to_have_text(first[-1])
    expect(find("[data-key=rounds] input")).to_have_value("6")
    expect(find("[data-card=convergence] .flb-legend")).to_contain_text(MARKUP[:10])
    assert not find(".fedlab-lab img").count() and page.page.evaluate("window.ran") is None
    find(".flb-name").press("Delete")
    expect(names).to_have_text(MARKUP)
    page.other_runs("This run", "Remove")
    expect(names).to_have_text("+ Baseline")
    page.wait_for("b.dataset.n === '0' && b.dataset.others === ''")
    page.kernel(f"assert fl.open_run(second).about.title == {MARKUP!r}")


def test_a_snapshot_of_an_earlier_release_is_drawn(page):
    find = show(page, BOARD + OLD_SNAPSHOT)
    page.wait_for("b.dataset.n === '4' && b.dataset.others === '5' && b.dataset.seq === '-1'")
    expect(find(".flb-runs select > option")).to_have_text(["After", "Before"])
    expect(find(".flb canvas:visible")).to_have_count(4)


@pytest.mark.release
def test_start_stays_in_sight_beneath_all_settings_in_a_narrow_window(page):
    page.page.set_viewport_size({"width": 800, "height": 768})
    find = open_lab(page)
    page.button("All settings").click()
    find(".fl-section").first.click()
    find(".fedlab-lab").evaluate("lab => lab.scrollIntoView()")
    page.settle()
    expect(page.button("Start")).to_be_in_viewport(ratio=0.99)
    assert find(".fedlab-lab").evaluate("lab => lab.scrollWidth <= lab.clientWidth")


@pytest.mark.release
def test_the_saved_page_has_the_stage_the_slider_and_the_baseline(page, chromium, tmp_path):
    find = open_lab(page, f"{SMALL}.changed(attack=fl.SignFlip(malicious=(2,)), aggregate=fl.Krum(f=1))")
    baselines = find(".flb-name optgroup").last.locator("option")
    page.other_runs("Train a baseline first", baselines.first.text_content())
    accuracy = train(page, runs=2)
    page.open_page("Export")
    page.button("Save as interactive page").click()
    with page.page.expect_download(timeout=120_000) as download:
        page.page.get_by_role("link", name="run.html").click(timeout=120_000)
    download.value.save_as(tmp_path / "run.html")
    with chromium.new_context(offline=True) as context:
        saved = context.new_page()
        saved.goto((tmp_path / "run.html").as_uri())
        expect(saved.locator(".flb")).to_have_attribute("data-others", "6")
        selected, baseline = saved.locator(".flb-runs select > option").all_text_contents()
        assert find(RUN_NAME).text_content().startswith(selected)
        expect(find(".flb-earlier option").first).to_contain_text(baseline)
        for each in (find, saved.locator):
            each(".flb-slider").fill("2")
            expect(each(".flb-stage")).to_have_attribute("data-round", "2")
            expect(each("[data-tile=convergence] strong")).to_have_text(accuracy[1])
        assert saved.locator(".flb-scene").inner_html() == find(".flb-scene").inner_html()
        saved.locator(".flb-scene").press("End")
        expect(saved.locator(".flb-inspector strong")).to_have_text("Client 4")
        expect(saved.locator(":is(.flb-inspector, .flb-buttons) button:visible")).to_have_text(["×"])


@pytest.mark.release
def test_a_reload_restores_the_stage_the_chips_and_the_slider(page):
    find = open_lab(page)
    train(page)
    page.client(2, "Malicious")
    train(page)
    find(".flb-slider").fill("3")
    expect(find(".flb-stage")).to_have_attribute("data-round", "3")
    page.until_in_kernel("lab.board.round == 3")
    chips, scene = find(".fls-chip, .flb-run"), find(".flb-scene > svg > g")
    texts, drawn = chips.all_text_contents(), [layer.inner_html() for layer in scene.all()]
    page.save()
    page.ready()
    page.wait_for("b.dataset.seq >= 0 && b.dataset.others === '6'")
    expect(find(".flb-slider")).to_have_value("3")
    expect(find(".flb-stage")).to_have_attribute("data-round", "3")
    expect(chips).to_have_text(texts)
    assert [layer.inner_html() for layer in scene.all()] == drawn
