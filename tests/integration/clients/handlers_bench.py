"""Measures handlers that do nothing beside `relay --to stdout:`. It needs an idle machine, and the system's Python."""

import argparse
import contextlib
import os
import random
import statistics
import subprocess
import time
from datetime import timedelta
from pathlib import Path

from tests.integration.clients.service import VARIANTS, Service, event, put
from tests.integration.clients.stores import empty_database, eventually, servers, waybill
from tests.support.testkit import Session


@contextlib.contextmanager
def new_store(server):
    with empty_database(server) as url:
        waybill("init", url)
        with Session(url) as session:
            yield url, session


@contextlib.contextmanager
def running(url, runner, work, is_heard):
    """Yields a function that waits for the next event. `runner` is `stdout/WORKERS` or `LANGUAGE/VARIANT`."""
    language, variant = runner.split("/")
    if language == "stdout":
        words = ["relay", "--quiet", "--store", url, "--to", "stdout:", "--workers", variant]
        with subprocess.Popen([os.environ["WAYBILL_COMMAND"], *words],
                              stdout=subprocess.PIPE if is_heard else subprocess.DEVNULL) as relay:
            try:
                yield relay.stdout.readline if is_heard else None
            finally:
                relay.terminate()
        return
    with Service(language, work / language, store=url, variant=variant,
                 mode="report" if is_heard else "nothing") as service:
        yield service.ready().reports.acquire
        service.stop()


def rate(server, runner, options):
    """Events a second, from the first to the last time of delivery that the store has recorded."""
    with new_store(server) as (url, sql):
        put(url, (event(f"e{n}", n % 10_000, {"n": n, "text": "x" * 180}) for n in range(options.events)))
        with running(url, runner, options.work, False):
            for query in ("publish_status FROM biz_outbox_event ORDER BY id DESC LIMIT 1",
                          "min(publish_status) FROM biz_outbox_event"):
                eventually(lambda query=query: sql(f"SELECT {query}") == [(2,)], step=lambda: time.sleep(0.5))
        [(first, last)] = sql("SELECT min(published_time), max(published_time) FROM biz_outbox_event")
    took = last - first
    return options.events / (took.total_seconds() if isinstance(took, timedelta) else took / 1e6)


def latency(server, runner, options):
    """The median of the milliseconds from before an INSERT to the line that reports its event."""
    times = []
    with new_store(server) as (url, sql), running(url, runner, options.work, True) as await_event:
        for n in range(150):
            time.sleep(random.uniform(0.01, 0.03))
            begun = time.monotonic()
            sql("INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source, "
                f"publish_channel, event_payload) VALUES ('e{n}', 'ORDER', '{n}', 'PAID', 'shop', 'MQ', '{{}}')")
            await_event()
            times.append(1000 * (time.monotonic() - begun))
    return statistics.median(times)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("work", type=Path, help="the folder that has each language's WORK")
    parser.add_argument("--stores", nargs="+", default=["sqlite", "mysql9", "postgres"])
    parser.add_argument("--languages", nargs="+", choices=VARIANTS, default=list(VARIANTS))
    parser.add_argument("--events", type=int, default=200_000)
    parser.add_argument("--rounds", type=int, default=3)
    options, urls = parser.parse_args(), servers()
    runners = ["stdout/1", "stdout/4"]  # A relay has one worker by default.
    runners += [f"{language}/{variant}" for language in options.languages for variant in VARIANTS[language]]
    print(f"{'store':9} {'to':13} {'events/s':>9} {'ratio':>6} {'p50 ms':>7}")
    for kind in options.stores:
        rounds = [{runner: rate(urls[kind], runner, options) for runner in runners} for _ in range(options.rounds)]
        rates = {runner: statistics.median(one[runner] for one in rounds) for runner in runners}
        for runner in runners:
            print(f"{kind:9} {runner:13} {rates[runner]:9.0f} {rates[runner] / rates['stdout/1']:6.2f} "
                  f"{latency(urls[kind], runner, options):7.1f}", flush=True)


if __name__ == "__main__":
    main()
