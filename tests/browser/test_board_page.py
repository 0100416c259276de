"""The board in a real JupyterLab and a real chromium: growth, gaps, themes, keys, width."""

import json
import re

import pytest

from fedlab_widgets.widgets.kit.explain import STATIC

from .page import FED_BOARD, POLLING, RUN

pytestmark = [pytest.mark.browser, pytest.mark.slow]

CELL = FED_BOARD + '''
import math, threading, time
board = FedBoard()
CLIENTS = [dict(client=i, held_out=827 - 90 * i, groups=[500 - 70 * i, 327 - 20 * i], liar=False) for i in range(8)]

def begin(title, rounds=30, groups=("Male", "Female"), clients=CLIENTS, **more):
    board.begin(title, clients, rounds, 0.759, list(groups), **more)

def row(r, up=0.0, groups=True, private=False, clients=8):
    each = [0.80 + up + 0.05 * (1 - math.exp(-r / 6)) - 0.012 * i + 0.006 * math.sin(r * (i + 2))
            for i in range(clients)]
    out = dict(round=r, accuracy=0.70 + up + 0.15 * (1 - math.exp(-r / 5)), client_accuracy=each,
               loss=0.6 * math.exp(-r / 20), mean_client=sum(each) / len(each),
               worst_client=min(each), best_client=max(each), bytes_up=410_000,
               bytes_down=410_000 + 90_000 * (r % 3), seconds=0.21 + 0.05 * (r % 2))
    if groups:
        grow = 1 - math.exp(-r / 4)
        out |= dict(redundant=0.0021 * grow, unique=0.0082 * grow, masked=0.0011 * grow)
        out |= dict(apart=0.17 * grow + up, apart_lo=0.17 * grow + up - 0.02, apart_hi=0.17 * grow + up + 0.02)
        out |= dict(global_disparity=out["redundant"] + out["unique"], local_disparity=out["unique"] + out["masked"])
        if r % 10 == 0:
            out |= {f"{a}_{e}": v for a, hi in (("redundant", 0.0008), ("unique", 0.0006), ("masked", 0.0014))
                     for e, v in (("lo", 0.0), ("hi", hi))}
    return out | (dict(epsilon=0.11 * r ** 0.6) if private else {})

def grow(first, last, rounds=30, **how):
    for r in range(first, last + 1):
        board.add(row(r, **how))
        board.say("running", f"Round {r} of {rounds}: clients are learning", r / rounds, 0.25 * (rounds - r))
        board.flush()

def end(text="Finished: 30 rounds."):
    board.say("done", text, 1.0, 0.0); board.flush()
board
'''


@pytest.fixture
def page(cell, shared_page):
    """The browser's page with an empty board."""
    shared_page.command("application:set-mode", mode="single-document")
    shared_page.page.evaluate("() => window.jupyterapp.shell.collapseLeft()")
    cell(CELL, width=1500, height=1400).wait_for("b.dataset.n === '0' && b.dataset.seq >= 0")
    yield shared_page.page
    assert shared_page.broken == []


def kernel(page, code: str) -> str:
    """Run code in the notebook's kernel, as another cell would; what it printed. Raises what it raised."""
    return page.evaluate(RUN, code)


def data(page) -> dict:
    return page.evaluate("() => ({...document.querySelector('.flb').dataset})")


def until(page, **wanted) -> None:
    page.wait_for_function("w => { const d = document.querySelector('.flb').dataset; "
                           "return Object.entries(w).every(([k, v]) => d[k] === String(v)); }", arg=wanted,
                           polling=POLLING)


def theme(page, name: str) -> None:
    page.evaluate("t => window.jupyterapp.commands.execute('apputils:change-theme', {theme: t})", name)


def button(page, name):
    return page.locator(".flb").first.get_by_role("button", name=re.compile(name))


def show_again(page) -> None:
    """A second cell shows the same board."""
    page.evaluate("""async () => { const run = (c, a) => window.jupyterapp.commands.execute(c, a);
        await run('notebook:insert-cell-below');
        window.jupyterapp.shell.currentWidget.content.activeCell.model.sharedModel.setSource('board');
        await run('notebook:run-cell'); }""")


def card(page, name):
    return page.locator(f"[data-card={name}]")


def pick(page, name, plot="") -> None:
    page.locator(f"[data-tile={name}]").click()
    until(page, open=name)
    if plot:
        card(page, name).locator(".flb-pick").select_option(plot)
        page.locator(f"[data-plot={plot}]").wait_for()


def tile(page, name) -> str:
    return " ".join(page.locator(f"[data-tile={name}]").inner_text().split())


def test_grows_then_stays_beside_the_next_run(page):
    kernel(page, "begin('Adult, 8 clients, FedAvg'); grow(1, 12)")
    until(page, n=12, state="running", gaps=0)
    kernel(page, "grow(13, 30); end()")
    until(page, n=30, state="done", gaps=0, others="")
    kernel(page, "begin('Adult, 8 clients, FedAvg, private'); grow(1, 20, up=0.012, private=True)")
    until(page, n=20, others=30, gaps=0)
    assert page.locator(".flb-round").inner_text() == "Round 20 of 30"
    assert page.locator(".flb-legend [data-run]", has_text="Adult, 8 clients, FedAvg").count() == 1
    # The reference is read in round 20 too: 0.70 + 0.15 (1 − exp(−4)) = 84.7%.
    assert tile(page, "convergence").startswith("Convergence was 84.7%")
    assert tile(page, "communication") == "Communication same 18.3 MB Total"
    assert page.locator(".flb-tile canvas:visible").count() == 3


def test_the_tiles_are_tabs_and_the_leading_one_is_open_until_another_is_picked(page):
    lead = ("own = board.runs()[0]; board.show_findings(own, [dict(rounds=(2, 2), plot={!r}, sentences={{}}, "
            "arrows={{}}, against=own.against)]); end()")
    kernel(page, "begin('First'); grow(1, 2); end(); begin('Second'); grow(1, 2); " + lead.format("bought"))
    until(page, open="communication")
    assert card(page, "communication").locator(".flb-read").inner_text().split() == (
        "Round 2: Accuracy 74.9%; 820 kB upload, 1.09 MB download.".split())
    page.get_by_role("tab", selected=True).focus()
    for key, name in (("ArrowRight", "convergence"), ("End", "communication"), ("ArrowLeft", "disparity")):
        page.keyboard.press(key)
        until(page, open=name)
        assert page.locator(".flb-plot:visible").get_attribute("data-card") == name
    kernel(page, "begin('Third'); grow(1, 3, private=True); " + lead.format("bought")
           + "; board.say('done', '', privacy='ε = 0.2'); board.flush()")
    until(page, n=3, open="disparity", private="true")
    pick(page, "privacy")


def test_the_status_reads_the_round_of_the_slider(page):
    kernel(page, "begin('Rewound'); grow(1, 9); board.say('running', '', headlines=[('Accuracy', '82.5%', '', '')]); "
                 "board.flush()")
    until(page, n=9)
    page.locator(".flb-slider").fill("5")
    page.locator(".flb-sr", has_text="Round 5 of 30. Accuracy 79.5%").wait_for()


def test_the_disparity_tile_has_the_decomposition_and_the_signed_gap(page):
    kernel(page, "begin('Groups'); grow(1, 10); end()")
    until(page, n=10)
    pick(page, "disparity")
    read = card(page, "disparity").locator(".flb-read")
    assert read.inner_text().startswith("Round 10: redundant 0.0019, unique 0.0075, masked 0.0010 bits.")
    faded = card(page, "disparity").locator(".uplot").get_attribute("data-faded")
    assert faded == "redundant masked", "redundant is within its null range in round 1, masked in every round"
    pick(page, "disparity", "gap")
    assert read.inner_text() == "Round 10: Female − Male: +15.6 points (+13.6 to +17.6)."
    kernel(page, "begin('None', groups=['all']); grow(1, 6, groups=False); end()")
    page.locator("[data-plot=clients]").wait_for()
    kernel(page, "begin('Groups again'); grow(1, 7); end()")
    page.locator("[data-plot=gap]").wait_for()


def test_before_the_first_round_the_axis_ends_with_the_last_one_planned(page):
    code = "\n".join((STATIC / name).read_text() for name in ("store.js", "board/plots.js")).replace("export ", "")
    assert page.evaluate(f"""() => {{ {code}
        const st = makeStore();
        st.say.rounds = 30;
        return axisRange(st, viewOf(st, "rounds")); }}""") == [0, 30]


@pytest.mark.release
def test_a_title_opens_what_it_means_and_gives_the_focus_back(page):
    kernel(page, "begin('Words'); grow(1, 5); end()")
    until(page, n=5)
    pick(page, "disparity")
    word = button(page, "^Disparity decomposition$")
    word.focus()
    page.keyboard.press("Enter")
    note = page.get_by_role("dialog", name="what is Disparity decomposition?")
    assert word.get_attribute("aria-expanded") == "true"
    assert {f"{part} disparity" for part in ("Redundant", "Unique", "Masked")} < {
        *note.locator("summary").all_inner_texts()}
    assert "Example: " in note.inner_text() and "Try: " in note.inner_text()
    page.keyboard.press("Escape")
    assert note.count() == 0 and word.evaluate("w => w === document.activeElement")
    pick(page, "convergence")
    button(page, "^Convergence$").click()
    page.get_by_role("dialog", name="what is Convergence?").wait_for()
    page.locator(".flb-round").click()
    assert page.get_by_role("dialog").count() == 0


def test_only_runs_on_the_same_data_are_compared(page):
    adult, digits = '{"part":"adult","sensitive":"sex"}', '{"part":"digits"}'
    kernel(page, f"begin('A liar among us', about={adult!r}); grow(1, 30); end();"
                 f"begin('Again', about={adult!r}); grow(1, 20, up=0.01); end()")
    until(page, n=20, others=30)
    said = page.locator("[data-card=convergence] .flb-legend [data-run]")
    assert "A liar among us" in said.inner_text()
    kernel(page, f"begin('Other settings', about={adult!r}); grow(1, 10); end()")
    until(page, n=10, others="20")
    assert "Again" in said.inner_text()
    page.locator(".flb-earlier").select_option(label="all recent runs")
    until(page, others="20,30")
    kernel(page, f"begin('Digits', about={digits!r}); grow(1, 5, up=-0.3); end()")
    until(page, n=5, others="")
    assert not said.count() and page.locator(".flb-name optgroup option").count() == 3
    assert not page.locator(".flb-earlier").count()


def test_the_page_shows_the_clauses_that_it_is_sent_for_its_reference(page):
    clauses = [("", "up", True, True), ("", "down", True, False), ("", "<i>", True, None), ("", "open", False, None)]
    found = {"rounds": (2, 2), "sentences": {"parity": (clauses, ["Why."])}, "arrows": {}}
    kernel(page, "begin('First'); grow(1, 2); end(); begin('Second'); grow(1, 2); own = board.runs()[0]; "
                 f"board.show_findings(own, [dict({found}, against=own.against)]); end()")
    said = page.locator(".flb-against", has_text="up, down, <i>, open. Why.")
    assert "“First”" in said.inner_text()
    assert said.locator("b").evaluate_all("all => all.map(b => b.dataset.good ?? null)") == ["true", "false", None]
    kernel(page, "own.change(against=0); board.show(own); board.flush()")
    said.wait_for(state="detached")


def test_an_empty_band_has_no_edge(page):
    kernel(page, "begin('Empty')\nfor r in (1, 2, 3): board.add(row(r) | dict(unique=0.0, masked=0.002))\nend()")
    until(page, n=3)
    pick(page, "disparity")
    assert card(page, "disparity").locator(".uplot").get_attribute("data-edges") == "redundant masked"


def test_amounts_are_rounded_once(page):
    kernel(page, "begin('Small'); board.add(dict(round=1, bytes_up=123_400, bytes_down=123_400, accuracy=0.7)); end()")
    until(page, n=1)
    # 123.4 kB twice are 246.8 kB
    note = page.locator("[data-tile=communication]")
    assert ("247 kB" in tile(page, "communication")
            and note.get_attribute("title").split() == "123 kB upload, 123 kB download".split())
    kernel(page, "board.add(dict(round=2, bytes_up=10_000, bytes_down=20_000_000)); board.flush()")
    until(page, n=2)                               # 0.1334 MB up and 20.1234 MB down
    assert ("20.3 MB" in tile(page, "communication")
            and note.get_attribute("title").split() == "133 kB upload, 20.1 MB download".split())


@pytest.mark.release
def test_dark_live_axis_hover_and_table(page):
    kernel(page, "begin('Adult, 8 clients'); grow(1, 30); end(); begin('Adult, again'); "
                 "grow(1, 30, up=-0.01, private=True); end()")
    until(page, n=30, others=30)
    theme(page, "JupyterLab Dark")
    until(page, theme="dark")
    # A key right after the change, before the plot is drawn anew, reads the round as well
    page.evaluate("""() => { const axis = document.querySelector('[data-card=convergence] .flb-pick');
        axis.value = 'axis:mb'; axis.dispatchEvent(new Event('change'));
        document.querySelector('[data-card=convergence] .flb-canvas')
            .dispatchEvent(new KeyboardEvent('keydown', {key: 'ArrowLeft', bubbles: true})); }""")
    page.locator(".flb-read", has_text="Round 29: Accuracy").wait_for()
    pick(page, "disparity", "gap")
    menu = card(page, "disparity").locator(".flb-pick")
    assert menu.locator("[value='axis:mb']").text_content() == "by MB ✓"
    menu.select_option("table")
    table = page.get_by_role("region", name="Gap between groups as a table")
    table.get_by_role("row").nth(30).wait_for()
    assert table.get_by_role("row").count() == 31
    theme(page, "JupyterLab Light")
    until(page, theme="light")


def test_narrow_page_does_not_overflow(page, shared_page):
    page.set_viewport_size({"width": 480, "height": 2200})
    kernel(page, "begin('Adult, 8 clients'); grow(1, 30); end();"
                 "begin('Adult, with a long title that has to wrap somewhere'); grow(1, 14, up=0.01)")
    until(page, n=14)
    shared_page.settle()
    wide = page.evaluate("""() => { const end = document.querySelector('.flb').getBoundingClientRect().right + 1;
        return [...document.querySelectorAll('.flb *:not(.flb-sr)')]
            .filter(e => e.getBoundingClientRect().right > end).map(e => e.className || e.tagName); }""")
    assert wide == []


def test_a_gap_is_repaired(page):
    kernel(page, "begin('Gaps'); grow(1, 5); real = board.send; board.send = lambda *a: None; grow(6, 8);"
                 "board.send = real; grow(9, 9)")
    until(page, n=9, gaps=1)
    kernel(page, "grow(10, 12)")
    until(page, n=12, gaps=1)


@pytest.mark.release
def test_many_frames_are_dropped_not_queued(page):
    kernel(page, "begin('Fast', rounds=1000); grow(1, 1000, rounds=1000)")
    until(page, n=1000)
    assert int(data(page)["draws"]) < 900


def test_without_groups_forty_clients_are_a_band(page):
    kernel(page, "begin('Digits, 40 clients', groups=['all'], clients=[dict(client=i, held_out=40, groups=[40])"
                 " for i in range(40)]); grow(1, 15, groups=False, clients=40)")
    until(page, n=15)
    pick(page, "disparity")
    assert card(page, "disparity").get_attribute("data-plot") == "clients"
    assert "(client 39, n" in card(page, "disparity").locator(".flb-read").inner_text()


@pytest.mark.release
def test_plain_keys_do_not_reach_jupyterlab(page):
    kernel(page, "begin('Keys'); grow(1, 5)")
    until(page, n=5)
    cells = "() => window.jupyterapp.shell.currentWidget.content.widgets.length"
    before = page.evaluate(cells)
    for target in (page.get_by_role("tab").first, card(page, "convergence").locator(".flb-pick"),
                   page.get_by_role("group", name=re.compile("^Convergence")), button(page, "^Convergence$")):
        page.locator(".flb-round").click()                  # the notebook is in command mode, where letters act
        page.evaluate("() => window.jupyterapp.commands.execute('notebook:enter-command-mode')")
        target.focus()
        for keys in ("b", "a", "dd", "x"):                         # one by one: together they would cancel out
            for key in keys:
                page.keyboard.press(key)
            page.wait_for_timeout(200)   # nothing is to happen
            assert page.evaluate(cells) == before and page.locator(".flb").count() == 1, keys


@pytest.mark.release    # a speed, so only true of a machine that does nothing else
def test_emitted_to_visible_in_150_ms(page):
    kernel(page, "begin('Latency', rounds=1040); grow(1, 1000, rounds=1040)")
    until(page, n=1000)
    page.evaluate("""() => { const root = document.querySelector('.flb'); window.seen = {};
        new MutationObserver(() => { window.seen[root.dataset.n] ??= Date.now(); })
            .observe(root, {attributes: true, attributeFilter: ['data-n']}); }""")
    sent = json.loads(kernel(page, "import json; sent = {}\nfor r in range(1001, 1041):\n"
                                   "    sent[r] = time.time() * 1000\n    grow(r, r, rounds=1040); time.sleep(0.1)\n"
                                   "print(json.dumps(sent))"))
    until(page, n=1040)
    seen = page.evaluate("() => window.seen")
    lags = sorted(seen[r] - at for r, at in sent.items() if r in seen)
    print(f"emitted to visible: median {lags[len(lags) // 2]:.0f} ms, worst {lags[-1]:.0f} ms, {len(lags)} of 40 drawn")
    assert len(lags) >= 30 and lags[len(lags) // 2] <= 150


def test_a_new_view_shows_the_snapshot_when_nobody_answers(page):
    kernel(page, "begin('Saved'); grow(1, 5); end(); begin('Saved again'); grow(1, 6); end();"
                 "board.send = lambda *a: None")
    show_again(page)
    page.wait_for_function("() => { const d = document.querySelectorAll('.flb')[1]?.dataset; return d && d.n === '6' "
                           "&& d.others === '5' && d.seq === '-1' && d.state === 'done'; }")


@pytest.mark.release
def test_the_same_board_twice(page):
    kernel(page, "begin('Twice'); grow(1, 5); end()")
    show_again(page)
    page.wait_for_function("() => document.querySelectorAll('.flb[data-n=\"5\"]').length === 2")
    kernel(page, "grow(6, 7)")
    page.wait_for_function("() => document.querySelectorAll('.flb[data-n=\"7\"]').length === 2")
