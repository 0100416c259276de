"""Plain text as LaTeX."""

import re
from collections.abc import Sequence
from textwrap import wrap

GREEK = dict(zip("αβγδεζηθικλμνξπρστυφχψωΓΔΘΛΞΠΣΦΨΩ", (
    "alpha beta gamma delta varepsilon zeta eta theta iota kappa lambda mu nu xi pi rho sigma tau upsilon varphi chi "
    "psi omega Gamma Delta Theta Lambda Xi Pi Sigma Phi Psi Omega").split(), strict=True))
MATHS = {"±": "pm", "∞": "infty", "≤": "leq", "≥": "geq", "≈": "approx", "ℓ": "ell", "√": "surd"} | GREEK
REPLACEMENTS = str.maketrans({
    **{sign: f"\\{sign}" for sign in "&%$#_{}"}, **{sign: f"$\\{name}$" for sign, name in MATHS.items()},
    **{sign: f"{{{sign}}}" for sign in "[]*"},   # after \\ they would be read as its arguments
    "\\": r"\textbackslash{}", "~": r"\textasciitilde{}", "^": r"\textasciicircum{}", "<": r"\textless{}",
    ">": r"\textgreater{}", "|": r"\textbar{}", "−": "$-$", "–": "--", "†": r"$^\dagger$", "‡": r"$^\ddagger$",
    "“": "``", "”": "''"})


def latex(text: str) -> str:
    r"""Text that LaTeX prints as it is, on one line. Greek letters and common symbols also work with pdfLaTeX.

    >>> print(latex("R&D_2: α ≤ 5%\n\\input{x}"))
    R\&D\_2: $\alpha$ $\leq$ 5\% \textbackslash{}input\{x\}
    """
    return re.sub(r"[\s\x00-\x1f\x7f]+", " ", text).translate(REPLACEMENTS)


def paragraphs(text: str) -> str:
    """Each line of a text as a paragraph that LaTeX prints as it is."""
    return "\n\n".join(latex(line) for line in text.splitlines() if line)


def stacked(text: str) -> str:
    """A table's heading in lines about as wide as a mean with its deviation."""
    lines = [*map(latex, wrap(text, 12, break_long_words=False))]
    return r"\begin{tabular}[b]{@{}c@{}}" + r"\\".join(lines) + r"\end{tabular}" if len(lines) > 1 else latex(text)


def booktabs(columns: str, header: Sequence[str], body: Sequence[Sequence[str]], caption: str,
             above: Sequence[str] = ()) -> str:
    """A table float. The caption is plain text; the cells, and the lines `above` the header, are LaTeX."""
    head, *rows = (" & ".join(cells) + r" \\" for cells in (header, *body))
    look = r"\centering" + r"\small\setlength{\tabcolsep}{3pt}" * (len(header) > 5)   # to fit the page
    return "\n".join([r"% Needs \usepackage{booktabs}", r"\begin{table}", look,
                      rf"\caption{{{latex(caption)}}}", rf"\begin{{tabular}}{{{columns}}}", r"\toprule", *above, head,
                      r"\midrule", *rows, r"\bottomrule", r"\end{tabular}", r"\end{table}", ""])
