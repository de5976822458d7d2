"""fakeredis.

`store` uses it as the simulated server, and imports it. `clients` adapts a project's own use of it.
"""

from ..base import Adapter

FAKEREDIS = Adapter("fakeredis", "2.42")
