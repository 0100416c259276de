// Measures the visible part of an element. Graphics: the share covered by pictures of at least 24 x 24 px. Controls: nested
// ones, and those of one picture, count once. Words: text with a letter, outside pictures; a menu counts with its value.
root => {
    const meet = (a, b) => ({left: Math.max(a.left, b.left), top: Math.max(a.top, b.top),
                             right: Math.min(a.right, b.right), bottom: Math.min(a.bottom, b.bottom)});
    const atLeast = (r, px) => r.right - r.left >= px && r.bottom - r.top >= px;
    function seen(e, r = e.getBoundingClientRect()) {   // what the window and the clipping ancestors leave of a box
        if (!e.checkVisibility({visibilityProperty: true, opacityProperty: true})) return {};
        for (let p = e; p && p !== document.body; p = p.parentElement)
            if (getComputedStyle(p).overflow !== 'visible') r = meet(r, p.getBoundingClientRect());
        return meet(r, {left: 0, top: 0, right: innerWidth, bottom: innerHeight});
    }
    const area = seen(root), all = s => [...root.querySelectorAll(s)];
    const graphics = all('svg, canvas, img, [role=img]').filter(e => atLeast(seen(e), 24));
    const graphicOf = e => graphics.find(g => g.contains(e)), boxes = graphics.map(e => seen(e));
    let points = 0, covered = 0;
    for (let x = area.left + 1; x < area.right; x += 2) for (let y = area.top + 1; y < area.bottom; y += 2) {
        points++;
        covered += boxes.some(r => x >= r.left && x < r.right && y >= r.top && y < r.bottom);
    }
    const roles = 'button link checkbox radio switch slider spinbutton combobox textbox searchbox tab menuitem option';
    const found = all('button, input, select, textarea, summary, a[href], [tabindex]:not([tabindex^="-"]), '
        + roles.split(' ').map(role => `[role=${role}]`).join()).filter(e => atLeast(seen(e), 4));
    const controls = new Set(found.filter(e => !found.some(other => other !== e && e.contains(other)))
        .map(e => graphicOf(e) ?? e));
    const words = [], inside = [], walker = document.createTreeWalker(root, NodeFilter.SHOW_TEXT);
    const add = (e, text) => (graphicOf(e) ? inside : words).push(...text.split(/\s+/).filter(w => /\p{L}/u.test(w)));
    for (let node; (node = walker.nextNode()); ) {
        const e = node.parentElement, range = document.createRange();
        range.selectNodeContents(node);
        if (!e.closest('select, style, script') && atLeast(seen(e, range.getBoundingClientRect()), 3)) add(e, node.data);
    }
    for (const e of found) {
        if (e.matches('select')) add(e, e.selectedOptions[0]?.text ?? '');
        else if (e.matches('textarea, input:not([type=checkbox], [type=radio])')) add(e, e.value || e.placeholder);
    }
    return {width: Math.round(area.right - area.left), height: Math.round(area.bottom - area.top),
            graphics: covered / points, controls: controls.size, words: words.length, inside: inside.length};
}
