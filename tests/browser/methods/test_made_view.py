"""Generated samples and a prompt are the large picture, and cover neither the stage nor the tiles."""

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.release]


def overlap(a, b):
    return all(a[at] + a[size] > b[at] + 1 and b[at] + b[size] > a[at] + 1
               for at, size in (("x", "width"), ("y", "height")))


def test_what_a_model_makes_is_shown(notebook):
    shown = notebook("made", ["import fedlab_widgets as fl; lab = fl.Lab(); lab"], width=1366, height=768)
    page, made = shown.page, shown.page.locator(".fl-made")
    shown.button("Start").wait_for(timeout=120_000)
    for name, method, changes, last in (("points", "diffusion-experts", "rounds=3", "After round 3: 400 points"),
                                        ("digits", "diffusion-experts", "rounds=2, task='digits'", "2: drawn above"),
                                        ("prompt", "dp-opt", "rounds=30", "After round 30: leader")):
        shown.kernel(f"lab.form.settings.load(fl.recipe('{method}').changed({changes}))")
        shown.button("Start").click()
        made.get_by_text(last).wait_for(timeout=180_000)
        for look, width in (("Dark", 760), ("Light", 1366)):
            shown.command("apputils:change-theme", theme=f"JupyterLab {look}")
            page.set_viewport_size({"width": width, "height": 768})
            shown.settle()
            made.scroll_into_view_if_needed()
            for other in (".flb-stage", ".flb-tiles"):
                assert not overlap(page.locator(other).bounding_box(), made.bounding_box()), (name, width, other)
    assert " has a " in made.inner_text() and not shown.broken
