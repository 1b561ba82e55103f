"""A registered function, and the checks that calling it really runs it."""

import inspect
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True, slots=True)
class Handler:
    function: Callable[..., Any]
    is_async: bool
    inbox: str | None
    database: Any

    def __str__(self) -> str:
        return f"the handler {getattr(self.function, '__qualname__', type(self.function).__name__)}"

    def check_function(self) -> None:
        function = self.function
        # The second is what runs when the handler is an object.
        bodies = [function, type(function).__call__]
        if any(inspect.isgeneratorfunction(body) or inspect.isasyncgenfunction(body) for body in bodies):
            raise TypeError(f"{self} is a generator, so calling it would not run it")
        if not self.is_async and any(map(inspect.iscoroutinefunction, bodies)):
            raise TypeError(f"{self} is an `async def`, which needs waybill.asyncio.Handlers")
        if self.is_async and not any(map(inspect.iscoroutinefunction, [*bodies, inspect.unwrap(function)])):
            raise TypeError(f"{self} would block the event loop; make it an `async def`, or use waybill.Handlers")
        arguments = ("event", "connection") if self.inbox else ("event",)
        try:
            inspect.signature(function, follow_wrapped=False).bind(*arguments)
        except TypeError as error:
            raise TypeError(f"{self} must take the arguments ({', '.join(arguments)}): {error}") from None
        except ValueError:
            pass  # Some built-in functions have no signature.

    def check_result(self, result: object) -> None:
        """Refuses work that is still to be done, which a decorator or a forgotten `await` can return."""
        if isinstance(result, Awaitable) or inspect.isgenerator(result) or inspect.isasyncgen(result):
            raise TypeError(f"{self} returned an object of the type {type(result).__name__} instead of running it")
