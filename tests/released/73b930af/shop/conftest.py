"""Loads this folder's copy of the plugin. With the splitbrain wheel, you do not need this file."""

import sys

pytest_plugins = [] if "pytest_splitbrain" in sys.modules else ["pytest_splitbrain"]
