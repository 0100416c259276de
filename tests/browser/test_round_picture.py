"""The round slider and the round picture in JupyterLab."""

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.slow]

LAB = """import fedlab_widgets as fl
e = fl.Experiment(task=fl.Digits(), partition=fl.Dirichlet(alpha=0.5), rounds=4{more})
lab = fl.Lab(e, out="runs-{name}")
lab"""
KRUM = (", attack=fl.SignFlip(malicious=(2, 7)), aggregate=fl.Krum(), "
        "schedule=fl.Synchronous(sampler=fl.UniformSampler(m=8))")


def trained(notebook, name, code):
    page = notebook(name, [code], width=1366, height=768)
    page.wait_for("b.dataset.state === 'idle'", 120)
    page.takes(0)
    page.button("Start").click()
    page.wait_for("b.dataset.state === 'done'", 180)
    return page


def rewind(page, round):
    page.page.locator(".flb-slider").fill(str(round))
    page.page.locator(".flb-round", has_text=f"Round {round} of").wait_for()


def card(page, key):
    return page.page.locator(f'[data-card="{key}"]')


def test_one_click_shows_the_round_and_the_slider_drives_everything(notebook):
    page = trained(notebook, "picture", LAB.format(more=KRUM, name="picture"))
    page.button("Updates").click()
    arrows = card(page, "updates").locator(".fl-vector")
    arrows.first.wait_for()
    assert arrows.count() == 8 + 2

    rewind(page, 3)
    page.until_in_kernel("lab.board.round == 3")
    accuracy, *cohort = page.kernel("print(lab.run.rows[2]['accuracy'], *[event for event in lab.run.events "
                                    "if hasattr(event, 'cohort')][2].cohort)").split()
    assert page.headline().inner_text() == f"{100 * float(accuracy):.1f}%"
    page.page.locator('.flb-stage[data-round="3"]').wait_for()
    states = []
    for _ in range(10):
        page.page.locator(".flb-scene").press("ArrowRight")
        inspector = page.page.locator(".flb-inspector", has_text=f"Client {len(states)}")
        states.append(inspector.inner_text())
    page.page.keyboard.press("Escape")
    assert [str(i) for i, state in enumerate(states) if "B up" in state] == cohort
    assert sum("rejected" in state for state in states) == 7   # Krum keeps one update
    menu = card(page, "updates").locator(".flb-pick")
    menu.select_option("path")
    card(page, "updates").locator('[data-when="now"]').first.wait_for()
    frames = card(page, "updates").locator('[data-when="now"]').evaluate_all("a => a.map(g => g.dataset.frame)")
    assert set(frames) == {"3"}
    menu.select_option("updates")

    norms = page.kernel("print(*lab.run.figure('round', round=3).data.norm[:8])").split()
    arrows.first.locator("path").last.hover(force=True)
    read = card(page, "updates").locator(".flb-reading .flb-read").inner_text()
    assert any(f"norm {float(norm):.3g}," in read for norm in norms) and "cosine" in read and "weight" in read

    page.button("Updates").click()
    card(page, "updates").wait_for(state="hidden")
    total = float(page.kernel("h = lab.run.history[:3]; print(h.bytes_up.sum() + h.bytes_down.sum())"))
    assert page.headline("communication").inner_text().split()[0] == f"{total / 1e3:.0f}"
    rewind(page, 4)
    page.until_in_kernel("lab.board.round is None")
    assert not page.broken and not page.outside


@pytest.mark.release
def test_a_reopened_run_can_be_rewound_with_its_decision_boundary(notebook):
    code = """import fedlab_widgets as fl
run = fl.run(fl.Experiment(task=fl.Points(), partition=fl.IID(clients=4), rounds=6), "runs-plane", progress=False)
lab = fl.Lab(round_picture=True)
lab.open_run(fl.open_run(run.path))
lab"""
    page = notebook("plane", [code], width=1366, height=768)
    page.page.locator('.flb-plane[data-round="6"]').wait_for(state="attached", timeout=180_000)
    page.picture("own")
    last = page.page.locator(".flb-plane figure canvas").evaluate("canvas => canvas.toDataURL()")
    rewind(page, 1)
    page.page.locator('.flb-plane[data-round="1"]').wait_for()
    assert page.page.locator(".flb-plane figure canvas").evaluate("canvas => canvas.toDataURL()") != last
    page.button("Updates").click()
    card(page, "updates").locator(".flb-about", has_text="Round 1.").wait_for()
    assert card(page, "updates").locator(".fl-vector").count() == 4 + 2
    assert not page.broken


@pytest.mark.release
@pytest.mark.parametrize("task", ["Digits", "Points"])
def test_beside_a_lessons_settings_the_picture_is_large_enough(notebook, task):
    page = trained(notebook, f"lesson-{task}", f"""import fedlab_widgets as fl
lab = fl.Lab(fl.Experiment(task=fl.{task}(), partition=fl.IID(clients=6), attack=fl.SignFlip(), rounds=4),
             show=("attack", "aggregate"), round_picture=True, out="runs-lesson")
lab""")
    picture = page.page.locator(".flb-inside svg:has(.fl-vector)")
    picture.scroll_into_view_if_needed()
    box = picture.bounding_box()
    assert box["width"] > 230 and box["height"] > 150
