"""Small random contents of the tables. Each column has few values, so that rows lie on both sides of every guard."""

import random
from types import SimpleNamespace as Row


class Time(int):
    """Microseconds since 1970."""


class Day(int):
    """Days since 1970."""


DAY = 86_400_000_000
TODAY = 20_000
EARLY, PAST, NOW, LATER = TIMES = [Time((TODAY + days) * DAY) for days in (-2, -1, 0, 1)]
FIVE_MINUTES_AGO = Time(NOW - 300_000_000)
IDS = range(1, 13)
NEVER = 2**63 - 1


def draw(seed):
    """{table: rows, in the order of their keys}"""
    chance = random.Random(seed)
    pick = chance.choice

    def some(values, share):
        return [value for value in values if chance.random() < share]

    def mostly(usual, *others):
        return usual if chance.random() < 0.75 else pick(others)

    def events(**more):
        status = pick([0, 0, 1, 1, 2, 3, 3, 4])
        return [Row(
            id=n, event_no=f"E{n}", aggregate_type=mostly("a", "b"), aggregate_id=mostly("a", "b"),
            event_type=mostly("a", "b"), event_version=1, event_source="a", publish_channel=mostly("a", "b"),
            topic=mostly("a", "b"), trace_id=mostly("a", "b"), event_payload="{}", deleted=mostly(0, 1),
            publish_status=pick([status, pick(range(5))]), retry_count=pick([0, 0, 1, 2]), max_retry_count=2,
            version=mostly(1, 0, 2), locked_by=mostly("me", "other"), next_retry_time=pick([None, None, *TIMES]),
            lock_until=pick([None, FIVE_MINUTES_AGO, *TIMES]), last_publish_time=pick([None, *TIMES]),
            create_time=pick(TIMES), update_time=pick(TIMES), **more) for n in some(IDS, pick([0.15, 0.5, 1, 1]))]

    days = [Day(time // DAY) for time in TIMES]
    counted = [(day, kind, status) for day in days for kind in "ab" for status in range(5)]
    return {
        "biz_outbox_event": events(),
        "biz_outbox_event_archive": events(archive_time=EARLY),
        "biz_event_inbox": [Row(consumer="ab"[seed % 2], event_no=f"E{time}", consume_time=time)
                            for time in some(TIMES, 0.7)],
        "biz_event_stat": [Row(stat_date=day, event_type=kind, publish_status=status, event_count=mostly(1, 0),
                               update_time=EARLY) for day, kind, status in some(counted, pick([0, 0.05, 0.3]))],
        "waybill_stat_day": [Row(stat_date=day) for day in some(days, 0.7)],
        "waybill_counter": [Row(name=name, value=ord(name)) for name in some("ab", 0.7)],
        "waybill_note": [Row(name=name, value=mostly("a", "b")) for name in some("ab", 0.7)],
        "waybill_attempt": [Row(id=n, event_table=mostly("a", "b"), event_id=mostly(5, 6), attempt_time=pick(TIMES),
                                outcome="fail", route="", took=0, reason="") for n in some(IDS, 0.3)],
        # The times of subscriptions are plain numbers.
        "waybill_subscription": [Row(id=n, event_table=mostly("a", "b"), name=f"s{n}", catching_up=int(pick(IDS) == 1),
                                     state=f"state {n}", definition="") for n in some([1, 2, 3], 0.7)],
        "waybill_subscription_mark": [Row(event_table=table, event_id=n, takers="mark")
                                      for table in "ab" for n in some(IDS, 0.7)],
        "waybill_subscription_queue": [Row(subscription=one, event_id=n, queued=pick([1, 2, 3]))
                                       for one in (0, 1, 2, 3) for n in some(IDS, pick([0, 0.2, 0.6]))],
        "waybill_subscription_held": [Row(subscription=one, event_id=n, aggregate=pick([2, 3, 4]), dead=mostly(0, 1),
                                          due=pick([1, 2, 3, NEVER]), attempts=mostly(1, 0), queued=pick([1, 2, 3]),
                                          changed=pick([1, 2, 3]), reason="")
                                      for one in (1, 2, 3) for n in some(IDS, pick([0, 0.2, 0.6]))],
    }
