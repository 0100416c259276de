"""From an uploaded table of clicks to recommendations."""

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.release]


def test_a_file_is_uploaded_and_trained_with_two_methods(notebook, tmp_path):
    lines = [f"u{user:02},{(user // 4 + i) % 14 * 4 + user % 4}" for user in range(40) for i in range(10)]
    (tmp_path / "clicks.csv").write_text("\n".join(["user,item", *lines]))
    page = notebook("recommend", ["import fedlab_widgets as fl\nlab = fl.Lab(out='runs-recommend')\n"
                                  "lab.bar.speed.value = 0.0\nlab"], width=1366, height=1200)
    page.board().wait_for(timeout=120_000)
    page.choose("Your file…")
    with page.page.expect_file_chooser() as chooser:
        page.button("Choose a file.*").click()
    chooser.value.set_files(tmp_path / "clicks.csv")
    page.page.get_by_role("combobox", name="Item column").select_option(label="item")
    page.page.get_by_text("Each user is a client.").wait_for()
    page.button("Use these data").click()
    page.page.locator(".fl-your-file").wait_for(state="detached")
    page.button("Start").click()
    page.wait_for("b.dataset.state === 'done'")
    page.page.get_by_text("Most popular items").first.wait_for()
    page.choose("G-Rank")
    page.until_in_kernel("lab.experiment.name == 'g-rank'")
    page.button("Start").click()
    page.page.get_by_text("Central log").first.wait_for(timeout=120_000)
    page.wait_for("b.dataset.state === 'done'")
    assert page.kernel("print(lab.run.experiment.name, len(lab.run.recommend('u01', 3)))").split() == ["g-rank", "3"]
