"""The size and the colours of the stage."""

from ..theme import DARK, LIGHT

WIDTH, HEIGHT, MARGIN = 580, 440, 14
# Name -> (light, dark). Neighbours in a mix alternate between pale and strong, so that they differ in greyscale.
LABELS = {"l0": ("#c9cfdc", "#566074"), "l1": ("#40309a", "#c4b8ff"), "l2": ("#e9c95c", "#94771c"),
          "l3": ("#1b7548", "#86dfae"), "l4": ("#eda9bd", "#a84b6b"), "l5": ("#882255", "#ffc2dc"),
          "l6": ("#86d0c4", "#25807a"), "l7": ("#74601c", "#efdc8f"), "l8": ("#b3a3ea", "#7460c4"),
          "l9": ("#333b49", "#e4e8ef")}
GROUPS = {"g0": ("#0b7563", "#6fe0c6"), "g1": ("#e6cf94", "#7d6a38"), "g2": ("#a03c78", "#f3b1d8"),
          "g3": ("#a9b4c2", "#667385")}
GREYS = ("l0", "g3")
COLOURS = {"panel": ("#f5f7fa", "#1b1f26"), "card": ("#ffffff", "#11141a"), "ink": ("#1b2028", "#eef1f5"),
           "soft": ("#535d6c", "#aeb7c4"), "faint": ("#838d9c", "#788393"), "honest": (LIGHT["blue"], DARK["blue"]),
           "attacker": ("#bd4700", DARK["label"]), **LABELS, **GROUPS}
# A colour's class sets `color`; these classes say how it is applied.
_RULES = {
    "text": "text-anchor:middle", ".start": "text-anchor:start", ".end": "text-anchor:end", ".bold": "font-weight:700",
    ".large": "font-size:17px", ".pale": "opacity:.36", ".line": "fill:none;stroke:currentColor",
    ".hollow": "fill:var(--card);stroke:currentColor", ".dotted": "stroke-dasharray:.1 5",
    ".dashed": "stroke-dasharray:3 4", ".thin": "stroke-width:.8", ".thick": "stroke-width:2",
    **{f".{name}": f"color:var(--{name})" for name in COLOURS}}
_LIGHT, _DARK = (";".join(f"--{name}:{pair[i]}" for name, pair in COLOURS.items()) for i in (0, 1))
STYLE = (f".fl-federation{{{_LIGHT};background:var(--panel);border-radius:12px;color:var(--soft);fill:currentColor;"
         "font:13px Helvetica,Arial,sans-serif;stroke-width:1.4;stroke-linecap:round;stroke-linejoin:round}"
         f'[data-theme="dark"] .fl-federation{{{_DARK}}}'
         + "".join(f".fl-federation {selector}{{{rule}}}" for selector, rule in _RULES.items()))
