"""What the stage shows, in words: for tooltips and screen readers."""

from __future__ import annotations

from collections import Counter, defaultdict

from ...core.federation import Exchange, Federation
from ...core.language import translate
from ..short_names import shortened
from .links import amount, verdict
from .mixes import in_words


def connection(state: str) -> str:
    return {"connected": translate("connected"), "unapproved": translate("not approved"),
            "offline": translate("offline")}[state]


def descriptions(f: Federation) -> list[str]:
    """Each client's name and data."""
    names = shortened(f.names, 60) or [translate("Client {number}", number=str(i)) for i in f.ids]
    facts = [in_words(mix) for mix in (f.labels, f.groups) if mix]
    if f.columns:
        facts = [[", ".join(shortened([*each[:8], "…"] if each[8:] else each, 30)) for each in f.columns]]
    if f.connections:
        facts.append([*map(connection, f.connections)])
    if any(f.sizes):
        facts.insert(0, [translate("{n:,} samples", n=size) for size in f.sizes])
    return [f"{name}: {', '.join(more)}" if more else name for name, *more in zip(names, *facts, strict=True)]


def states(e: Exchange) -> dict[str, list[int]]:
    alike, said = defaultdict(list), defaultdict(list)
    for client in sorted(e.cohort or ()):
        alike[verdict(e, client), e.up.get(client, 0), e.down.get(client, 0)].append(client)
    verdicts = {"rejected": [translate("rejected")], "reduced": [translate("down-weighted")], "": []}
    for (judged, up, down), clients in alike.items():
        said[", ".join([*verdicts[judged], translate("{size} up", size=amount([up], e.exact)),
                        translate("{size} down", size=amount([down], e.exact))])].extend(clients)
    return dict(said)


def summary(f: Federation, e: Exchange | None) -> str:
    clients = translate("{n:,} client", n=1) if f.count == 1 else translate("{n:,} clients", n=f.count)
    form = {"star": translate("{clients} and a server", clients=clients),
            "peers": translate("{clients} without a server", clients=clients),
            "tree": translate("{clients} in a hierarchy", clients=clients),
            "vertical": translate("{clients} with different columns", clients=clients)}[f.form]
    shown = (len(f.ids) < f.count, translate("{n:,} of {count:,} shown", n=len(f.ids), count=f.count))
    said = _sentence(form, shown, (f.malicious, translate("{n:,} malicious", n=len(f.malicious))),
                     (f.excluded, translate("{n:,} excluded", n=len(f.excluded))),
                     *((n, f"{n} {connection(state)}") for state, n in Counter(f.connections).items()),
                     ("clients" in f.noise, translate("noise at clients")),
                     ("server" in f.noise, translate("noise at server")), (f.masked, translate("secure aggregation")))
    if e is None:
        return said
    return said + " " + _sentence(
        translate("Round {round}: {n:,} took part", round=e.round, n=e.participants),
        (e.rejected and not shown[0], translate("{n:,} rejected", n=len(e.rejected or ()))),
        (e.reduced and not shown[0], translate("{n:,} down-weighted", n=len(e.reduced))))


def _sentence(start: str, *clauses: tuple[object, str]) -> str:
    return ", ".join([start, *(words for applies, words in clauses if applies)]) + "."
