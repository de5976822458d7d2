"""Starts one process of the program. The launcher runs this file by its path."""

import os
import sys


def main() -> None:
    # The project may have its own copy of the SDK, from another release than the plugin.
    sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.dirname(__file__))))
    if os.path.dirname(__file__) in sys.path:
        sys.path.remove(os.path.dirname(__file__))
    sys.argv[:] = ["pytest"]

    from splitbrain import wire
    from splitbrain.race import relay

    assert wire.WIRE is not None, "splitbrain starts this program"
    if os.path.exists(relay.address()):
        relay.serve(wire.WIRE)
    else:
        # This import takes over the process, so it must be complete before any other.
        import splitbrain.app  # noqa: F401
        from splitbrain.race import program

        program.serve(wire.WIRE)


main()
