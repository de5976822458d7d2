"""usage: sim.py [URL]

Runs the probes that `names.json` lists, on the server at URL or else inside the simulation.
"""

import json
import sys
from pathlib import Path

if len(sys.argv) == 1:
    from splitbrain import app

from probes import harness

NAMES = json.loads(Path("names.json").read_text())
# A file that a handler opens would end with its seed.
OUTPUT = Path("observed.jsonl").open("a")  # noqa: SIM115

if len(sys.argv) == 1:
    app.handler("web.work")(lambda ctx: harness.run(app.database_url(), NAMES, OUTPUT))
    app.main()
else:
    harness.run(sys.argv[1], NAMES, OUTPUT)
