"""Questions, hints and answers, as a student meets them with and without widgets."""

import json
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import fedlab_widgets as fl
from fedlab_widgets.runs.store.about import About

KEPT = Path("answers.json")


def kept(name):
    return json.loads(KEPT.read_text(encoding="utf-8"))["questions"][name]


def press(widget, name):
    """Click a button that can be seen, by its name."""
    for child in getattr(widget, "children", ()):
        press(child, name)
    if getattr(widget, "description", "") == name and widget.layout.display != "none" and not widget.disabled:
        widget.click()


def test_a_number_with_its_hints(ask):
    asked = ask("mean")
    assert not KEPT.exists() and repr(asked).startswith("What is the weighted mean?\n1 point")
    assert "\nAnswer with fl.ask(" in repr(asked)
    for typed, said in (("many", "“many” is not a number"), ("", "Type a number first"), ("4", "Hint: Multiply first."),
                        ("3", "Hint: Then divide."), ("2", "Hint: Then divide."),
                        ("5.04", "Correct. (2 + 18) / 4 = 5.")):
        asked.field.value = typed
        press(asked, "Check")
        assert said in repr(asked)
    assert "Hint" not in repr(asked) and "<strong>Correct.</strong>" in asked.said.value and asked.field.disabled
    assert [(one["answer"], one["right"]) for one in kept("mean")["tries"]] == [
        ("4", False), ("3", False), ("2", False), ("5.04", True)]
    assert kept("mean")["hints"] == 2 and kept("mean")["right"] and not kept("mean")["shown"]


def test_run_again_it_keeps_the_answer(ask):
    ask("mean", 4)
    again = ask("mean")
    assert again.field.value == "4" and "Hint: Multiply first." in repr(again) and "Then divide" not in repr(again)
    assert len(ask("mean", 4).answered.tries) == 1, "the same cell run twice is one answer"
    ask("mean", 5)
    assert "Correct." in repr(ask("mean"))
    ask("stays", ["the rows", "the model, trained"])
    assert [tick.value for tick in ask("stays").ticks] == [True, False, True]
    assert [tick.value for tick in ask("stays", "b").ticks] == [False, True, False]


@pytest.mark.parametrize("answer", [28, 0.28, "28 %", "0,28", "7/25", "28 Percent", "about 28"])
def test_a_share_and_a_percentage_are_the_same(ask, answer):
    assert "Correct." in repr(ask("share", answer))


def test_only_the_unit_is_wrong(ask):
    assert "Not yet. The digits are right. Look at the unit." in repr(ask("share", "0.28 %"))
    assert "unit" not in repr(ask("share", "3")) and "unit" not in repr(ask("mean", 500))


def test_show_me(ask):
    asked = ask("share")
    assert asked.solution.layout.display == "none", "first a try, or a hint"
    press(asked, "Hint")
    press(asked, "Show me")
    assert repr(asked).endswith("The answer: 28 %. 7 of 25.") and asked.done
    assert not kept("share")["right"] and kept("share")["shown"]
    ask("share", 28)
    assert not kept("share")["right"], "it was told before"


def test_choices(ask):
    asked = ask("sent")
    press(asked, "its rows")
    assert "What must not leave" in repr(asked) and asked.choices[0].disabled and not asked.choices[1].disabled
    press(asked, "its model")
    assert "Correct. Only weights travel." in repr(asked) and all(button.disabled for button in asked.choices)


@pytest.mark.parametrize("answer", ["its model", "Its Model.", "(b)", "b", "model", ["its model"]])
def test_a_choice_in_words_or_by_its_letter(ask, answer):
    assert "Correct." in repr(ask("sent", answer))


@pytest.mark.parametrize("answer", ["its", "", "z", 7, ["its model", "its rows"]])
def test_what_is_no_choice_counts_for_nothing(ask, answer):
    assert "Right" not in repr(ask("sent", answer)) and not KEPT.exists()


@pytest.mark.parametrize("answer", ["the rows, the labels", "labels and rows", ["a", "b"], {"the labels", "the rows"}])
def test_tick_all_that_are_right(ask, answer):
    asked = ask("stays", "the rows")
    assert "Hint" in repr(asked)
    asked.answer(answer)
    assert "Correct." in repr(asked)


def test_boxes_to_tick(ask):
    asked = ask("stays")
    press(asked, "Check")
    assert "Tick at least one first." in repr(asked)
    asked.ticks[0].value = asked.ticks[1].value = True
    press(asked, "Check")
    assert "Correct." in repr(asked)


def test_code(ask):
    def double(x):
        """Twice x."""
        ...
    assert "double is not written yet" in repr(ask("code", double)) and not KEPT.exists()
    assert "fl.ask(\"code\", double)" in repr(ask("code", 4))

    def double(x):
        return x + 1
    said = repr(ask("code", double))
    assert "Not yet. Of 3 it makes 4, and twice 3 is 6." in said and "Hint: What is two times x?" in said

    def double(x):
        if x > 1:
            return [][x]
        return 2 * x
    line = double.__code__.co_firstlineno + 2
    said = repr(ask("code", double))
    assert f"Not yet. double(3) stops in line {line} with IndexError: list index out of range." in said
    assert "double() stops" not in said and "Hint: Use *." in said
    assert "double(1) stops with TypeError" in repr(ask("code", lambda: 4)).replace("<lambda>", "double")
    assert "<lambda> is not written yet" in repr(ask("code", lambda x: None))

    def double(x):
        raise KeyboardInterrupt
    assert f"double(1) was still at work in line {double.__code__.co_firstlineno + 1} when" in repr(ask("code", double))

    def double(x):
        return 2 * x
    assert "Correct. Twice is times two." in repr(ask("code", double))
    assert kept("code")["tries"][-1]["answer"] == "def double(x):\n    return 2 * x"


def test_code_is_shown(ask):
    asked = ask("code", "hint")
    assert "Hint: What is" in repr(asked)
    asked.answer("Show me")
    assert "def double(x):\n    return 2 * x" in repr(asked) and "<code>def double" in asked.said.value
    assert "Not yet. Of 1 it makes 3" in repr(ask("code", lambda x: x + 2)), "it still says what is wrong"


def test_a_class(ask):
    class Adder:
        def take(self, x): ...
        def total(self, x): ...
    assert "take is not written yet" in repr(ask("class", Adder))

    class Adder:
        def take(self, x):
            self.x = x

        def total(self, x):
            return self.y + x
    take = Adder.take
    assert "total(4) stops in line" in repr(ask("class", Adder)) and Adder.take is take
    Adder.total = lambda self, x: self.x + x
    assert "Correct." in repr(ask("class", Adder))


def test_nbgrader_gives_a_point_for_what_does_not_fail(ask, monkeypatch):
    ask("mean", 5)
    monkeypatch.setenv("NBGRADER_EXECUTION", "autograde")
    ask("mean")
    with pytest.raises(AssertionError, match="What does a client send"):
        ask("sent")


def test_in_german(ask, monkeypatch):
    monkeypatch.setenv("FEDLAB_LANGUAGE", "de_DE.UTF-8")
    assert "Nur Gewichte reisen." in repr(ask("sent", "sein Modell")) and ask("sent").question.unit == ""
    asked = ask("mean", 4)
    assert "Noch nicht.\nTipp: Multiply first." in repr(asked), "a text that is missing is English"
    assert [asked.check.description, asked.help.description] == ["Prüfen", "Tipp"]
    monkeypatch.setenv("FEDLAB_LANGUAGE", "../fr")
    assert "What does a client send?" in repr(ask("sent"))


def test_a_folder_that_cannot_be_written(ask, monkeypatch):
    def refuse(*_):
        raise PermissionError(13, "Permission denied")
    with monkeypatch.context() as patch:
        patch.setattr("fedlab_widgets.core.files.put_in_place", refuse)
        asked = ask("mean", 4)
        assert "Hint: Multiply first." in repr(asked) and "Your answers are not saved" in repr(asked)
        assert ask("mean").field.value == "4" and "not saved" in repr(ask("mean")), "the kernel remembers"
        assert not [*Path().iterdir()]
    assert "not saved" not in repr(ask("mean", 5)) and len(kept("mean")["tries"]) == 2


@pytest.mark.parametrize("text", ["{", "[]", '{"questions": {"mean": 5}}', '{"b": 4}'])
def test_a_file_that_is_damaged_or_not_ours_is_left_alone(ask, text):
    KEPT.write_text(text)
    asked = ask("mean", 5)
    assert "Correct." in repr(asked) and "answers.json is damaged or holds" in repr(asked) and KEPT.read_text() == text


def test_two_open_lessons_keep_each_others_answers(texts):
    (texts / "first.toml").write_text("".join(f"[q{i}]\nquestion = 'x'\nanswer = {i}\n" for i in range(12)))
    questions = [fl.ask(f"q{i}", texts=texts) for i in range(12)]
    with ThreadPoolExecutor(2) as pool:
        list(pool.map(lambda i: questions[i].answer(i), range(12)))
    assert fl.student().points == 12
    assert [*Path().iterdir()] == [KEPT]


def test_code_and_a_students_input_are_shown_as_written(texts):
    (texts / "first.toml").write_text("[a]\nquestion = 'Is `a**2 + b**2` below 2**32, or *above*?'\nanswer = 5")
    asked = fl.ask("a", "__x__ * y * <b>", texts=texts)
    assert "Is a**2 + b**2 below 2**32, or above?" in repr(asked)
    assert "<code>a**2 + b**2</code> below 2**32, or <em>above</em>" in asked.children[0].value
    assert "__x__ * y * <b>" in repr(asked) and "__x__ * y * &lt;b&gt;" in asked.said.value


def test_a_question_without_a_key_collects_the_last_text_or_vote(texts):
    (texts / "first.toml").write_text("[why]\nquestion = 'Why?'\n[poll]\nquestion = 'x'\nchoices = ['yes', 'no']")
    why, poll = fl.ask("why", texts=texts), fl.ask("poll", texts=texts)
    for text in ("A draft.", "Two\nlines.", " "):
        why.field.value = text
        press(why, "Save")
    for button in ("yes", "no", "yes", "no"):
        press(poll, button)
    poll.answer("show me")
    assert fl.ask("why", texts=texts).field.value == "Two\nlines."
    for found in (fl.collect("."), fl.collect(".", texts=texts)):
        assert found.answers[["why", "poll", "shown"]].values.tolist() == [["Two\nlines.", "no", 0]]
        assert found.points.values.tolist() == [["student", 0]]


def test_whose_answers(ask, refused):
    assert repr(fl.student()) == "Unnamed: no question answered"
    ask("mean", 4)
    ask("sent", "b")
    assert repr(fl.student(" Ada  Lovelace ")) == "Ada Lovelace: 1 of 2 questions correct, in 2 attempts; points: 1"
    assert "sent</td><td>right</td><td>1</td><td>0" in fl.student("")._repr_html_(), "an empty name changes nothing"
    assert About.of(None).by == "Ada Lovelace" and About.of("Ben").by == "Ben", "runs carry the name"
    assert json.loads(KEPT.read_text())["name"] == "Ada Lovelace"
    refused(lambda: fl.student(5), "by = 5")


def test_a_page_without_widgets_gets_the_whole_question(ask, monkeypatch):
    outputs = []
    monkeypatch.setattr("fedlab_widgets.course.stand_in.display", lambda data, raw: outputs.append(data))
    ask("sent")._ipython_display_()
    shown, stand_in = outputs
    assert shown["text/plain"].endswith('work as answers too.') and "c) its accuracy" in shown["text/plain"]
    assert "application/vnd.jupyter.widget-view+json" in shown
    assert "<li>its accuracy</li>" in stand_in["text/html"] and "Only weights" not in stand_in["text/html"]
