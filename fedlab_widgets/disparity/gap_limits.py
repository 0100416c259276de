"""The best accuracy where groups may be given the favourable answer only so many points apart: what no method passes.

A group in which a share b deserves the favourable answer and a share r gets it holds at least |r - b| of wrong answers,
and a model that knew everything would make no more. So the best of all models is a matter of where the shares r lie:

    maximise   sum_z p_z (1 - |r_z - b_z|)   subject to   max r - min r <= gap

The same holds for answers made from a model's by changing some at random, group by group, with the model's own share
and accuracy in the place of (b, 1). That needs neither training nor the scores behind the answers; thresholds on scores
can do better. Source: ours; the second is the correction of Hardt et al. (2016), for the gap between rates of
favourable answers.
"""

from __future__ import annotations

from collections.abc import Iterable

import numpy as np


def best_within(people: np.ndarray, gaps: Iterable[float], corrected: bool = False) -> np.ndarray:
    """The best accuracy, 0 to 1, for each gap (0 to 1) between any two groups.

    people: counts [group, label, prediction] of two labels, the favourable one last. corrected: only what can be made
    of these predictions; else of any model, and predictions do not matter. Groups without people are left out.

    Half of one group and all of the other deserve the answer: equal shares cost half of half.

    >>> best_within(np.array([[[0, 0], [0, 50]], [[0, 25], [0, 25]]]), [0, 0.25, 1]).tolist()
    [0.75, 0.875, 1.0]
    """
    people = people[people.sum((1, 2)) > 0]
    n = people.sum((1, 2))
    due = people[:, 1].sum(1) / n
    share, right = (people[:, :, 1].sum(1) / n, (people[:, 0, 0] + people[:, 1, 1]) / n) if corrected else (due, due**0)
    # Always no, the model, always yes; of a model that is worse than a mix of the two others, the opposite.
    worse = right < (1 - share) * (1 - due) + share * due
    share, right = np.where(worse, 1 - share, share), np.where(worse, 1 - right, right)
    corners = [((0.0, s, 1.0), (1 - d, r, d)) for s, r, d in zip(share, right, due, strict=True)]
    favourite = np.array([x[int(np.argmax(y))] for x, y in corners])
    places = np.unique([x for xs, _ in corners for x in xs])
    best = []
    for gap in gaps:
        low = np.concatenate([places, places - gap])[:, None]   # where the shares begin: at a corner, or end at one
        given = np.clip(favourite, low, low + gap).clip(0, 1)
        best.append(np.max(sum(n[z] * np.interp(given[:, z], *corners[z]) for z in range(len(n)))) / n.sum())
    return np.array(best)
