"""The size and the colours of the stage."""

from ..theme import DARK, GROUPS, LIGHT

WIDTH, HEIGHT, MARGIN = 290, 390, 10
# Name -> (light, dark). Neighbours in a mix alternate between pale and strong, so that they differ in greyscale.
# The first two labels are blue and orange, as in the decision boundary.
LABELS = {"l0": ("#27488f", "#4470c8"), "l1": ("#f0b048", "#f7c878"), "l2": ("#1b7548", "#27804f"),
          "l3": ("#eda9bd", "#ffc2dc"), "l4": ("#882255", "#a84b6b"), "l5": ("#86d0c4", "#9fe3d8"),
          "l6": ("#74601c", "#8a7020"), "l7": ("#b3a3ea", "#c4b8ff"), "l8": ("#4b2a75", "#7a52b0"),
          "l9": ("#c9cfdc", "#d5dae4")}
GREY = "l9"
# Beside groups and their disparity, two labels have no hue that could be taken for those.
TWO_LABELS = {"s0": ("#2f3b52", "#dbe3f2"), "s1": ("#8b9bb8", "#66789c")}
COLOURS = {"panel": ("#f5f7fa", "#1b1f26"), "card": ("#ffffff", "#11141a"), "ink": ("#1b2028", "#eef1f5"),
           "soft": ("#535d6c", "#aeb7c4"), "faint": ("#838d9c", "#788393"), "honest": (LIGHT["blue"], DARK["blue"]),
           "attacker": ("#c4261b", "#ff7b72"), **LABELS, **TWO_LABELS, **GROUPS}
# A colour's class sets `color`; these classes say how it is applied.
_RULES = {
    "text": "text-anchor:middle", ".start": "text-anchor:start", ".end": "text-anchor:end", ".bold": "font-weight:700",
    ".large": "font-size:15px", ".wedge": "stroke:var(--card);stroke-width:.8",
    ".pale": "opacity:.36", ".line": "fill:none;stroke:currentColor",
    ".hollow": "fill:var(--card);stroke:currentColor", ".dotted": "stroke-dasharray:.1 5",
    ".dashed": "stroke-dasharray:3 4", ".thin": "stroke-width:.8", ".thick": "stroke-width:2",
    **{f".{name}": f"color:var(--{name})" for name in COLOURS}}
_LIGHT, _DARK = (";".join(f"--{name}:{pair[i]}" for name, pair in COLOURS.items()) for i in (0, 1))
STYLE = (f".fl-federation{{{_LIGHT};background:var(--panel);border-radius:12px;color:var(--soft);fill:currentColor;"
         "font:13px Helvetica,Arial,sans-serif;stroke-width:1.4;stroke-linecap:round;stroke-linejoin:round}"
         f'[data-theme="dark"] .fl-federation{{{_DARK}}}'
         + "".join(f".fl-federation {selector}{{{rule}}}" for selector, rule in _RULES.items()))
