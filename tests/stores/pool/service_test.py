"""service_test.py PROGRAM KIND: the example `service` bills each order once, through a restart and a crash."""

import subprocess
import sys
from contextlib import ExitStack

from tests.support.testkit import PATIENCE, Server, eventually


def play(stack, program, kind):
    # A reset gives a session of MySQL the server's character set.
    server = Server.of(stack, kind, "--character-set-server=latin1", "--collation-server=latin1_swedish_ci").start()
    service = stack.enter_context(subprocess.Popen([program, server.url], text=True, stdin=subprocess.PIPE,
                                                   stdout=subprocess.PIPE))
    stack.callback(service.kill)

    def order(numbers):
        print(*(f"{number} 100" for number in numbers), sep="\n", file=service.stdin, flush=True)

    def await_count(rows, least):
        def is_reached():
            assert service.poll() is None, "the service has ended"
            return server.sql(f"SELECT COUNT(*) FROM {rows}")[0][0] >= least
        eventually(is_reached, f"{least} of {rows}", despite=server.errors)

    order(range(20))
    await_count("invoices", 20)
    server.stop()
    order(range(10, 40))  # Ten of them are repeated.
    server.start()
    await_count("invoices", 40)

    # The crash meets a transaction that has written its order, and waits to append the event.
    with server.session() as blocker:
        blocker("LOCK TABLES biz_outbox_event READ")
        order(range(40, 60))
        await_count("information_schema.processlist WHERE LOCATE('INSERT INTO biz_outbox_event', info) > 0 "
                    "AND id <> CONNECTION_ID()", 1)
        server.kill()
    server.start()
    said, _ = service.communicate(timeout=2 * PATIENCE)
    assert (service.returncode, said) == (0, "60 orders, 60 invoices, 6000 cents billed\n"), (service.returncode, said)
    assert server.sql("SELECT COUNT(*) FROM biz_outbox_event")[0][0] == 60


if __name__ == "__main__":
    with ExitStack() as cleanup:
        play(cleanup, *sys.argv[1:])
