"""What happens while producers write and relays deliver. Each incident undoes its harm before it returns."""

import math
import signal
import time
from contextlib import ExitStack, contextmanager

from ledger import Cause, Pause, Replay
from processes import BATCH

HOUR = 3600


def calm(trial):
    trial.pass_time(1.5)


def kill(trial):
    for _ in range(2):
        kill_one(trial)
        trial.pass_time(trial.chance.uniform(0.3, 1))


def kill_one(trial):
    relay = trial.victim()
    trial.at_next_arrival(lambda _: relay.kill())
    with trial.cause(f"{relay.name} is killed"):
        trial.pass_time(trial.chance.uniform(0, 0.3))
    trial.start_relays([relay])


def freeze(trial):
    """The relay loses its leases, and afterwards goes on as their stale owner."""
    relay = trial.victim()
    trial.at_next_arrival(lambda _: relay.signal(signal.SIGSTOP))
    with trial.cause(f"{relay.name} is frozen", relays=len(trial.relays)):
        trial.pass_time(trial.lease + 1)
        relay.signal(signal.SIGCONT)


def restart(trial):
    """A graceful stop is no cause for a repetition, and leaves no lease to wait for."""
    for _ in range(2):
        relay = trial.victim()
        trial.at_next_arrival(lambda _: None)
        trial.note(f"{relay.name} is stopped")
        relay.stop()
        trial.start_relays([relay])


def reroute(trial):
    """A rolling restart adds a route, so that for a while the relays have different ones."""
    for relay in trial.relays:
        trial.at_next_arrival(lambda _: None)
        trial.note(f"{relay.name} is restarted with other routes")
        relay.stop()
        relay.has_idle_route = not relay.has_idle_route
        relay.set_up()
        trial.start_relays([relay])


def reload(trial):
    for _ in range(2):
        relay = trial.victim()
        trial.at_next_arrival(lambda _, relay=relay: relay.reload())
        trial.note(f"{relay.name} has got SIGHUP")
        trial.await_relays([relay])


@contextmanager
def failure_of(trial, name):
    trial.receivers[name].fail()
    start = time.monotonic()
    yield
    trial.note(f"{name} recovers")
    trial.receivers[name].recover()
    if "device" in trial.case and len(trial.relays) > 1:
        trial.ledger.causes.append(Cause("probes without a lease", start, time.monotonic() + 2, 2, name))


def failing(trial):
    for name in [next(iter(trial.receivers)), trial.chance.choice(list(trial.receivers))]:
        with failure_of(trial, name):
            others_go_on(trial, name, "fails")


def others_go_on(trial, name, state):
    """The other destinations get all that was written so far, and `check` tells of the one that does not."""
    trial.write(3)
    others = [destination for destination in trial.ledger.destinations if destination.name != name]
    trial.await_delivery(f"while {name} {state}", destinations=others)
    trial.probe_soon()


@contextmanager
def pause_of(trial, destination):
    store = trial.stores[0]
    group, name = ([], "*") if destination.is_route else (["subscriptions"], destination.name)
    trial.ask(store, *group, "pause", name)
    trial.pass_time(trial.pause_delay)
    pause = Pause(destination, time.monotonic())
    trial.ledger.pauses.append(pause)
    yield
    trial.collect()
    pause.end = time.monotonic()
    trial.ask(store, *group, "resume", name)


def pause(trial):
    for name in list(trial.receivers)[:2]:
        with pause_of(trial, trial.destination(name)):
            others_go_on(trial, name, "is paused")


def cancel(trial):
    """Only events that are held back are cancelled, since one that is on its way may still arrive."""
    store, writer = trial.stores[0], trial.writer
    delayed = writer.commit(writer.new_aggregates(2, delay=24 * HOUR))
    writer.commit([writer.successor(event) for event in delayed])
    with ExitStack() as stack:
        for name in trial.receivers:
            stack.enter_context(pause_of(trial, trial.destination(name)))
        for seconds in (0, 0.6):  # Relays have probably not seen the first ones, and have seen the second.
            first, second = trial.write(2)
            writer.commit([writer.successor(first), writer.successor(second)])
            trial.pass_time(seconds)
            if "route" in trial.receivers:
                cancel_event(trial, store, first)
            if "all" in trial.receivers:
                cancel_event(trial, store, second, "all")
        # Subscriptions know a row whose key is no number only once a relay has found it.
        if "all" in trial.receivers and len(trial.relays) == 1 and not (store.existing and store.existing.key):
            trial.relays[0].stop()
            cancel_event(trial, store, trial.write(1)[0], "all")
            trial.start_relays(trial.relays)
    for event in delayed:
        cancel_event(trial, store, event)


def cancel_event(trial, store, event, subscription=None):
    words = ["cancel", event.number, *(["--subscription", subscription] if subscription else [])]
    if trial.ask(store, *words, may_fail=trial.ledger.may_drop).get("cancelled"):
        event.cancelled.add(subscription)


def replay(trial):
    """One event whose delivery is over has to come again. Then all may, whatever their state."""
    store, destination = trial.stores[0], trial.destination("all")
    with trial.producers_held():
        event, = trial.write(1)
        trial.await_delivery("before a replay")
        trial.await_counts()
        if trial.ledger.arrivals_of(event, destination):
            queue_again(trial, store, destination, event.number)
            trial.await_counts()
    trial.pass_time(0.5)
    queue_again(trial, store, destination)


def queue_again(trial, store, destination, number=None):
    entry = Replay(destination, time.monotonic(), math.inf, 1, number)
    trial.ledger.replays.append(entry)
    selection = ["--event-no", number] if number else ["--all"]
    entry.queued = trial.ask(store, "replay", destination.name, *selection).get("queued", 0)
    entry.end = time.monotonic()


def backup(trial):
    """The first backup only runs beside the work. The second is restored, and has every event, as nobody writes."""
    store = trial.stores[0]
    trial.ask(store, "backup", "--force", "backup")
    with trial.producers_held():
        trial.write(10)
        with trial.cause("what follows this backup is undone", limit=math.inf):
            trial.ask(store, "backup", "--force", "backup")
            for relay in trial.relays:
                relay.stop()
            trial.ask(store, "restore", "--force", "backup")
        trial.start_relays(trial.relays)


def step_clock(trial, seconds):
    """It steps while there are retry times and a dead relay's leases. A server's clock stays as it is."""
    if seconds < 0:  # A delayed event that no relay has claimed keeps its time, which would then be an hour away.
        with trial.producers_held():
            trial.may_delay = False
        trial.await_delivery("before the step", [event for event in list(trial.ledger.events.values()) if event.due])
    with failure_of(trial, list(trial.receivers)[-1]):
        trial.pass_time(0.4)
        kill_one(trial)
        with trial.producers_held():
            if seconds > 0 and trial.stores[0].is_file:
                for event in trial.ledger.events.values():
                    event.due = min(event.due, time.monotonic())
            trial.set_clock(seconds)
            trial.may_delay = True
        trial.pass_time(0.5)


def clock_back(trial):
    step_clock(trial, -HOUR)


def clock_forward(trial):
    step_clock(trial, HOUR)


def locked_row(trial):
    """An application locks the row of an event that is on its way, for longer than a lease. SQLite locks the file."""
    store = trial.stores[0]
    with trial.cause("a row is locked", relays=len(trial.relays)), ExitStack() as stack:
        if store.is_file:
            stack.enter_context(trial.producers_held())
            trial.write(BATCH)
        cursor = stack.enter_context(store.transaction())
        if not store.is_file:
            trial.at_next_arrival(lambda event: store.lock(cursor, event), store)
        trial.pass_time(trial.lease + 0.5)
        if not store.is_file:
            trial.await_delivery("while another row is locked", trial.write(3))


def disconnect(trial):
    for _ in range(2):
        with trial.cause("all connections are broken", relays=len(trial.relays)):
            trial.at_next_arrival(lambda _: trial.stores[0].database.disconnect_all())
        trial.pass_time(0.7)


# These are the values of the factor "incident".
INCIDENTS = {incident.__name__.replace("_", "-"): incident for incident in (
    calm, kill, freeze, restart, reroute, reload, failing, pause, cancel, replay, backup, clock_back, clock_forward,
    locked_row, disconnect)}
# After these, events wait for a lease. All other cases have one so long that nothing may wait for it.
LOSE_LEASES = {"kill", "freeze", "backup", "clock-back", "clock-forward", "locked-row", "disconnect"}
# A long run leaves out what ends its first relay, needs a clock of its own, or excuses the repetition of all events.
NOT_IN_LONG_RUNS = {"backup", "clock-back", "clock-forward", "replay", "reroute"}
