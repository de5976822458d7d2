"""Django.

`project` points a scenario's project at the simulation, and `warm_up` prepares it for the forks.
`testing` adapts a test with `race`, with `models` for its objects and `caches` for its cache.
"""

from ..base import Adapter

DJANGO = Adapter("Django", "4.2 to 6")
