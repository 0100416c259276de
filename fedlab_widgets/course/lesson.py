"""A lesson's notebook, read without running it: its calls of `fl.ask`, and the files that it needs."""

from __future__ import annotations

import ast
import json
import os
import re
import shutil
from collections.abc import Callable
from functools import cache
from pathlib import Path
from typing import NamedTuple

from ..core.errors import BadInput
from .questions import TEXTS, Question, find
from .student_copy import student_copy

MAGIC = re.compile(r"^([ \t]*)[%!]+[a-z](?!.*\bask\().*", re.M)


class Call(NamedTuple):
    """A call of `fl.ask`. answer: the code that it passes; "" for none or a literal."""

    question: Question
    answer: str
    node: ast.Call

    def submitted(self) -> str:
        """The code that passes a student's answer; "" if the widget takes it."""
        return self.answer or (self.question.wanted if self.question.check else "")


def parse(code: str) -> ast.Module:
    """The syntax tree of a cell, without IPython's magics; empty if it is not Python."""
    try:
        return ast.parse(MAGIC.sub(r"\1pass", code))
    except SyntaxError:
        return ast.parse("")


class Lesson:
    """note: the notebook's JSON. `unread` receives the calls whose question is known only at run time."""

    def __init__(self, note: dict, path: Path = Path("lesson.ipynb")):
        self.note, self.path, self.unread = note, path, set[str]()
        self.code = ["".join(cell["source"]) for cell in note["cells"] if cell["cell_type"] == "code"]
        self.nodes = [node for code in self.code for node in ast.walk(parse(code))]
        imports = [(node.name, node.asname or node.name) for node in self.nodes if isinstance(node, ast.alias)]
        self.spellings = {"fl.ask", *(f"{alias}.ask" for name, alias in imports if name == "fedlab_widgets"),
                          *(alias for name, alias in imports if name == "ask")}
        self.calls = cache(self._calls)
        self.questions = [call.question for code in self.code for call in self.calls(code)]

    @classmethod
    def read(cls, path: Path) -> Lesson:
        try:
            return cls(json.loads(path.read_bytes()), path)
        except BadInput as error:
            raise BadInput(f"{path}: {error}") from None
        except (OSError, ValueError, KeyError, TypeError) as error:
            raise BadInput(f"{path} is not a valid notebook ({error}); repair it or move it away") from None

    def _calls(self, code: str) -> list[Call]:
        """The calls in a cell, in order."""
        tree, calls = parse(code), []
        if not tree.body:
            self.unread.update(re.findall(r"^[^#\n]*\bask\(.*", code, re.M))
        deferred = {node for one in ast.walk(tree) if isinstance(one, ast.FunctionDef | ast.Lambda)
                    for node in ast.walk(one)}
        for node in ast.walk(tree):
            if isinstance(node, ast.Call) and ast.unparse(node.func) in self.spellings:
                given = dict(zip(("question", "answer"), node.args, strict=False))
                given |= {keyword.arg or "**": keyword.value for keyword in node.keywords}
                name, texts = self._string(given.get("question")), self._string(given.get("texts"))
                if not name or node in deferred or "**" in given or "texts" in given and not texts:
                    self.unread.add(ast.unparse(node))
                    continue
                variable = "answer" in given and any(isinstance(one, ast.Name) for one in ast.walk(given["answer"]))
                calls.append(Call(find(name, self.path.parent / texts if texts else None),
                                  ast.unparse(given["answer"]) if variable else "", node))
        return sorted(calls, key=lambda call: (call.node.lineno, call.node.col_offset))

    def asked_in(self, code: str) -> list[Question]:
        return [call.question for call in self.calls(code)]

    def _string(self, node: ast.expr | None) -> str:
        """The value of "text", Path("text") or a variable that is set to one of them once; else ""."""
        if isinstance(node, ast.Name):
            stores = [one for one in self.nodes if isinstance(one, ast.Name) and one.id == node.id
                      and isinstance(one.ctx, ast.Store)]
            node = next((one.value for one in self.nodes if isinstance(one, ast.Assign) and one.targets == stores),
                        None)
        if isinstance(node, ast.Call) and ast.unparse(node.func).endswith("Path") and len(node.args) == 1:
            node = node.args[0]
        return node.value if isinstance(node, ast.Constant) and isinstance(node.value, str) else ""

    def answered(self, code: str, answer: Callable[[Call], str]) -> str:
        """A cell whose calls pass `answer(call)`, and find their questions where `copy_files` puts them."""
        lines = code.encode().splitlines(keepends=True)   # ast counts bytes
        for call in reversed(self.calls(code)):
            node, texts = call.node, self.copied_texts(call.question)
            arguments = json.dumps(call.question.name, ensure_ascii=False), answer(call), texts and f"texts={texts!r}"
            new = f"{ast.unparse(node.func)}({', '.join(filter(None, arguments))})".encode()
            span = slice(node.lineno - 1, node.end_lineno)
            lines[span] = [lines[span][0][:node.col_offset] + new + lines[span][-1][node.end_col_offset:]]
        return b"".join(lines).decode()

    def copied_texts(self, question: Question) -> str:
        """A folder per lesson, because an export puts lessons from several folders side by side."""
        texts = question.lesson.parent
        return "" if texts == TEXTS else f"questions/{self.path.stem}/{texts.resolve().name}"

    def copy_files(self, target: Path, keys: bool = True) -> None:
        """Copy the lesson's own questions and checks, and the files in its folder that it names or imports."""
        names = {node.value for node in self.nodes if isinstance(node, ast.Constant) and isinstance(node.value, str)}
        names |= {f"{name}.py" for name in re.findall(r"^(?:from|import) (\w+)", "\n".join(self.code), re.M)}
        copies = {target / name: self.path.parent / name for name in names - {"answers.json", self.path.name}
                  if not Path(name).anchor and ".." not in name}
        for question in self.questions:
            if texts := self.copied_texts(question):
                folder = question.lesson.parent
                copies |= {target / texts / file.relative_to(folder): file
                           for file in (place / question.lesson.name for place in (folder, *folder.iterdir()))}
                check = f"checks/{question.lesson.stem}.py"
                copies[(target / texts).parent / check] = folder.parent / check
        question_files = {question.lesson.name: question.lesson for question in self.questions}
        for copy, file in copies.items():
            if os.path.isfile(file):   # Path.is_file raises for a very long string
                copy.parent.mkdir(parents=True, exist_ok=True)
                if not keys and file.name in question_files:
                    copy.write_text(student_copy(file, question_files[file.name]), encoding="utf-8")
                else:
                    shutil.copyfile(file, copy)
