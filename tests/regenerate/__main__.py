"""Regenerate the outputs that are stored in the repository."""

import argparse
from importlib import import_module

# Each is a module with `NAMES` and `write(names, options)`. They run in this order, because the reference pages
# need the measurements.
TARGETS = {
    "leaderboards": "missing or stale baselines of the leaderboards",
    "recipes": "missing measurements of the recipes, then the catalogue and its figures (*)",
    "reference": "the index of parts, the editors' stub, reference pages and lists of references (default)",
    "grid": "how each of the user's objects ends with each option, in tests/experiments/own_objects.toml",
    "results": "the figures of results.md, from measurements.toml (*)",
    "manual": "what the Python blocks of the manual and the README print and draw (*)",
    "screenshots": "the lab's screenshots and the README's animation (*)",
    "tutorials": "the tutorials' outputs, except labs (*)",
    "lessons": "the lessons' outputs, except labs and questions (*)",
    "questions": "the text of the lessons' questions",
    "labs": "the image that stands in for each lab of a lesson or tutorial",
    "notes": "missing or stale results in the teaching notes",
    "gallery": "the gallery's outputs, at full length (*)",
}


def command_line() -> argparse.ArgumentParser:
    listing = ["targets:", *(f"  {name:13}{text}" for name, text in TARGETS.items()), "", "(*) needs Chromium"]
    parser = argparse.ArgumentParser("python -m tests.regenerate", description=__doc__, epilog="\n".join(listing),
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("targets", nargs="*", metavar="TARGET", default=["reference"], help="see below")
    parser.add_argument("--only", action="append", default=[], metavar="NAME",
                        help="one page, notebook, image, problem or recipe, without folder or suffix; can be repeated")
    parser.add_argument("--list", action="store_true", help="print the selected names, and write nothing")
    recipes = parser.add_argument_group("options for leaderboards, recipes and notes")
    recipes.add_argument("--again", action="store_true", help="discard their stored runs, after a change to the code")
    recipes.add_argument("--max-seconds", type=float, default=float("inf"), metavar="S",
                         help="leave slower runs at one seed")
    recipes.add_argument("--processes", type=int, default=1, metavar="N", help="runs to train at a time")
    return parser


def main(arguments: list[str] | None = None) -> None:
    parser = command_line()
    options = parser.parse_args(arguments)
    if unknown := set(options.targets) - set(TARGETS):
        parser.error(f"unknown target: {', '.join(sorted(unknown))}; choose from {', '.join(TARGETS)}")
    modules = {target: import_module(f".{target}", __package__) for target in TARGETS if target in options.targets}
    if unknown := set(options.only) - {name for module in modules.values() for name in module.NAMES}:
        parser.error(f"unknown name: {', '.join(sorted(unknown))}; --list without --only prints the valid ones")
    for target, module in modules.items():
        names = [name for name in module.NAMES if name in options.only or not options.only]
        if not names:
            continue
        print(f"{target}:", *names, flush=True)
        if not options.list:
            module.write(names, options)


if __name__ == "__main__":
    main()
