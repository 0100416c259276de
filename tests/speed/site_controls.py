"""The time from a change of a control on the built site until the frame after its drawing.

mkdocs build -f .ci/mkdocs.yml && python -m tests.speed.site_controls
"""

import numpy as np
from playwright.sync_api import sync_playwright

from ..browser.opener import CHROMIUM, FLAGS
from ..website.browsing import ROOT, controls, options, served, widgets

SITE = ROOT / "build" / "site"
RESPONSE = """async (control, option) => {
    const began = performance.now();
    control.value = option;
    control.dispatchEvent(new Event("input"));
    await new Promise(done => requestAnimationFrame(() => requestAnimationFrame(done)));
    return performance.now() - began;
}"""

if __name__ == "__main__":
    paths = ["", *(f"course/{folder.name}/" for folder in sorted(SITE.glob("course/[0-9][0-9]_*")))]
    times = {}
    with (
        served(SITE) as address,
        sync_playwright() as playwright,
        playwright.chromium.launch(executable_path=CHROMIUM, args=FLAGS) as chromium,
    ):
        page = chromium.new_page(viewport={"width": 1366, "height": 768})
        for path in paths:
            page.goto(address + path)
            for control in (control for widget in widgets(page) for control in controls(widget)):
                times.setdefault(path, []).extend(control.evaluate(RESPONSE, i) for i in 3 * [*options(control)])
    times["all"] = np.concatenate([*times.values()])
    for path, each in times.items():
        median, high, most = np.percentile(each, [50, 95, 100])
        print(f"{path or 'front page':45} median {median:3.0f} ms, 95% within {high:3.0f} ms, at most {most:3.0f} ms")
