"""Handlers inside the service, by the protocol of docs/contributing/handlers.md.

Threads talk to the relay, also under asyncio, so a blocked event loop delays no answer to it. What handlers with and
without asyncio share is written once, as coroutines. Without asyncio these never suspend, and `threads.py` runs them
with no event loop.
"""
