"""An application that cancels and reschedules its timeouts around their due times, and commits only afterwards."""

import math
import time

from tests.trials.soak.stores import waybill

ROUNDS = 3
EVENTS = 8
STAGGER = 0.02
LEAD = 0.8
EXTENSION = 1.5


def change_timeouts(trial):
    """The audit judges the answers: it is told that a cancelled event must not arrive, and expects all others."""
    store, writer, outbox = trial.stores[0], trial.writer, waybill.Outbox(source="shop")
    if store.existing or "east-untold" in store.case or not trial.may_delay:
        return
    moved = []
    for _ in range(ROUNDS):
        events = writer.commit([writer.new_aggregates(1, delay=LEAD + at * STAGGER)[0] for at in range(EVENTS)])
        time.sleep(max(0, events[EVENTS // 4].due - time.monotonic()))
        cancelled = []
        with store.transaction() as cursor:
            for at, event in enumerate(events):
                due = time.monotonic() + EXTENSION
                answer = (outbox.cancel(cursor.connection, event.number) if at % 2 else
                          outbox.reschedule(cursor.connection, event.number, store.now(EXTENSION)))
                check_answer(trial, event, answer)
                if answer == "done" and at % 2:
                    cancelled.append(event)
                elif answer == "done":
                    event.due = due
                    moved.append(event)
            time.sleep(EVENTS * STAGGER + 0.2)  # Relays come for all of them meanwhile.
        for event in cancelled:
            event.cancelled.add(None)
    trial.await_delivery("after a reschedule", moved)
    for event in moved:
        for destination in trial.ledger.destinations:
            if trial.ledger.first_arrival(event, destination) < event.due:
                trial.complain("process", f"{event.number} reached {destination.name} at its old time")


def check_answer(trial, event, answer):
    may_be_gone = event.outcome != "committed" or not trial.ledger.keeps_all
    lateness = time.monotonic() - event.due
    latest = {"done": -math.inf, "too_late": -0.002}.get(answer, -math.inf if may_be_gone else math.inf)
    if lateness < latest:
        trial.complain("process", f"the change of {event.number} got {answer}, {lateness:+.3f} s from its time")
