"""Colours, dashes and patterns of every figure: Okabe and Ito's palette, and something beside each colour."""

from __future__ import annotations

INK, SOFT, GRID, CARD = "#1f1f1f", "#575757", "#e4e4e4", "#ffffff"
PATTERNS = ("", "/", ".", "x", "-", "\\", "|", "+")

ATOMS = ("redundant", "unique", "masked")
LINES = 30                # more clients than this are a band from the worst to the best, not lines

COLOURS = ("#0072B2", "#E69F00", "#009E73", "#CC79A7", "#56B4E9", "#D55E00", "#F0E442", "#999999", "#332288", "#88CCEE")

LIGHT = {"blue": "#0072b2", "sky": "#56b4e9", "orange": "#e69f00", "green": "#009e73", "vermillion": "#d55e00",
         "purple": "#cc79a7", "yellow": "#c9b800", "label": "#b34700", "soft": "#575757", "card": "#fff"}
DARK = {"blue": "#56b4e9", "sky": "#8fd0f5", "orange": "#f0b02e", "green": "#2cc79b", "vermillion": "#ff8a3d",
        "purple": "#e39cc3", "yellow": "#f0e442", "label": "#ff9a57", "soft": "#bdbdbd", "card": "#111"}

# Light and dark. The components of disparity are warm, and no group is warm, red or the blue of a run.
_ATOMS = {"redundant": ("#e9a825", "#f4c566"), "unique": ("#8a3c12", "#b5651d"), "masked": ("#e8875c", "#f5a184")}
GROUPS = {"group0": ("#0a7d6e", "#3fcfb8"), "group1": ("#8a52cc", "#b78cf0"), "group2": ("#6b770c", "#b5c442"),
          "group3": ("#c23c88", "#f08cc2"), "group4": ("#3d5566", "#a9c3d4"), "group5": ("#2e8230", "#74d477"),
          "group6": ("#4b2a75", "#dccbf7"), "group7": ("#087a99", "#62d0ee"), "group8": ("#7a2450", "#f7c6df"),
          "group9": ("#44500f", "#dfe8a0")}
LIGHT |= {name: light for name, (light, _) in (_ATOMS | GROUPS).items()}
DARK |= {name: dark for name, (_, dark) in (_ATOMS | GROUPS).items()}
