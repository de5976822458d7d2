"""Write nodes for the splitbrain simulator as ordinary asyncio code.

    splitbrain sweep register.ron --program 'python3 node.py'

`node` and `disk` have the classes for the protocol `Process`, and `service` those for the services
of a `System`. `app` runs an existing application instead, and `testing` has `race` for `unittest`.
Those two are not imported here, and neither are the packages behind them: `race`, `launcher`,
`adapters`.

The other modules run nodes and services: `loop` is the event loop on virtual time, `isolation`
keeps nodes apart, `wire` talks to splitbrain, and `runtime` joins these. `clocks`, `entropy`,
`guards`, `logs` and `debugger` adapt the standard library, by means of `patching`.

Under `race`, pytest starts after this package has been imported. The following word keeps it from
warning of that: PYTEST_DONT_REWRITE
"""

import sys

# Older versions must be able to parse this file, and cannot parse the others.
if sys.version_info < (3, 10):  # noqa: UP036
    raise ImportError(
        "splitbrain needs Python 3.10 or newer, and this is Python "
        + sys.version.split()[0]
        + ": name a newer interpreter in `--program`"
    )

from .isolation import isolate
from .loop import Timeout
from .node import Log, Node, Redirect, Refused, main, on_message, on_record, on_request

__all__ = [
    "Log",
    "Node",
    "Redirect",
    "Refused",
    "Timeout",
    "isolate",
    "main",
    "on_message",
    "on_record",
    "on_request",
]
