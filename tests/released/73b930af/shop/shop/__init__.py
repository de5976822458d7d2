"""A shop with one race and one crash bug, both in `views.py`."""
