"""What is particular to Python's handlers. ../handlers_test.py tests the protocol."""

import asyncio
import dataclasses
import os
import pickle
import shlex
import signal
import subprocess
import sys
import textwrap
import threading
import unittest
import warnings
from collections.abc import AsyncIterator, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from pathlib import Path
from typing import Any

import waybill
import waybill.asyncio
from sqlalchemy.orm import sessionmaker
from waybill import HandlerEvent, WaybillError

from tests.integration.clients.python.clients import alchemy_engine
from tests.integration.clients.python.handling import DEAD, SUCCEEDED, add, column, new_store, outcomes, settings
from tests.integration.clients.stores import PATIENCE, eventually

BRIEF = timedelta(milliseconds=50)


async def coroutine(event: object, connection: object = None) -> None: ...


def plain(event: object, connection: object = None) -> None: ...


def generator(event: object) -> Iterator[None]:
    yield


async def async_generator(event: object) -> AsyncIterator[None]:
    yield


class Registration(unittest.TestCase):
    def test_registering_a_handler_of_the_wrong_kind_or_signature_is_refused(self) -> None:
        threads, tasks = waybill.Handlers("a.db"), waybill.asyncio.Handlers(alchemy_engine("sqlite:a.db"))
        for register, function, message in (
            (threads.on("T"), coroutine, "needs waybill.asyncio"), (tasks.on("T"), plain, "would block"),
            (threads.on("T"), generator, "is a generator"), (tasks.on("T"), async_generator, "is a generator"),
            (threads.on("T"), lambda: None, "must take"), (threads.on, plain, "name the event types"),
            (threads.on("T", inbox="a"), plain, "needs `database`"), (tasks.on("T", inbox="a"), coroutine, "neither"),
        ):
            self.assertRaisesRegex(TypeError, message, register, function)
        self.assertRaisesRegex(WaybillError, "no handler", threads.start)

    def test_sharing_an_inbox_name_is_refused_where_it_would_hide_events_from_a_handler(self) -> None:
        url, table = new_store(self), {"table": "biz_message_event"}
        engine = alchemy_engine(url)
        outbox = waybill.Handlers(engine, **settings())
        for name in "AB":
            outbox.on(name, inbox="billing")(plain)
        self.assertRaisesRegex(WaybillError, "two handlers of B", outbox.on("B", inbox="billing"), plain)
        with outbox:
            for query, options in (("", table), ("", {"store_options": table}), ("?table=biz_message_event", {})):
                messages = waybill.Handlers(url + query, **settings(database=engine, **options))
                messages.on("C", inbox="billing")(plain)
                self.assertRaisesRegex(WaybillError, "different tables", messages.start)


class WithStore(unittest.TestCase):
    def setUp(self) -> None:
        self.url = new_store(self)
        self.program = Path(self.url.removeprefix("sqlite:")).with_name("program")
        self.real = f'exec {shlex.quote(os.environ["WAYBILL_COMMAND"])} "$@"'
        self.write_program(self.real)
        warnings.filterwarnings("ignore", "coroutine .* was never awaited")

    def write_program(self, command: str) -> None:
        self.program.write_text(f'#!/bin/sh\necho $$ >"$0.pid"\n{command}\n')
        self.program.chmod(0o755)

    def relay(self) -> int:
        return int(self.program.with_suffix(".pid").read_text())

    def relay_is_gone(self) -> bool:
        try:
            return ") Z " in Path(f"/proc/{self.relay()}/stat").read_text()
        except OSError:
            return True

    def handlers(self, function: Callable[..., object], api: Any = waybill, **options: object) -> Any:
        handlers = api.Handlers(self.url, program=self.program, **options)
        handlers.on("T")(function)
        return handlers


class Threads(WithStore):
    def test_a_handler_fails_if_it_raises_or_returns_an_unrun_coroutine_or_generator(self) -> None:
        acts = [coroutine, generator, async_generator, lambda _: sys.exit("\ud800"), lambda _: next(iter(()))]
        handlers = self.handlers(lambda event: "good" in event.no or acts[int(event.no)](event))
        with self.assertLogs("waybill") as log, handlers:
            # A success follows each failure, because failures in a row would stop the counting of attempts.
            for number in range(5):
                add(self.url, str(number), f"{number} good")
                self.assertEqual(outcomes(self.url)[-2:], [DEAD, SUCCEEDED])
        self.assertEqual(sum("Traceback" in line for line in log.output), 5)

    def test_handlers_run_in_registration_order_and_get_an_immutable_event(self) -> None:
        seen: list[Any] = []
        handlers = self.handlers(seen.append)
        handlers.on("*")(lambda _: seen.append("other"))
        handlers.on("T", "T")(lambda _: seen.append("second"))
        add(self.url, "E1")
        with handlers:
            outcomes(self.url)
        self.assertEqual(seen, [pickle.loads(pickle.dumps(seen[0])), "second"])
        self.assertRaises(dataclasses.FrozenInstanceError, setattr, seen[0], "no", "E2")
        copy = HandlerEvent(**dataclasses.asdict(seen[0]))
        self.assertEqual((copy.attributes["id"], copy.attempt, copy.cancellation.is_set()), ("E1", 1, False))

    def test_a_handler_may_call_stop_and_the_handlers_can_then_be_started_again(self) -> None:
        handlers = self.handlers(lambda _: handlers.stop(), stop_timeout=timedelta(days=1))
        for number in ("E1", "E2"):
            with handlers:
                self.assertRaisesRegex(WaybillError, "running already", handlers.start)
                self.assertRaisesRegex(WaybillError, "running already", handlers.drain)
                self.assertRaisesRegex(WaybillError, "before the start", handlers.on("U"), plain)
                add(self.url, number)
                self.assertTrue(eventually(self.relay_is_gone))
        self.assertEqual((outcomes(self.url), handlers.status().state), ([SUCCEEDED] * 2, "critical"))
        self.assertTrue(eventually(lambda: not any("waybill" in thread.name for thread in threading.enumerate())))

    def test_a_drain_in_a_sqlalchemy_session_leaves_no_rows_after_the_session_is_rolled_back(self) -> None:
        for kind in ("sqlite", "postgres"):
            url = new_store(self, kind)
            engine = alchemy_engine(url)
            self.addCleanup(engine.dispose)
            sessions = sessionmaker(engine)
            handlers = waybill.Handlers(sessions, **settings())
            handlers.on("T", inbox="billing")(plain)
            with engine.connect() as connection:
                connection.begin()
                sessions.configure(bind=connection, join_transaction_mode="create_savepoint")
                with sessions() as session:
                    waybill.Outbox().append(session, waybill.Event("E1", ("ORDER", 1), "T", {}))
                    self.assertEqual([len(handlers.drain(session)) for _ in range(2)], [1, 0])
                    self.assertFalse(waybill.consume_once(session, "billing", "E1"))
                    jobs = self.handlers(plain, table="biz_message_event")
                    self.assertRaisesRegex(WaybillError, "only the outbox", jobs.drain, session)
            self.assertEqual(column(url, "event_no") + column(url, "event_no", "biz_event_inbox"), [])

    def test_a_frozen_relay_blocks_neither_status_nor_stop(self) -> None:
        with self.handlers(plain, stop_timeout=BRIEF) as handlers:
            os.kill(self.relay(), signal.SIGSTOP)
            os.waitpid(self.relay(), os.WUNTRACED)
            self.assertEqual(handlers.status(BRIEF).state, "unknown")
        self.assertTrue(eventually(self.relay_is_gone))

    def test_calling_stop_makes_a_hanging_start_raise_an_error(self) -> None:
        self.write_program("sleep 1000")
        handlers = self.handlers(plain, stop_timeout=BRIEF)
        with ThreadPoolExecutor() as pool:
            start = pool.submit(handlers.start)
            self.assertTrue(eventually(self.program.with_suffix(".pid").exists))
            handlers.stop()
            self.assertRaisesRegex(WaybillError, "stopped during the start", start.result, PATIENCE)

    def test_restarts_go_on_while_the_program_is_missing(self) -> None:
        with self.handlers(plain) as handlers:
            self.program.unlink()
            os.kill(self.relay(), signal.SIGKILL)
            self.assertTrue(eventually(lambda: "cannot start" in handlers.status().summary))
            self.write_program(self.real)
            add(self.url, "E1")
            self.assertEqual(outcomes(self.url), [SUCCEEDED])


class Tasks(WithStore, unittest.IsolatedAsyncioTestCase):
    async def test_handlers_run_on_the_services_loop_and_must_finish_their_work(self) -> None:
        loops = set()

        async def handle(event: HandlerEvent) -> object:
            loops.add(asyncio.get_running_loop())
            if event.no == "cancelled":
                raise asyncio.CancelledError
            return coroutine(event) if event.no == "forgetful" else None

        add(self.url, "cancelled", "forgetful", "good")
        async with self.handlers(handle, waybill.asyncio):
            self.assertEqual(await asyncio.to_thread(outcomes, self.url), [DEAD, DEAD, SUCCEEDED])
        self.assertEqual(loops, {asyncio.get_running_loop()})

    async def test_an_async_handler_may_call_stop(self) -> None:
        async def handle(_: HandlerEvent) -> None:
            await handlers.stop()

        handlers = self.handlers(handle, waybill.asyncio, stop_timeout=timedelta(days=1))
        add(self.url, "E1")
        async with handlers:
            self.assertTrue(await asyncio.to_thread(eventually, self.relay_is_gone))
        self.assertEqual(outcomes(self.url), [SUCCEEDED])


class Processes(WithStore):
    def run_service(self, code: str) -> None:
        """Runs the code in a process of its own, which must end well, in silence, and leave no relay."""
        head = ("import asyncio, os, queue, signal, sys, waybill.asyncio\n"
                "from tests.integration.clients.python.handling import *\n"
                "url, program = sys.argv[1:]\nhandlers = waybill.Handlers(url, program=program)\n")
        command = [sys.executable, "-Walways::ResourceWarning", "-Wignore::DeprecationWarning", "-c",
                   head + textwrap.dedent(code), self.url, str(self.program)]
        done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=False)
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        self.assertTrue(eventually(self.relay_is_gone))

    def test_a_forked_child_leaves_its_parents_relay_alone_and_may_start_its_own(self) -> None:
        self.run_service("""
            handlers.on("T")(repr)
            files = os.listdir("/proc/self/fd")
            with handlers:
                if os.fork() == 0:
                    assert os.listdir("/proc/self/fd") == files
                    assert "not started" in handlers.status().summary
                    handlers.stop()
                    handlers.start()
                    assert stores.eventually(lambda: handlers.status().state == "ok")
                    sys.exit()
                assert os.wait()[1] == 0
                add(url, "E1")
                assert (outcomes(url), handlers.status().restarts) == ([SUCCEEDED], 0)
        """)

    def test_an_exit_without_stop_lets_the_running_handler_finish(self) -> None:
        add(self.url, "E1")
        self.run_service("""
            begun = queue.Queue()
            handlers.on("T")(lambda event: begun.put(event) or event.cancellation.wait(0.3))
            handlers.start()
            begun.get()
        """)
        self.assertEqual(column(self.url, "publish_status"), [SUCCEEDED])

    def test_a_handler_can_still_use_a_thread_pool_while_the_interpreter_exits(self) -> None:
        add(self.url, "E1")
        self.run_service("""
            begun = queue.Queue()
            @handlers.on("T")
            def handle(event):
                from concurrent.futures import ThreadPoolExecutor
                pool.append(ThreadPoolExecutor())
                begun.put(event)
                event.cancellation.wait(0.5)
                pool[0].submit(int).result()
            pool = []
            handlers.start()
            begun.get()
            pool[0].submit(int)  # The pool's thread is no daemon if the main thread starts it.
        """)
        self.assertEqual(column(self.url, "publish_status"), [SUCCEEDED])

    def test_handlers_go_on_while_another_thread_keeps_the_service_alive(self) -> None:
        self.run_service("""
            import threading
            handlers.on("T")(repr)
            handlers.start()
            threading.Thread(target=lambda: (threading.main_thread().join(), add(url, "E1"), outcomes(url))).start()
        """)
        self.assertEqual(column(self.url, "publish_status"), [SUCCEEDED])

    def test_an_event_uses_up_no_attempt_when_the_asyncio_loop_of_its_handler_is_closed(self) -> None:
        self.run_service("""
            handlers = waybill.asyncio.Handlers(url, program=program)
            @handlers.on("T")
            async def handle(event): ...
            asyncio.run(handlers.start())
            add(url, "E1")
            assert stores.eventually(lambda: "not running" in asyncio.run(handlers.status()).summary)
        """)
        self.assertEqual(column(self.url, "retry_count"), ["0"])

    def test_a_write_to_a_closed_pipe_does_not_kill_the_service(self) -> None:
        self.write_program("""exec <&-; echo '{"kind": "ready", "concurrency": 1}'; sleep 1""")
        self.run_service("""
            signal.signal(signal.SIGPIPE, signal.SIG_DFL)
            handlers.on("T")(repr)
            with handlers:
                pass
        """)
