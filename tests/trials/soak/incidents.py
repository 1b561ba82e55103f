"""What happens while producers write and relays deliver. Each incident undoes its harm before it returns."""

import json
import math
import signal
import time
from contextlib import ExitStack, contextmanager

from tests.trials.soak.health import Place, Views
from tests.trials.soak.ledger import PAUSED, RESUMED, Event, Outage, Pause, Replay, announcement_number
from tests.trials.soak.processes import BATCH, PATIENCE, PAUSE_AFTER, Process
from tests.trials.soak.producers import Producer, mark
from tests.trials.soak.receivers import HttpReceiver, allow_unleased_probes
from tests.trials.soak.timeouts import change_timeouts

HOUR = 3600
BLAMING_THE_ENDPOINT = 301, 401, 410, 429  # HTTP statuses that pause an endpoint and cost no attempt
OVERDUE = 400  # The dashboard names an event that has waited five minutes. This is no multiple of a zone's 15 minutes.
LARGE_BACKLOG = 1200  # Views read the first 1,000 events of a backlog.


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
    for reader in trial.readers:
        reader.crash()


def freeze(trial):
    """The relay loses its leases, and afterwards goes on as their stale owner."""
    relay = trial.victim()
    frozen = [relay, *trial.readers]
    trial.at_next_arrival(lambda _: [process.signal(signal.SIGSTOP) for process in frozen])
    with trial.cause(f"{relay.name} is frozen", relays=len(trial.relays)):
        trial.pass_time(trial.lease + 1)
        for process in frozen:
            process.signal(signal.SIGCONT)


def restart(trial):
    """A graceful stop is no cause for a repetition, and leaves no lease to wait for."""
    for _ in range(2):
        trial.at_next_arrival(lambda _: None)
        restart_one(trial)


def restart_one(trial):
    relay = trial.victim()
    trial.note(f"{relay.name} is stopped")
    relay.stop()
    trial.start_relays([relay])
    for reader in trial.readers:
        reader.restart()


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
    for reader in trial.readers:
        reader.reload()


def conflicting_relay(trial):
    """Somebody starts a relay with another destination, and looks at the events with a drain. Neither may get one."""
    store, stray = trial.stores[0], HttpReceiver(trial, "stray")
    intruder = Process(trial, "intruder", ["relay", "--config", store.config, "--to", stray.url, "--owner", "intruder"],
                       trial.folder / "intruder.log")
    trial.note("a relay with another destination starts")
    intruder.start()

    def stands_by():
        relays = json.loads(trial.command(store, "who").stdout or "{}").get("relays", [])
        return any(route["stands_by"] for relay in relays if relay["owner"] == "intruder" for route in relay["routes"])

    if not trial.until(stands_by, PATIENCE, 0.3):
        trial.complain("process", "the relay with another destination does not stand by")
    events = trial.write(2 * BATCH)
    if (done := trial.command(store, "relay", "--to", stray.url, "--drain")).returncode != 2:
        trial.complain("process", f"a drain to another destination ended with {done.returncode}: {done.stderr.strip()}")
    trial.await_delivery("beside a relay that stands by", events)
    intruder.stop()


def stopped_put(trial):
    """`put` gets SIGTERM while its input is open and ends within a line. It has accepted every whole line."""
    for number in range(2):
        Producer(trial, trial.stores[0], f"stream{number}-", "put").stop_put_amid_a_stream()


@contextmanager
def failure_of(trial, name, is_away=False, probed_within=0):
    trial.receivers[name].fail(is_away)
    start = time.monotonic()
    yield
    trial.note(f"{name} recovers")
    trial.receivers[name].recover()
    allow_unleased_probes(trial, name, start, time.monotonic() + probed_within)


def refusal_within_a_batch(trial):
    """A broker refuses the first event of an aggregate, and would take those behind it."""
    receiver = next(iter(trial.receivers.values()))
    for _ in range(3):  # A batch may end right behind the first event.
        (head,) = trial.writer.new_aggregates(1)
        receiver.refused_once[head.number] = True
        trial.await_delivery("after a refusal", trial.writer.commit([head, trial.writer.successor(head)]))


def failing(trial):
    if not trial.case.isdisjoint({"sqs", "redis"}):
        refusal_within_a_batch(trial)
    for name in [next(iter(trial.receivers)), trial.chance.choice(list(trial.receivers))]:
        with failure_of(trial, name):
            others_go_on(trial, name, "fails")


def others_go_on(trial, name, state):
    """The other destinations get all that was written so far, and `check` tells of the one that does not."""
    trial.write(3)
    others = [destination for destination in trial.ledger.destinations if destination.name != name]
    # What Waybill has yet to append may wait for room in a bounded store.
    events = [event for event in list(trial.ledger.events.values())
              if "unbounded" in trial.case or event.committed < math.inf]
    trial.await_delivery(f"while {name} {state}", events, others)
    trial.probe_soon()


def outage(trial):
    """The first destination stays down until every store has paused it, and through a restart. Nobody resumes it."""
    name = next(iter(trial.receivers))
    outages = {store: Outage(trial.destination(name, store), PAUSE_AFTER) for store in trial.stores}
    trial.ledger.outages += outages.values()
    for store in trial.stores if name != "route" else []:
        trial.ask(store, "subscriptions", "change", name, "--pause-after", f"{PAUSE_AFTER}s")
    trial.await_delivery("before the outage", trial.write(1))

    def look(field, is_wanted):
        for store, one in outages.items():
            setattr(one, field, paused_since(trial, store, name))
        return all(bool(getattr(one, field)) == is_wanted for one in outages.values())

    earliest = time.monotonic() + PAUSE_AFTER
    # On a route, failures that count would use up the attempts of an announcement. A subscription has its own.
    with failure_of(trial, name, is_away=name == "route", probed_within=PAUSE_AFTER):
        trial.write(2 * BATCH)
        trial.until(lambda: look("paused_at", True), PAUSE_AFTER + trial.patience(), 0.5)
        expect_announcements(trial, outages, PAUSED, earliest)
        restart_one(trial)
        others_go_on(trial, name, "is down")
        look("before_recovery", True)
        expect_announcements(trial, outages, RESUMED, time.monotonic())
    trial.until(lambda: look("after_recovery", False), PAUSE_AFTER + trial.patience(), 0.5)
    logs = "".join(relay.log.read_text(errors="replace") for relay in trial.relays)
    for store, one in outages.items():
        warnings = f"{PAUSED} about {one.key} is left out", "an outage can't be noted or told"
        one.is_passed_over = not store.takes_announcements and not any(warning in logs for warning in warnings)


def paused_since(trial, store, name):
    stats = trial.ask(store, "stats")
    entries = [*(route for route in stats.get("routes", []) if name == "route" and route["pattern"] == "*"),
               *(one for one in stats.get("subscriptions", []) if one["name"] == name)]
    return next((entry["paused"]["since"] for entry in entries if entry["paused"]), None)


def expect_announcements(trial, outages, event_type, earliest):
    for store, one in outages.items():
        if one.paused_at and store.takes_announcements:
            event = Event(announcement_number(event_type, one.paused_at), store.name, one.key, type=event_type,
                          place=int(event_type == RESUMED), outcome="committed", begun=earliest, committing=earliest)
            trial.ledger.events[event.number] = event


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
    trial.await_delivery("beside a scheduled event", writer.commit([writer.successor(event) for event in delayed]))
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
    change_timeouts(trial)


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
        for reader in trial.readers:
            reader.stop()
        trial.write(10)
        with trial.cause("what follows this backup is undone", limit=math.inf):
            trial.ask(store, "backup", "--force", "backup")
            for relay in trial.relays:
                relay.stop()
            trial.ask(store, "restore", "--force", "backup")
        trial.start_relays(trial.relays)
        for reader in trial.readers:
            reader.start()


def step_clock(trial, seconds):
    """It steps while there are retry times and a dead relay's leases. A server's clock stays as it is."""
    if seconds < 0:  # A delayed event that no relay has claimed keeps its time, which would then be an hour away.
        with trial.producers_held():
            trial.may_delay = False
        delayed = [event for event in list(trial.ledger.events.values()) if event.due]
        trial.await_delivery("before the step", delayed)
        if trial.ledger.may_drop:  # await_delivery() excuses as many missing events as were dropped.
            trial.until(lambda: have_arrived_or_gone(trial, delayed), 3 * trial.patience(), 0.3)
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


def have_arrived_or_gone(trial, events):
    stored = {number for store in trial.stores for number in store.numbers()}
    return all(trial.ledger.arrivals_of(event, destination) or event.number not in stored
               for event, destination in trial.ledger.owed(events))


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
        with trial.cause("all connections are broken", relays=len(trial.relays)), ExitStack() as stack:
            for reader in trial.readers:
                stack.enter_context(reader.commits_in_doubt())
            trial.at_next_arrival(lambda _: trial.stores[0].database.disconnect_all())
        trial.pass_time(0.7)


def damage(trial):
    """A relay that starts finds a bad page, and rebuilds the file under the other relays and the producers."""
    store = trial.stores[0]
    if "recover=salvage" not in store.url:
        return
    trial.pass_time(0.5)
    trial.until(store.database.spoil_a_page, trial.patience())
    trial.note("a page is damaged")
    restart_one(trial)
    if not trial.until(lambda: trial.ask(store, "stats", may_fail=True).get("salvages"), trial.patience(), 0.3):
        trial.complain("process", "nobody has salvaged the store")
    trial.pass_time(0.5)


def name_in_views(trial, name):
    return trial.receivers[name].allowed if name == "route" else name


def stopped_source(trial):
    """The service goes on committing to its log or publishing to its broker, and the store stays empty."""
    views = Views(trial)
    views.expect_all_is_well("before the source stops")
    for reader in trial.readers:
        reader.stop()
    name = trial.ask(trial.stores[0], "stats").get("sources", [{"source": "a source"}])[0]["source"]
    views.expect(Place("source_unread", name, "SourceDown"), "while nobody reads the source")
    for reader in trial.readers:
        reader.start()
    views.expect_all_is_well("when the source is read again")


def refusal(trial):
    """A receiver can be reached, and answers every event with an error."""
    views, name = Views(trial), trial.chance.choice([name for name in trial.receivers if name != "late"])
    trial.receivers[name].failure = "error"
    trial.write(5)
    views.expect(Place("failing", name_in_views(trial, name), "DestinationFailing"), f"while {name} takes nothing")
    trial.receivers[name].recover()
    trial.write(1)
    views.expect_all_is_well(f"when {name} has recovered")


def poison(trial):
    """Each of some old events is answered with a status that blames the endpoint. All others have to go on."""
    views, name = Views(trial), next(iter(trial.receivers))
    refused, start = trial.receivers[name].refused, time.monotonic()
    for status in BLAMING_THE_ENDPOINT:
        event, = trial.writer.new_aggregates(1)
        event.age, refused[event.number] = OVERDUE, status
        trial.writer.commit([event])
        trial.await_delivery(f"beside an event that gets {status}", trial.write(3))
    # A delivery to a subscription is as old as its entry in the queue, which no producer can date back.
    place = Place("overdue", name_in_views(trial, name), "EventsStuck", is_old_enough_for_page=name == "route")
    views.expect(place, f"while {name} refuses some events")
    trial.receivers[name].refused = {}
    # Their waits have doubled, so the last one is as long as all before it.
    trial.until(lambda: all(trial.ledger.arrivals.get((number, name)) for number in refused), time.monotonic() - start)
    views.expect_all_is_well(f"when {name} takes those events")


def buried_fault(trial):
    """Two events wait behind one that is refused, beside a large backlog of older ones that are due tomorrow."""
    views, name, store = Views(trial), next(iter(trial.receivers)), trial.stores[0]
    later = trial.writer.new_aggregates(LARGE_BACKLOG, delay=24 * HOUR)
    mark(later, type="REMINDED")
    trial.writer.commit(later)
    head, = trial.writer.new_aggregates(1)
    trial.receivers[name].refused[head.number] = 500
    trial.writer.commit([head, trial.writer.successor(head), trial.writer.successor(head)])
    views.expect(Place("blocked", name_in_views(trial, name), "EventsBlocked"), "while two events are blocked")
    trial.receivers[name].refused = {}
    trial.ask(store, "retry", "--status", "failed")  # The receiver has asked for an hour, so that the fault lasts.
    if trial.ask(store, "cancel", "--type", "REMINDED").get("cancelled"):
        mark(later, cancelled={None})
    views.expect_all_is_well("when they are free")


# These are the values of the factor "incident".
INCIDENTS = {incident.__name__.replace("_", "-"): incident for incident in (
    calm, kill, freeze, restart, reroute, reload, failing, outage, pause, cancel, replay, backup, clock_back,
    clock_forward, locked_row, disconnect, damage, conflicting_relay, stopped_put, stopped_source, refusal, poison,
    buried_fault)}
# After these, events wait for a lease. All other cases have one so long that nothing may wait for it.
LOSE_LEASES = {"kill", "freeze", "backup", "clock-back", "clock-forward", "locked-row", "disconnect"}
# A long run leaves out what ends its first relay, needs a clock or settings of its own, excuses the repetition of all
# events, or judges health, which earlier incidents affect.
NOT_IN_LONG_RUNS = {"backup", "clock-back", "clock-forward", "damage", "outage", "replay", "reroute", "stopped-source",
                    "refusal", "poison", "buried-fault"}
