"""What does the server see? The pictures stand in view, and a defence is one tick."""

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.release]
BELOW = """() => { const end = document.querySelector('.jp-WindowedPanel-outer').getBoundingClientRect().bottom;
    const images = [...document.querySelectorAll('.fl-strip img')];
    return Math.max(...images.map(i => i.getBoundingClientRect().bottom - end)); }"""
ALIKE = "() => [...document.querySelectorAll('.fl-strip tr:last-child td')].map(c => Number(c.textContent))"
# The strip is a widget of its own: it may still show an earlier round when the board says "done".
COMPLETE = f"""() => document.querySelector('.fl-strip thead th:last-child')?.textContent === '3'
    && ({ALIKE})().every(Number.isFinite) && [...document.querySelectorAll('.fl-strip img')].every(i => i.complete)"""


def test_a_picture_comes_back_until_a_defence_is_ticked(notebook):
    page = notebook("server-view", ["import fedlab_widgets as fl\nlab = fl.Lab(out='runs-server')\nlab"], width=1366,
                    height=768)
    page.command("filebrowser:activate")
    page.wait_for("b.dataset.seq >= 0")
    page.takes(0)
    page.kernel("import os; os.environ['FEDLAB_ROUNDS'] = '3'")
    page.example("What does the server see?")
    page.wait_for(f"b.dataset.state === 'done' && ({COMPLETE})()", 180)
    undefended, first = page.page.evaluate(ALIKE), page.data()["run"]
    assert len(undefended) == 3 and min(undefended) > 20
    page.wait_for(f"({BELOW})() <= 0")
    defence = page.page.get_by_role("checkbox", name="Secure aggregation")
    defence.click()
    page.wait_for(f"b.dataset.run > {first} && b.dataset.state === 'done' && ({COMPLETE})()"
                  f" && String(({ALIKE})()) !== String({undefended})", 180)
    assert max(page.page.evaluate(ALIKE)) < 15 and defence.is_checked()
