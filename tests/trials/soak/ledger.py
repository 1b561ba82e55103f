"""What producers committed, what receivers wrote down, and what was done meanwhile. Times are monotonic seconds."""

import base64
import math
import random
from collections import defaultdict
from dataclasses import dataclass, field

LETTERS = "abc XYZ 0123 \"\\/\n\t{}[]:, äßñ €漢字 😀"
PAUSED, RESUMED = "waybill.destination.paused", "waybill.destination.resumed"
OWED, OPTIONAL, OLDER = "owed", "optional", "it is older than the subscription"


@dataclass
class Event:
    number: str
    store: str
    aggregate: str
    place: int = 0                 # Places rise with the ids of an aggregate, and in the order of its commits.
    type: str = "PAID"
    id: int | None = None          # The database assigns it unless the producer does.
    size: int = 100
    media_type: str | None = None  # An event with a media type has body() in place of JSON.
    outcome: str = "open"          # It ends as "committed", "rolled back", "refused" or "in doubt".
    begun: float = 0
    committing: float = math.inf   # It became visible between this time and the next.
    committed: float = math.inf
    due: float = 0
    is_scheduled: bool = False     # Later events of its aggregate may pass it.
    age: float = 0                 # Its producer dates it back by so many seconds.
    deleted: float | None = None
    put_back: float | None = None
    heir_of: "Event | None" = None  # It was written with the key of that deleted event.
    offered_again: int = 0         # So often has a source had to append it, when it may have been stored already.
    cancelled: set = field(default_factory=set)  # These destinations must not get it. None stands for all.

    def body(self):
        """Every byte occurs. The start is no UTF-8, and the end is what columns and lines tend to trim."""
        chance = random.Random(self.number)
        middle = bytes(chance.sample(range(256), 256)) + chance.randbytes(self.size + chance.randrange(3))
        return b"\xff\0" + middle + chance.choice([b"\0", b" ", b"\r\n"])

    def payload(self):
        """The same each time, so that nobody has to remember it."""
        if self.media_type:
            return {"waybill:datacontenttype": self.media_type, "data_base64": base64.b64encode(self.body()).decode()}
        chance = random.Random(self.number)
        return {"event": self.number, "text": "".join(chance.choices(LETTERS, k=40)), "padding": "x" * self.size,
                "cents": chance.randrange(10**12), "list": [None, True, {"none": []}]}

    def is_intact(self, delivery):
        """Whether a CloudEvent has this event's aggregate, and its JSON or its bytes with their type."""
        wanted = {"subject": f"ORDER/{self.aggregate}", "data": self.payload(), "data_base64": None}
        if self.media_type:
            wanted |= {"data": None, "data_base64": wanted["data"]["data_base64"], "datacontenttype": self.media_type}
        return all(delivery.get(key) == value for key, value in wanted.items())


@dataclass(frozen=True)
class Destination:
    """A route, or a subscription whose `add` ran from `adding` to `added`."""

    store: str
    name: str
    type: str | None = None
    adding: float = -math.inf
    added: float = -math.inf
    acknowledges: bool = True      # The store cannot know what a subscriber of zmq+pub still lacks.

    @property
    def is_route(self):
        return self.name == "route"


@dataclass
class Arrival:
    time: float
    acknowledged: bool = True
    intact: bool = True


@dataclass
class Cause:
    """Allows one repetition of each event that arrived between `start` and `end`, up to `limit` for a destination."""

    what: str
    start: float
    end: float
    limit: float = math.inf
    destination: str | None = None


@dataclass
class Replay:
    """It queued `queued` events. If it named one, that event has to arrive once more."""

    destination: Destination
    start: float
    end: float
    queued: int
    number: str | None = None


@dataclass
class Pause:
    destination: Destination
    start: float
    end: float = math.inf


@dataclass
class Outage:
    """A destination with `pause_after` was kept down. The times are texts of `stats`, or None for no pause."""

    destination: Destination
    pause_after: float
    paused_at: str | None = None
    before_recovery: str | None = None
    after_recovery: str | None = None
    is_passed_over: bool = False   # The table takes no announcement, and no relay has warned of that.

    @property
    def key(self):
        return "route:*" if self.destination.is_route else f"subscription:{self.destination.name}"


def announcement_number(event_type, paused_at):
    """Stands in for Waybill's own number, which the trial does not know before the event arrives."""
    return f"{event_type}@{paused_at}"


@dataclass
class Deadline:
    """These deliveries, as pairs of event and destination, were awaited until `time`."""

    deliveries: list
    time: float
    circumstance: str


@dataclass
class Probe:
    """A run of `waybill check` that was to warn of anything older than `age`."""

    store: str
    start: float
    end: float
    age: float
    is_ok: bool
    output: str = ""


@dataclass
class Inquiry:
    """A run of `waybill show` for a delivery that stood still, with the kinds of reason that it gave for it."""

    event: Event
    destination: Destination
    start: float
    end: float
    kinds: list


@dataclass
class Ledger:
    """Threads only add to it, and each event has one writer, so it needs no lock."""

    ordered: bool = False
    keeps_all: bool = True         # No retention and no bound removes rows.
    may_drop: bool = False
    keeps_copies: bool = False     # Each INSERT is copied, so deleting its row takes no event back.
    has_broker: bool = True        # A source acknowledges to a broker, and not to a log.
    stepped_back: float = math.inf  # Then the clock of the stores was set back.
    events: dict = field(default_factory=dict)
    destinations: list = field(default_factory=list)
    arrivals: dict = field(default_factory=lambda: defaultdict(list))  # The key is number and destination's name.
    causes: list = field(default_factory=list)
    replays: list = field(default_factory=list)
    pauses: list = field(default_factory=list)
    published: dict = field(default_factory=lambda: defaultdict(list))  # The events of each store's source, in order.
    rows: dict = field(default_factory=dict)  # The numbers in a store with a source at the end, in the order of ids.
    outages: list = field(default_factory=list)
    announcements: list = field(default_factory=list)  # These CloudEvents about outages have arrived anywhere.
    deadlines: list = field(default_factory=list)
    probes: list = field(default_factory=list)
    inquiries: list = field(default_factory=list)
    stats: dict = field(default_factory=dict)  # This is the latest `stats --json` of each store.
    notes: list = field(default_factory=list)  # Time and text of what was done, for the story of an event.

    def arrivals_of(self, event, destination):
        return self.arrivals.get((event.number, destination.name), [])

    def first_arrival(self, event, destination):
        arrivals = self.arrivals_of(event, destination)
        return arrivals[0].time if arrivals else math.inf

    def dropped(self, store):
        """So many events may be missing at each destination."""
        return self.stats[store]["dropped"] if self.may_drop and store in self.stats else 0

    def replays_of(self, event, destination):
        return [replay for replay in self.replays if replay.destination == destination and replay.queued
                and replay.number in (None, event.number) and event.committing < replay.end]

    def is_kept(self, event):
        return self.keeps_copies or event.deleted is None or event.put_back is not None

    def second_lives(self, event):
        """How often a source may have stored the event anew. A number is free once its event is purged or dropped."""
        return 0 if self.keeps_all else event.offered_again

    def duty(self, event, destination):
        """OWED, OPTIONAL, or the reason why the event must not arrive there."""
        if event.outcome in ("rolled back", "refused"):
            return f"it was {event.outcome}"
        if event.store != destination.store or destination.type not in (None, event.type):
            return "it is not wanted there"
        is_queued_anew = event.deleted is not None or bool(self.replays_of(event, destination))
        if event.cancelled & {None, destination.name}:
            return OPTIONAL if is_queued_anew else "it was cancelled"
        if event.committed < destination.adding:
            return OPTIONAL if is_queued_anew else OLDER
        if event.outcome != "committed" or event.committing < destination.added:
            return OPTIONAL
        return OWED if self.is_kept(event) else OPTIONAL

    def owed(self, events=None, destinations=None):
        """Pairs of event and destination, arrived or not."""
        events = list(self.events.values()) if events is None else events
        return [(event, destination) for destination in (self.destinations if destinations is None else destinations)
                for event in events if self.duty(event, destination) == OWED]

    def missing(self, deliveries, time=math.inf):
        """Those that had not arrived before that time, at destinations that lack more than was dropped."""
        lacking = defaultdict(list)
        for event, destination in deliveries:
            # A row may have been deleted since the list was made.
            if self.first_arrival(event, destination) >= time and self.duty(event, destination) == OWED:
                lacking[destination].append((event, destination))
        return [delivery for destination, some in lacking.items() if len(some) > self.dropped(destination.store)
                for delivery in some]
