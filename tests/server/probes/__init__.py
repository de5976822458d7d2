"""Small applications that run both on a plain PostgreSQL and inside the simulation.

A probe notes what it sees, and expects nothing. `test_comparison.py` compares the two runs.
"""

from . import (  # noqa: F401
    cancellation,
    closing,
    copying,
    cursors,
    errors,
    notifications,
    pipelines,
    pools,
    protocol,
    refusals,
    sessions,
    statements,
    timeouts,
)
