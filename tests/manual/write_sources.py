"""Fill the manual's code blocks that show `fl.source`, so that each algorithm is written only once.

Such a block follows a comment with its call, as in `<!-- fl.source(fl.SCAFFOLD()) -->`.
"""

import re
from pathlib import Path

import fedlab_widgets as fl

DOCS = Path(__file__).resolve().parents[2] / "notebooks" / "docs"
PAGES = [DOCS / "algorithms.md"]
BLOCK = re.compile(r"^(<!-- fl\.source\(fl\.(?P<name>\w+)\(\)\) -->\n```python\n).*?^```\n", re.M | re.S)


def text(page: Path) -> str:
    return BLOCK.sub(lambda block: f"{block[1]}{fl.source(getattr(fl, block['name']))}```\n",
                     page.read_text(encoding="utf-8"))
