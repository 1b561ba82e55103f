"""How long a new row takes to be found in a table without a status, beside few and many delivered rows.

It is a measurement and no test: run it on a quiet machine, with WAYBILL_COMMAND and WAYBILL_TEST_MYSQL set.
Two databases have Debezium's table. In turn, each gets one row, which is timed from its commit until a relay has
printed it: first a relay that starts then, next one that runs and polls every 10 ms. The exit status is 1 if a median
with many rows is more than twice that with few.
"""

import argparse
import json
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, closing
from statistics import median

from tests.stores.other_outboxes.products import Debezium
from tests.stores.other_outboxes.shop import Shop, server_of

FEW, PER_TRANSACTION = 1000, 10_000


def filled(stack, server, rows, skips):
    shop = stack.enter_context(closing(Shop(Debezium, server, stack.enter_context(tempfile.TemporaryDirectory()))))
    if skips:
        shop.url += "&existing=skip"
    else:
        shop.waybill("init")
    for first in range(0, rows, PER_TRANSACTION):
        shop.write(range(first, min(rows, first + PER_TRANSACTION)))
    shop.waybill("init", timeout=None)
    subprocess.run(shop.words("relay", "--to", "stdout:", "--drain", "--batch", 1000, "--quiet"),
                   stdout=subprocess.DEVNULL, check=True)
    return shop


def seconds_until_printed(shop, number, relay=None):
    """Counts from the row's commit. Without a relay that runs, it starts one."""
    shop.write([number])
    start = time.monotonic()
    with ExitStack() as stack:
        words = shop.words("relay", "--to", "stdout:", "--drain", "--quiet")
        relay = relay or stack.enter_context(subprocess.Popen(words, stdout=subprocess.PIPE))
        line = relay.stdout.readline()
        seconds = time.monotonic() - start
    if json.loads(line)["id"] != shop.form.expected(number)["id"]:
        sys.exit(f"another row has come: {line}")
    return seconds


def compare(what, shops, numbers, relays=(None, None)):
    rounds = [[seconds_until_printed(shop, number, relay) for shop, relay in zip(shops, relays, strict=True)]
              for number in numbers]
    few, many = (median(times) for times in zip(*rounds, strict=True))
    print(f"{what}: {few * 1000:.1f} ms beside few, {many * 1000:.1f} ms beside many, ratio {many / few:.2f}")
    return many <= 2 * few


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("store", choices=["sqlite", "mariadb", "mysql9"])
    parser.add_argument("--rows", type=int, default=1_000_000, help="how many are many (default: 1000000)")
    parser.add_argument("--rounds", type=int, default=31, help="new rows for each median (default: 31)")
    parser.add_argument("--skip", action="store_true", help="count the old rows as delivered by existing=skip")
    options = parser.parse_args()
    server = None if options.store == "sqlite" else server_of(options.store) or parser.error("there is no such server")
    with ExitStack() as stack:
        shops = [filled(stack, server, rows, options.skip) for rows in (FEW, options.rows)]
        first = max(FEW, options.rows)
        holds = compare("a relay that starts", shops, range(first, first + options.rounds))
        relays = []
        for shop in shops:
            words = shop.words("relay", "--to", "stdout:", "--poll", "10ms", "--quiet")
            relays.append(stack.enter_context(subprocess.Popen(words, stdout=subprocess.PIPE)))
            stack.callback(relays[-1].terminate)
        holds &= compare("a relay that runs", shops, range(first + options.rounds, first + 2 * options.rounds), relays)
    sys.exit(0 if holds else 1)


if __name__ == "__main__":
    main()
