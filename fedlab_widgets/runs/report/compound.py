"""Sentences that join several facts. A run's text prints them whole, and a sweep's takes them apart."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Self

from ...core.user_code.user_objects import user_defines
from ...experiments.experiment import Experiment
from ...experiments.labels import capitalised


class Compound(str):
    """A sentence, and the same facts as sentences that can each stand alone."""

    facts: Sequence[str]

    def __new__(cls, text: str, facts: Sequence[str]) -> Self:
        self = super().__new__(cls, text)
        self.facts = facts
        return self


def facts_of(sentence: str) -> Sequence[str]:
    """The sentences into which one divides; most do not."""
    return sentence.facts if isinstance(sentence, Compound) else [sentence]


def training_facts(e: Experiment) -> list[str]:
    """What clients start from, how they train, and each correction to their steps."""
    corrections = e.local.corrections if "correct" in dict(e.local) else ()
    plain = e.local.model_copy(update={"correct": ()}) if corrections else e.local
    facts = [] if e.partition.splits_columns else [f"{capitalised(e.distribute.phrase().rstrip(','))}."]
    facts.append(f"Clients ran {plain.phrase()}.")
    return facts + [f"Clients trained with {correction.phrase()}." for correction in corrections]


def aggregation_sentence(e: Experiment) -> Compound:
    """How updates are sent, combined and applied."""
    sent, combined = capitalised(e.encode.phrase()), e.aggregate.phrase()
    # Most aggregators call the updates "them".
    facts = [f"{sent}.", f"To combine the updates, {combined}."]
    if e.aggregate.of_models:
        facts[1] = f"{capitalised(combined)}."
    if e.aggregate.of_models or e.local.sends_answers:
        return Compound(f"{sent}; {combined}.", facts)
    applied = e.server.phrase()
    if user_defines(e.local, "after"):
        applied += f", which the final step of {e.local.label} could then change or replace"
    return Compound(f"{sent}; {combined}, and {applied}.", [*facts, f"After aggregation, the server {applied}."])
