"""The three answers of the lab in the situations that people meet, with tables of counts worked out by hand."""

import math
import re

import numpy as np
import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.events import Evaluated, Started
from fedlab_widgets.core.language import _file, speaking
from fedlab_widgets.runs.answers import answers

ADULT = fl.Adult()


def told(table, groups=("Female", "Male"), task=ADULT, majority=0.75, accuracy=0.8, at_work=False, test_rows=1000):
    """The answers after a round with these counts [client, group, label, prediction]."""
    table = np.asarray(table)
    clients = [{"client": i} for i in range(len(table))]
    start = Started(0, 5, majority, 10, test_rows, ["<=50K", ">50K"], list(groups), clients)
    read = Evaluated(1, {"accuracy": accuracy}, list(range(len(table))), table.ravel().tolist(), list(table.shape))
    return answers([start, read], task, at_work)


def people(*groups):
    """A table of one client: of each group, (how many get the good answer, how many there are)."""
    return [[[[n - k, k], [0, 0]] for k, n in groups]]


def test_before_the_first_run():
    assert {answer.text for answer in answers([], ADULT)} == {"Press Start to find out."}


def test_while_the_first_round_is_awaited():
    start = Started(0, 5, 0.7, 10, 100, ["no", "yes"], ["all"], [])
    assert {answer.text for answer in answers([start], ADULT, at_work=True)} == {"The first round will tell."}


def test_of_a_run_that_ended_before_an_answer():
    start = Started(0, 5, 0.7, 10, 100, ["no", "yes"], ["all"], [])
    assert {answer.text for answer in answers([start], ADULT)} == {"The run ended before the first answer."}


def test_two_groups_far_apart():
    good, worse, chance = told(people((100, 1000), (300, 1000)))
    assert good == ("80.0 % right", "Always giving the commonest answer would be right for 75.0 %.")
    assert worse.short == "Women, by 20.0 points"
    assert worse.text == "10.0 % of women are predicted to earn over 50,000 dollars, and 30.0 % of men."
    # Newcombe's interval of 30 % less 10 %, of 1,000 each: 16.6 to 23.4
    assert chance == ("No", "With 2,000 people the difference is between 16.6 and 23.4 points (95 % interval).")


def test_a_difference_within_chance():
    _, worse, chance = told(people((20, 100), (25, 100)))
    assert worse.short == "No clear difference" and chance.short == "Yes"
    assert chance.text.startswith("With 200 people it could as well be 6.6 points the other way")


def test_three_groups_are_held_to_more():
    """The two furthest apart of three are apart by luck more often: their interval is wider."""
    (*_, two), (_, worse, three) = told(people((100, 1000), (140, 1000))), told(
        people((100, 1000), (120, 1000), (140, 1000)), groups=("a", "b", "c"))
    assert worse.text.endswith("Of 3 groups these two are furthest apart.") and "“a”" in worse.text
    low = [float(text.split("between ")[1].split()[0]) for text in (two.text, three.text)]
    assert low[1] < low[0]


def test_fewer_than_fifty_people_give_no_single_number():
    good, worse, _ = told(people((2, 40), (30, 40)), test_rows=40)
    assert good.short == "65 to 90 % right"   # Wilson's interval of 32 in 40
    assert worse.short == "Women, by 51 to 81 points"   # Newcombe: 70 less 19.0, and 11.4 more


def test_everybody_is_answered_alike():
    good, worse, chance = told(people((0, 500), (0, 500)), accuracy=0.75)
    assert good.text == "But it gives everybody the same answer."
    assert worse.short == "Nobody" and chance.text == "There is no difference."


@pytest.mark.parametrize(("accuracy", "than"), [(0.6, "worse"), (0.76, "no better")])
def test_a_model_that_is_no_better_than_always_the_commonest_answer(accuracy, than):
    good, *_ = told(people((100, 1000), (300, 1000)), accuracy=accuracy)
    assert good.text.startswith(f"That is {than} than always giving the commonest answer")


def test_without_groups_a_client_may_be_the_one():
    table = [[[[90, 10], [0, 100]]], [[[95, 5], [5, 95]]], [[[50, 50], [50, 50]]]]   # right for 190, 190, 100 of 200
    _, worse, chance = told(table, groups=("all",), task=fl.Digits())
    assert worse.short == "Client 2, by 45.0 points" and chance.short == "No"
    assert worse.text == "The model is right for 50.0 % of its 200 rows, and for 95.0 % of the others'."


def one_client(right, rows):
    """The counts of a client without groups: so many of its rows are answered rightly."""
    return [[[int(right), int(rows - right)], [0, 0]]]


@pytest.mark.parametrize(("clients", "rows", "rate"), [(50, 7, 0.8), (50, 7, 0.95), (10, 36, 0.9), (2, 100, 0.8)])
def test_equal_clients_are_rarely_said_to_differ(clients, rows, rate):
    """The worst of many clients that are served alike is far behind by luck; at most 5 % of runs may call that unfair.
    """
    draw, runs = np.random.default_rng(7), 400
    alarms = 0
    for _ in range(runs):
        sizes = draw.integers(rows // 2, 3 * rows // 2 + 1, clients)
        table = [one_client(k, n) for k, n in zip(draw.binomial(sizes, rate), sizes, strict=True)]
        alarms += told(table, groups=("all",), task=fl.Digits())[2].short == "No"
    assert alarms <= 0.05 * runs


def test_a_client_that_is_truly_worse_is_found_among_fifty():
    """Right for 1 in 5 of its 12 rows, where the others are right for 4 in 5."""
    draw, found = np.random.default_rng(7), 0
    for _ in range(200):
        table = [one_client(k, 12) for k in (*draw.binomial(12, 0.8, 49), draw.binomial(12, 0.2))]
        _, worse, chance = told(table, groups=("all",), task=fl.Digits())
        found += chance.short == "No" and worse.short.startswith("Client 49, by ")
    assert found > 0.6 * 200


def test_of_several_that_are_clearly_behind_the_lowest_is_named():
    """It is the one that the plot calls the worst, though a larger client is behind more surely."""
    table = [one_client(k, n) for k, n in ((850, 1000), (370, 600), (15, 30))]
    assert told(table, groups=("all",), task=fl.Digits())[1].short.startswith("Client 2, by ")


def test_how_often_luck_does_it_is_fishers_test_times_the_clients():
    from scipy.stats import fisher_exact

    table = [one_client(k, n) for k, n in ((30, 40), (35, 40), (36, 40), (1, 2))]
    *_, chance = told([*table, one_client(25, 40)], groups=("all",), task=fl.Digits())
    luck = 5 * fisher_exact([[25, 15], [102, 20]], alternative="less").pvalue
    assert chance == ("No", "If all clients were served alike, one would be this far behind in at most "
                            f"{math.ceil(1000 * luck) / 10:.1f} % of runs.")


def test_own_data_say_their_own_answer():
    x = np.arange(40.0)[:, None]
    task = fl.from_arrays(x, np.arange(40) % 2, group=np.arange(40) // 20, favourable=1, name="loans")
    _, worse, _ = told(people((100, 1000), (300, 1000)), groups=("0", "1"), task=task)
    assert worse.text == "10.0 % of “0” get the answer “>50K”, and 30.0 % of “1”."


def test_one_group_alone_is_compared_with_nobody():
    _, worse, chance = told(people((5, 100), (0, 0)))
    assert worse.short == chance.short == "" and "all of one group" in worse.text


def situations():
    """The answers in everything that can happen, from before the first run to a client that is far behind."""
    start, x = Started(0, 5, 0.7, 10, 100, ["no", "yes"], ["all"], []), np.arange(40.0)[:, None]
    own = fl.from_arrays(x, np.arange(40) % 2, group=np.arange(40) // 20, favourable=1, name="loans")
    clients = {"groups": ("all",), "task": fl.Digits()}
    yield from (answers([], ADULT), answers([start], ADULT, at_work=True), answers([start], ADULT))
    yield from (told(people((100, 1000), (300, 1000)), accuracy=right) for right in (0.6, 0.76, 0.8))
    yield from (told(people(*groups)) for groups in (
        [(20, 100), (25, 100)], [(2, 40), (30, 40)], [(0, 500), (0, 500)], [(100, 500), (100, 500)],
        [(5, 100), (0, 0)]))
    yield told(people((100, 1000), (120, 1000), (200, 1000)), groups=("a", "b", "c"), task=fl.Digits())
    yield from (told(people((100, 1000), (good, 1000)), groups=("0", "1"), task=own) for good in (100, 300))
    yield from (told([one_client(*each) for each in some], **clients) for some in (
        [(190, 200), (190, 200), (100, 200)], [(5, 5), (4, 5)], [(190, 200), (190, 200), (2, 12)],
        [(1, 1), (0, 1)], [(9, 10), (9, 10)], [(9, 10)]))
    read = Evaluated(1, {"accuracy": 0.8, "parity_gap": 0.12}, [0], None, None)
    yield from (answers([Started(0, 5, 0.7, 10, 100, ["no", "yes"], groups, []), read], ADULT)
                for groups in (["all"], ["Female", "Male"]))


def test_in_german_no_word_is_english():
    places = _file("de")
    both = [re.findall(r"[^\W\d_]+", str(re.sub(r"\{.*?\}", "", str(some))).lower()) for some in (
        [*places["answers"]], [*places["answers"].values()])]
    english = {*both[0]} - {*both[1]} - {"a"}   # also the name of a group
    assert {"the", "of", "nobody", "women", "right"} <= english
    with speaking("de"):
        texts = [text for three in situations() for answer in three for text in answer if text]
    assert {word for text in texts for word in re.findall(r"[^\W\d_]+", text.lower())} & english == set()
    assert not [text for text in texts if re.search(r"\d\.\d(?!\d\d)|“[^„]*”", text)], "92,3 % and „Gruppe“"
    assert {"Frauen, um 20,0 Punkte", "Frauen, um 51 bis 81 Punkte", "Kein klarer Unterschied", "Niemand",
            "Client 2, um 45,0 Punkte", "Das zeigt die erste Runde."} <= {*texts}


def test_in_english_each_situation_has_words_for_it():
    assert all(answer.text for three in situations() for answer in three)


def test_a_lower_client_that_could_be_chance_is_named_too():
    table = [one_client(950, 1000), one_client(140, 200), one_client(1, 2)]
    _, worse, _ = told(table, groups=("all",), task=fl.Digits())
    assert worse.short.startswith("Client 1, by ") and worse.text.endswith("Client 2 is lower, maybe by chance.")
