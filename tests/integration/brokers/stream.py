"""A steady stream of events to a receiver that joins in the middle of it."""

import threading
from concurrent.futures import ThreadPoolExecutor

from tests.integration.brokers.stage import SUCCEEDED, Delivery, Judge, describe, event, eventually

AGGREGATES, BATCH, SECONDS_BETWEEN_BATCHES = 3, 5, 0.1


def faults_of_stream(write, join, log, misses_the_start=False):
    """Returns in words what has not arrived, or not in its aggregate's order. Repetitions are allowed.

    `write(numbers)` is called again and again on another thread; event n belongs to the aggregate n % AGGREGATES.
    `join()` starts the receiver, and returns a function that gives the numbers of all arrivals so far. With
    `misses_the_start`, only the events that are written after the first arrival must arrive.
    """
    written, is_over = [], threading.Event()

    def keep_writing():
        while not is_over.wait(SECONDS_BETWEEN_BATCHES):
            written.extend(numbers := range(len(written), len(written) + BATCH))
            write(numbers)

    def let_flow():
        end = len(written) + 10 * BATCH
        eventually(lambda: len(written) >= end or writer.done(), "the writer")

    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(keep_writing)
        try:
            let_flow()
            arrivals = join()
            eventually(arrivals, lambda: f"the first arrival. The log:\n{log()[-3000:]}")
            first = len(written) if misses_the_start else 0
            let_flow()
        finally:
            is_over.set()
    writer.result()

    def judge():
        return Judge(Delivery(number, number % AGGREGATES, number) for number in arrivals())

    def lost():
        return describe({"lost": judge().lost(written[first:])})

    eventually(lambda: not lost(), lambda: f"all events: {lost()}. The log:\n{log()[-3000:]}")
    return describe({fault: events for fault, events in judge().faults(written).items() if fault != "lost"})


def writer_of(stage):
    return lambda numbers: stage.put(event(number, number % AGGREGATES) for number in numbers)


def wait_for_first_try(stage):
    """Whatever the relay makes of a receiver that is not there: it warns, or counts events as delivered."""
    stage.wait(lambda: "warning" in stage.log() or stage.count("publish_status = ?", SUCCEEDED))


def reader_of(peer, topic):
    """Returns the function for join(). Some peers give each message only once, so it keeps what they have given."""
    numbers = []

    def arrivals():
        numbers.extend(int(peer.attribute(message, "id")[1:]) for message in peer.read(topic))
        return numbers

    return arrivals
