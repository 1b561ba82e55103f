"""The checks of the promise. Each is a function of the ledger alone, and yields a text and maybe an event's number."""

import math
from bisect import bisect_left
from collections import Counter, defaultdict
from dataclasses import dataclass
from datetime import datetime

from tests.trials.soak.ledger import OLDER, OPTIONAL, OWED, RESUMED
from tests.support.testkit import Delivery, Judge

QUEUED_WITHIN = 3  # On a busy machine, a relay may take so many seconds to find an event with a low id.
NO_OBSTACLES = {"queued", "partition", "rate"}
LONGEST_TURN = 20  # A due event that nothing holds up is taken within so many seconds, even on a busy machine.
CLOCK_TOLERANCE = 0.05  # Due times are wall-clock times, and the ledger's are monotonic.


@dataclass
class Finding:
    check: str
    text: str
    number: str | None = None


def received(ledger):
    """Event, destination and arrivals of everything that has arrived."""
    return [(event, destination, arrivals) for destination in ledger.destinations for event in ledger.events.values()
            if event.store == destination.store and (arrivals := ledger.arrivals_of(event, destination))]


def judges_of(ledger):
    """A judge for each destination's name, which knows what has arrived there, but not in which order."""
    judges = defaultdict(Judge)
    for (number, name), arrivals in ledger.arrivals.items():
        for arrival in arrivals:
            judges[name].add(Delivery(number, is_intact=arrival.intact))
    return judges


def none_lost(ledger):
    judges = judges_of(ledger)
    for destination in ledger.destinations:
        lost = judges[destination.name].lost(event.number for event, _ in ledger.owed(destinations=[destination]))
        if len(lost) > ledger.dropped(destination.store):
            for number in lost:
                yield f"{number} never reached {destination.name}", number
    for replay in ledger.replays:
        if replay.number and replay.queued and not ledger.dropped(replay.destination.store):
            if ledger.arrivals[replay.number, replay.destination.name][-1].time < replay.start:
                yield f"{replay.number} was replayed and did not reach {replay.destination.name} again", replay.number


def none_unwanted(ledger):
    for name, judge in judges_of(ledger).items():
        for number in judge.invented(ledger.events):
            yield f"{number} reached {name}, and nobody wrote it", None
        for number in sorted(ledger.events.keys() & judge.changed):
            yield f"{number} reached {name} with another payload or aggregate", number
    for event, destination, _ in received(ledger):
        if (duty := ledger.duty(event, destination)) not in (OWED, OPTIONAL, OLDER):
            yield f"{event.number} reached {destination.name}, though {duty}", event.number


def none_older(ledger):
    for event, destination, _ in received(ledger):
        if ledger.duty(event, destination) == OLDER:
            yield f"{event.number} reached {destination.name}, though {OLDER}", event.number


def in_order(ledger):
    """First arrivals count. A row that was away for a while has lost its place, as has one dropped and stored anew.

    A scheduled event may be passed, and must itself pass none but other scheduled ones.
    """
    if not ledger.ordered:
        return
    judges = defaultdict(Judge)
    for event, destination, _ in sorted(received(ledger), key=lambda delivery: delivery[2][0].time):
        was_away = event.deleted is not None or (ledger.dropped(event.store) and event.offered_again)
        if not was_away and ledger.duty(event, destination) == OWED:
            judges[destination].add(Delivery(event.number, event.aggregate, event.place))
    for destination, judge in judges.items():
        for number, ahead in judge.overtaken.items():
            if not ledger.events[number].is_scheduled:
                yield f"{number} reached {destination.name} behind {ahead}", number


def none_repeated(ledger):
    """Each repetition uses up the fitting cause that ends first, which leaves most for the others."""
    causes, used, spent = sorted(ledger.causes, key=lambda cause: cause.end), set(), Counter()
    for time, event, destination in sorted(repetitions(ledger), key=lambda repetition: repetition[0]):
        for index, cause in enumerate(causes):
            use = index, destination, event.number
            if (cause.start <= time <= cause.end and cause.destination in (None, destination.name)
                    and use not in used and spent[index, destination] < cause.limit):
                used.add(use)
                spent[index, destination] += 1
                break
        else:
            if use_allowance(ledger, event, destination, spent):
                continue
            yield f"{event.number} reached {destination.name} again without a cause", event.number


def repetitions(ledger):
    """The times of the arrivals that were acknowledged and still followed by another."""
    for event, destination, arrivals in received(ledger):
        copies = 2 if ledger.keeps_copies and event.put_back is not None else 1  # A replay sends each of them.
        replays = ledger.replays_of(event, destination) * copies
        for earlier, later in zip(arrivals, arrivals[1:], strict=False):
            replay = next((replay for replay in replays if replay.start < later.time), None)
            if earlier.acknowledged and replay:
                replays.remove(replay)
            elif earlier.acknowledged:
                yield earlier.time, event, destination


def use_allowance(ledger, event, destination, spent):
    """A row that was put back, or stored anew by a source, may be sent once more."""
    spent[event.number, destination] += 1
    return spent[event.number, destination] <= (event.put_back is not None) + ledger.second_lives(event)


def none_early(ledger):
    for event, destination, arrivals in received(ledger):
        first = arrivals[0].time
        if first < event.committing:
            yield f"{event.number} reached {destination.name} before its commit", event.number
        elif first < event.due - CLOCK_TOLERANCE:
            yield f"{event.number} reached {destination.name} {event.due - first:.2f} s before its time", event.number
        elif any(pause.destination == destination and pause.start < event.begun and first < pause.end
                 for pause in ledger.pauses):
            yield f"{event.number} was written and reached {destination.name} during a pause", event.number


def none_late(ledger):
    for deadline in ledger.deadlines:
        for event, destination in ledger.missing(deadline.deliveries, deadline.time):
            yield f"{event.number} did not reach {destination.name} in time {deadline.circumstance}", event.number


def stored_as_published(ledger):
    """Looks at the table itself, so that a source's order is checked where the relays keep none."""
    for store, numbers in ledger.rows.items():
        copies, places = Counter(numbers), {number: place for place, number in enumerate(numbers)}
        ahead = None
        for event in ledger.published[store]:
            if ledger.has_broker and event.committed == math.inf:
                yield f"{event.number} was never acknowledged to its broker", event.number
            if copies[event.number] > 1 or (ledger.keeps_all and not copies[event.number]):
                yield f"{event.number} is stored {copies[event.number]} times", event.number
            elif copies[event.number] and not ledger.second_lives(event):
                if ahead and places[event.number] < places[ahead.number]:
                    yield f"{event.number} is stored before {ahead.number}, which was published first", event.number
                ahead = event


def outages_are_told(ledger):
    """Announcements are events of the ledger too, so the other checks see to it that they come once and in order."""
    for outage in ledger.outages:
        name = f"{outage.key} of {outage.destination.store}"
        if not outage.paused_at:
            yield f"{name} stayed down and was not paused", None
        elif outage.before_recovery != outage.paused_at:
            yield f"the pause of {name} did not hold while it was down", None
        elif outage.after_recovery:
            yield f"{name} was not resumed when it was back", None
        if outage.is_passed_over:
            yield f"the pause of {name} gave neither an event nor a warning", None
        told = [one for one in ledger.announcements if one["data"].get("paused_at") == outage.paused_at]
        if len({one["id"] for one in told}) != len({one["type"] for one in told}):
            yield f"the announcements of {name} have the numbers {sorted({one['id'] for one in told})}", None
        for announcement in told:
            if not describes(announcement, outage):
                yield f"the outage of {name} was announced as {announcement}", None


def describes(announcement, outage):
    data, is_end = announcement["data"], announcement["type"] == RESUMED
    times = ["down_since", "paused_at", *(["resumed_at"] if is_end else [])]
    if set(data) != {"kind", "name", "destination", "error", *times, *(["resumed_by"] if is_end else [])}:
        return False
    seconds = [datetime.fromisoformat(data[name]).timestamp() for name in times]
    return (f"{data['kind']}:{data['name']}" == outage.key == announcement["subject"].partition("/")[2]
            and data["destination"] and data["error"] and data.get("resumed_by") is None
            and seconds == sorted(seconds) and seconds[1] - seconds[0] >= outage.pause_after)


def counts_add_up(ledger):
    for store, stats in ledger.stats.items():
        events = [event for event in ledger.events.values() if event.store == store]
        figures = list(store_figures(ledger, events, stats))
        said = {subscription["name"]: subscription["figures"] for subscription in stats.get("subscriptions", [])}
        for destination in ledger.destinations:
            if destination.store == store and not destination.is_route:
                figures += subscription_figures(ledger, events, destination, said[destination.name])
        for what, value, least, most in figures:
            if not least <= value <= most:
                yield f"{store} counts {value} as {what}, not {least}" + (f" to {most}" if most > least else ""), None


def store_figures(ledger, events, stats):
    """What is counted, its value, and the least and the most that it may be."""
    by_status = stats["by_status"]
    kept = Counter(event.outcome for event in events if ledger.is_kept(event))
    accepted = sum(by_status.values()) + stats["archived"] + stats["purged"] + stats["dropped"]
    second_copies = sum(ledger.keeps_copies and event.put_back is not None for event in events)
    second_copies += sum(map(ledger.second_lives, events))
    yield "accepted", accepted, kept["committed"], kept["committed"] + kept["in doubt"] + second_copies
    for status in ("pending", "in_progress", "failed"):
        yield status, by_status[status], 0, 0
    cancelled = sum(None in event.cancelled for event in events)
    yield "cancelled", by_status["cancelled"], cancelled if ledger.keeps_all else 0, cancelled
    yield "dropped", stats["dropped"], 0, accepted if ledger.may_drop else 0


def subscription_figures(ledger, events, destination, said):
    """A delivery whose row vanished under way may count as lost, and one cancelled before its queueing not at all."""
    name = destination.name
    arrived = sum(bool(ledger.arrivals_of(event, destination)) for event in events)
    deleted = sum(event.deleted is not None for event in events)
    vanished = deleted + ledger.dropped(destination.store)
    replayed = sum(replay.queued for replay in ledger.replays if replay.destination == destination)
    for state in ("waiting", "retrying", "dead", "expired"):
        yield f"{state} for {name}", said[state], 0, 0
    again = replayed + deleted + sum(map(ledger.second_lives, events))
    yield f"delivered to {name}", said["delivered"], max(0, arrived - vanished), arrived + again
    yield f"lost for {name}", said["lost"], 0, vanished
    yield (f"cancelled for {name}", said["cancelled"], sum(name in event.cancelled for event in events),
           sum(bool(event.cancelled & {None, name}) for event in events))


def check_tells(ledger):
    """A probe must not be OK if a delivery had been owed for its age when it began, and still was when it ended.

    Nobody can know the age of an event once the clock has been set back to before its creation.
    """
    probes = sorted((probe for probe in ledger.probes if probe.is_ok), key=lambda probe: probe.start)
    starts, waiting = [probe.start for probe in probes], defaultdict(list)
    for event, destination in ledger.owed():
        if destination.acknowledges and event.deleted is None:
            since, until = max(event.committed, event.due), ledger.first_arrival(event, destination)
            if not destination.is_route:  # Its age starts anew when a relay queues it, for all subscriptions at once.
                queued = min(ledger.first_arrival(event, other) for other in ledger.destinations if not other.is_route)
                since = max(since, min(queued, since + QUEUED_WITHIN))
            for index in range(bisect_left(starts, since), bisect_left(starts, until)):
                probe = probes[index]
                if event.begun < ledger.stepped_back < probe.end:
                    continue
                if probe.store == event.store and since + probe.age + CLOCK_TOLERANCE < probe.start:
                    waiting[index].append((event, destination))
    for index, deliveries in sorted(waiting.items()):
        for event, destination in ledger.missing(deliveries, probes[index].end)[:1]:
            waited = probes[index].start - max(event.committed, event.due)
            yield (f"check was OK when {event.number} had waited {waited:.1f} s for {destination.name}: "
                   f"{probes[index].output}", event.number)


def waits_are_explained(ledger):
    """`show` has a reason for a delivery that has not arrived. "It is due" is none once nothing arrives for long."""
    first_asked = {}
    for inquiry in ledger.inquiries:
        event, destination = inquiry.event, inquiry.destination
        if not ledger.missing([(event, destination)], inquiry.end):
            continue
        key = event.number, destination
        if not inquiry.kinds:
            yield f"show had no reason why {event.number} had not reached {destination.name}", event.number
        elif set(inquiry.kinds) - NO_OBSTACLES:
            first_asked.pop(key, None)
        elif (waited := inquiry.start - first_asked.setdefault(key, inquiry.end)) > LONGEST_TURN:
            yield f"for {waited:.0f} s show knew of nothing that held {event.number} up", event.number


CHECKS = {"lost": none_lost, "unwanted": none_unwanted, "older": none_older, "order": in_order,
          "repeated": none_repeated, "early": none_early, "late": none_late, "counts": counts_add_up,
          "check": check_tells, "explained": waits_are_explained, "source": stored_as_published,
          "outage": outages_are_told}


def audit(ledger):
    return [Finding(name, *found) for name, check in CHECKS.items() for found in check(ledger)]


def story(ledger, number):
    """The lines of an event's life, among what was done around it, in seconds since the first note."""
    event = ledger.events[number]
    key = "" if event.id is None else f" with id {event.id}"
    key += f" and the key of {event.heir_of.number}" if event.heir_of else ""
    entries = [(event.begun, f"* written to aggregate {event.aggregate}{key}"),
               (event.committed, f"* {event.outcome}"), (event.due or None, "* due"),
               (event.deleted, "* deleted"), (event.put_back, "* put back")]
    for destination in ledger.destinations:
        if destination.store == event.store:
            text = f"* reached {destination.name}"
            entries += [(arrival.time, text if arrival.acknowledged else f"{text}, which did not acknowledge it")
                        for arrival in ledger.arrivals_of(event, destination)]
    entries = [entry for entry in entries if entry[0] not in (None, math.inf)]
    origin = ledger.notes[0][0] if ledger.notes else event.begun
    at = bisect_left(ledger.notes, (event.begun,))
    entries += [(time, f"  {text}") for time, text in ledger.notes[max(0, at - 8):at + 20]]
    return [f"{time - origin:8.3f} {text}" for time, text in sorted(entries)]
