"""Celery.

`broker` takes the messages that it publishes, and runs them as its worker would. `jobs` sends them
through the queues of a scenario, and `racing` through those of a test with `race`.
"""

from ..base import Adapter

CELERY = Adapter("celery", "5.7")
