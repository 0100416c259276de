"""A saved page, opened from its file without a kernel or a network; and the lab's buttons that save one."""


import re

import numpy as np
import pandas as pd
import pytest

import fedlab_widgets as fl

expect = pytest.importorskip("playwright.sync_api").expect
pytestmark = [pytest.mark.browser, pytest.mark.slow]
QUICK = fl.Experiment(task=fl.TwoGaussians(), net=fl.Logistic(), partition=fl.IID(clients=5), rounds=6)
ATTACK = fl.SignFlip(malicious=(0,), scale=8)
MARKUP = """</script><img src=x onerror="window.ran=1">'&amp;<!--"""
LONG = 120_000


class Saved:
    """An open page. `troubles` has its requests, script errors and violations of its policy."""

    def __init__(self, page, path):
        self.page, self.board, self.troubles = page, page.locator(".flb"), []
        page.on("request", lambda asked: asked.url == path.as_uri() or self.troubles.append(asked.url))
        page.on("pageerror", lambda error: self.troubles.append(error))
        page.on("console", lambda said: said.type == "error" and self.troubles.append(said.text))
        page.goto(path.as_uri())
        page.locator("main[data-shown] .flb[data-n]").wait_for()
        self.drawn()

    def drawn(self):
        self.page.evaluate("() => new Promise(done => requestAnimationFrame(() => requestAnimationFrame(done)))")

    def menu(self, name):
        return self.page.get_by_label(name, exact=True)

    def choose(self, name, option):
        self.menu(name).select_option(label=option)
        self.drawn()

    def chosen(self, name):
        return self.menu(name).locator("option:checked").text_content()

    def open(self, card):
        self.page.locator(f"[data-tile={card}]").click()

    def value(self, card="convergence"):
        return self.page.locator(f"[data-tile={card}] strong").text_content()


@pytest.fixture
def opened(chromium):
    pages = []

    def open_(path, width=1300, **how):
        context = chromium.new_context(viewport={"width": width, "height": 800}, offline=True, **how)
        pages.append(Saved(context.new_page(), path))
        return pages[-1]

    yield open_
    for saved in pages:
        saved.page.context.close()
    assert [trouble for saved in pages for trouble in saved.troubles] == []


@pytest.fixture(scope="module")
def results(tmp_path_factory):
    axes = {"aggregate": {"Mean": "mean", "Median": "median"}, "attack": {"Flip": ATTACK, "None": None}}
    return fl.sweep(QUICK, axes, seeds=2, out=tmp_path_factory.mktemp("saved") / "sweep", workers=1, progress=False)


@pytest.fixture(scope="module")
def file(results):
    return results.save_page(results.path / "sweep.html")


def accuracy(results, aggregate, attack, seed=0):
    return 100 * results.data.set_index(["aggregate", "attack", "seed"]).accuracy[aggregate, attack, seed]


def change(before, after):
    """How the sentence states it. One that is too small to tell has no size."""
    size = abs(after - before)
    return re.compile(f"accuracy (rose|fell) by {size:.1f} points" if size > 0.5 else "in accuracy|accuracy hardly")


def test_the_menus_show_each_run_and_the_grey_line_follows(opened, results, file):
    saved = opened(file)
    for attack, seed in (("Flip", 0), ("None", 0), ("Flip", 1)):
        saved.choose("Attack", attack)
        saved.choose("Random seed", str(seed))
        own, other = (accuracy(results, rule, attack, seed) for rule in ("Median", "Mean"))
        assert saved.value() == f"{own:.1f}%"
        expect(saved.page.locator(".flb-against")).to_contain_text(change(other, own))
        expect(saved.board).to_have_attribute("data-others", "6")
    saved.choose("Compare with", "Aggregator: Mean, Attack: None, Random seed: 0")
    own, other = accuracy(results, "Median", "Flip", 1), accuracy(results, "Mean", "None")
    expect(saved.page.locator(".flb-against")).to_contain_text(change(other, own))
    saved.choose("Compare with", "Nothing")
    expect(saved.board).to_have_attribute("data-others", "")
    assert saved.page.locator(".flb-advice button:visible").count() == 0


def test_the_criterion_and_the_plot_stay_when_the_run_changes(opened, results, file):
    saved = opened(file)
    saved.open("disparity")
    saved.menu("Fairness criterion").select_option("opportunity")
    rates = saved.page.locator("[data-plot=rates] svg[role=img]")
    expect(rates).to_contain_text("Which actual positives")
    expect(rates).to_contain_text("Mean")
    at_the_end = rates.get_attribute("aria-label")
    saved.page.get_by_role("slider").fill("1")
    expect(rates).not_to_have_attribute("aria-label", at_the_end)
    saved.page.get_by_role("slider").fill("6")
    saved.choose("Compare with", "Nothing")
    expect(rates).not_to_contain_text("Mean")
    saved.open("convergence")
    saved.page.locator("[data-card=convergence] .flb-pick").select_option("loss")
    saved.choose("Attack", "None")
    gap = results.data.set_index(["aggregate", "attack", "seed"]).opportunity_gap["Median", "None", 0]
    assert f"{100 * gap:.1f}" in saved.value("disparity")
    expect(saved.page.locator(".flb-criterion")).to_have_value("opportunity")
    expect(saved.page.locator("[data-card=convergence]")).to_have_attribute("data-plot", "loss")


def test_the_slider_and_the_round_picture_stay_when_the_run_changes(opened, results, file):
    saved = opened(file)
    saved.page.get_by_role("slider").fill("2")
    saved.page.get_by_role("button", name="Updates", exact=True).click()
    folders, picture = results.data.set_index(["aggregate", "attack", "seed"]).folder, []
    for attack in ("None", "Flip", "None"):
        saved.choose("Attack", attack)
        history = fl.open_run(results.path / folders["Median", attack, 0]).history
        assert saved.value() == f"{100 * history.accuracy[1]:.1f}%"
        expect(saved.board).to_have_attribute("data-round", "2")
        picture.append(saved.page.locator("[data-plot=updates] .fl-vector").all_text_contents())
    assert len(picture[0]) > 5 and picture[0] == picture[2] != picture[1]


@pytest.mark.release
def test_missing_failed_and_unfinished_runs_and_other_data(opened, tmp_path):
    def broken(model, loader, client):
        raise ValueError

    with pytest.raises(ValueError):
        fl.run(QUICK.changed(local=broken), tmp_path / "failed", progress=False)
    runs = [fl.run(QUICK, tmp_path / "plain", progress=False),
            fl.run(QUICK.changed(aggregate="median", attack=ATTACK), tmp_path / "stopped", progress=False,
                   on_round=lambda result: result.round == 3),
            fl.run(QUICK.changed(task=fl.Digits()), tmp_path / "digits", progress=False),
            fl.open_run(tmp_path / "failed")]
    chips = opened(fl.compare(runs).save_page(tmp_path / "chips.html"))
    for i, (rounds, others) in enumerate((("6", "3,0"), ("3", "6,0"), ("6", ""), ("0", "6,3"))):
        chips.page.locator(".flb-name").select_option(f'["select",{i}]')
        expect(chips.board).to_have_attribute("data-others", others)
        expect(chips.board).to_have_attribute("data-n", rounds)

    runs += [fl.run(QUICK.changed(seed=seed), tmp_path / str(seed), progress=False) for seed in (1, 2, 3)]
    saved = opened(fl.compare(runs).save_page(tmp_path / "a.html"))
    status = saved.page.locator(".flp-status")
    expect(saved.board).to_have_attribute("data-others", "")   # it opens with other data than the first run's
    expect(status).not_to_be_empty()
    saved.choose("Aggregator", "Median")
    assert saved.chosen("Attack") == "Sign flipping"
    expect(status).to_contain_text("Attack: Sign flipping")
    expect(saved.board).to_have_attribute("data-n", "3")
    saved.choose("Local training", "broken")
    expect(saved.board).to_have_attribute("data-state", "failed")
    expect(saved.board).to_have_attribute("data-n", "0")
    saved.page.get_by_role("button", name="Updates", exact=True).click()
    saved.drawn()
    expect(saved.board).not_to_contain_text("Start")


def test_users_text_stays_text(opened, tmp_path):
    rng = np.random.default_rng(0)
    frame = pd.DataFrame({"x": rng.normal(size=400)} | {
        column: rng.choice([f"{MARKUP}{column}{i}" for i in (0, 1)], 400) for column in ("y", "group", "site")})
    task = fl.from_frame(frame, outcome="y", sensitive="group", client="site", name=MARKUP)
    base = fl.Experiment(task=task, net=fl.Logistic(), rounds=2)
    results = fl.sweep(base, {"local.lr": {MARKUP: 0.1, f"{MARKUP}2": 0.2}}, 1, tmp_path / "sweep", progress=False)
    first, second = (fl.open_run(results.path / folder) for folder in results.data.folder)
    second.tell(title=MARKUP)
    for path in (results.save_page(tmp_path / "a.html", MARKUP), second.save_page(tmp_path / "b.html"),
                 fl.compare({MARKUP: first, "b": second}).save_page(tmp_path / "c.html", MARKUP)):
        saved = opened(path)
        assert saved.page.title() == saved.page.locator("h1").text_content() == MARKUP
        saved.open("disparity")
        for text in (".flp-settings", "[data-card=disparity] .flb-note"):
            expect(saved.page.locator(text)).to_contain_text(MARKUP)
        saved.page.get_by_role("button", name="Updates", exact=True).click()
        for key in ("updates", "convergence", "disparity", "communication"):
            menu = saved.page.locator(f"[data-card={key}] .flb-pick")
            if key != "updates":
                saved.open(key)
            saved.drawn()
            entries = menu.locator("option:not([value=save], [value^=axis])")
            for entry in entries.evaluate_all("all => all.map(option => option.value)"):
                if menu.locator(f"[value={entry}]").count():
                    menu.select_option(entry)
                saved.drawn()
                assert saved.page.locator("img").count() == 0
        saved.page.locator(".flb-scene:visible").press("Home")
        expect(saved.page.locator(".flb-inspector")).to_contain_text(MARKUP[:30])
        assert saved.page.evaluate("window.ran") is None
    saved.page.locator(".flb-earlier").select_option('["pin",0,true]')
    expect(saved.page.locator(".flb-against")).to_contain_text(MARKUP)


def test_the_policy_forbids_requests(opened, file):
    saved = opened(file)
    assert saved.troubles == []
    blocked = saved.page.evaluate("""() => new Promise(done => {
        document.addEventListener('securitypolicyviolation', event => done(event.effectiveDirective));
        fetch('data:,x').catch(() => {}); })""")
    assert blocked == "connect-src"
    saved.drawn()
    saved.troubles = []


@pytest.mark.parametrize(("theme", "width"), [("dark", 1300), ("light", 360)])
def test_it_follows_the_theme_and_fits_the_window(opened, file, theme, width):
    saved = opened(file, width, color_scheme=theme)
    expect(saved.board).to_have_attribute("data-theme", theme)
    background = saved.page.evaluate("getComputedStyle(document.body).backgroundColor")
    assert (background == "rgb(255, 255, 255)") == (theme == "light")
    assert saved.page.evaluate("document.documentElement.scrollWidth") <= width
    saved.page.get_by_role("button", name="Updates", exact=True).click()
    expect(saved.page.locator("[data-plot=updates] .fl-vector").first).to_be_attached()


@pytest.mark.release
def test_the_labs_three_buttons_save_pages(notebook, opened, tmp_path):
    page = notebook("share", ["import fedlab_widgets as fl\nlab = fl.Lab(fl.Experiment(task=fl.TwoGaussians(), "
                              "net=fl.Logistic(), rounds=2), out='runs-share')\nlab"])

    def download(name):
        page.button("Save as interactive page").click(timeout=LONG)
        with page.page.expect_download(timeout=LONG) as started:
            page.page.get_by_role("link", name=name).click(timeout=LONG)
        started.value.save_as(tmp_path / name)
        return opened(tmp_path / name)

    page.button("Start").wait_for(timeout=LONG)
    page.takes(0)
    page.button("Start").click()
    page.wait_for("b.dataset.state === 'done'")
    page.open_page("Export")
    expect(download("run.html").board).to_have_attribute("data-n", "2")
    page.button("Start").click()
    page.wait_for("b.dataset.run === '2' && b.dataset.state === 'done'")
    page.open_page("Runs")
    for row in (0, 1):
        page.page.locator(".flr tbody input").nth(row).click(timeout=LONG)
        expect(page.page.locator(".flr-bar")).to_contain_text(("is ticked", "2 runs")[row], timeout=LONG)
    expect(download("comparison.html").board).to_have_attribute("data-others", "2")
    page.replace("fl.SweepPanel(lab.experiment, {'method': ['fedavg', 'fedprox']}, seeds=1, out='runs-share/methods')")
    page.button("Start").click(timeout=LONG)
    page.page.get_by_text("All runs have ended").wait_for(timeout=LONG)
    expect(download("sweep.html").menu("Method").locator("option")).to_have_count(2)
    assert not page.broken and not page.outside
