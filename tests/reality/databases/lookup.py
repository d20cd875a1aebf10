"""How a client asks several candidates for the primary."""

import asyncio
from collections.abc import Coroutine, Iterable
from contextlib import suppress
from typing import Any, TypeVar

from connection import Failure

LOOKUP_SECONDS = 0.2

Answer = TypeVar("Answer")


async def first_answer(questions: Iterable[Coroutine[Any, Any, Answer]]) -> Answer:
    """Asks in parallel, and returns the answer that is first in the given order, as soon as that is certain."""
    loop = asyncio.get_running_loop()
    deadline = loop.time() + LOOKUP_SECONDS
    tasks = [asyncio.create_task(question) for question in questions]
    try:
        for task in tasks:
            if not task.done():
                await asyncio.wait([task], timeout=deadline - loop.time())
            if task.done():
                with suppress(Failure):
                    return task.result()
        raise Failure("no_primary")
    finally:
        for task in tasks:
            # This also keeps asyncio from logging the failures of finished tasks.
            task.cancel()
