"""Jupyter's server closes the connection on a message above 10 MiB, so files are sent in pieces."""

import hashlib

import pytest

expect = pytest.importorskip("playwright.sync_api").expect
expect.set_options(timeout=120_000)
pytestmark = [pytest.mark.browser, pytest.mark.slow]
CELL = "import fedlab_widgets as fl\nlab = fl.Lab(fl.Experiment(task=fl.Points()))\nlab"
DIGEST = "import hashlib; print(hashlib.sha256(lab.form.upload.chooser.files.uploads[0][0]).hexdigest())"


def test_a_large_file_loads_a_huge_one_is_refused_and_the_page_goes_on(notebook, tmp_path):
    large, huge, small = (tmp_path / f"{name}.csv" for name in ("large", "huge", "small"))
    large.write_text("number,note\n" + "".join(f"{i},{'ab'[i % 2] * 700}\n" for i in range(20_000)))
    small.write_text("age,ill\n30,no\n40,yes\n")
    with huge.open("wb") as file:
        file.truncate(300 * 10**6)
    page = notebook("large-upload", [CELL], width=1366, height=768)
    page.set("Dataset", "Your file…")
    for path, text in ((large, "large.csv: 20,000 rows"), (huge, "300.0 MB"), (small, "small.csv: 2 rows")):
        with page.page.expect_file_chooser() as chooser:
            page.button("Choose a file.*").click()
        chooser.value.set_files(path)
        expect(page.page.locator(".fl-your-file")).to_contain_text(text)
        if path != huge:
            assert page.kernel(DIGEST).strip() == hashlib.sha256(path.read_bytes()).hexdigest()
    assert not page.broken
