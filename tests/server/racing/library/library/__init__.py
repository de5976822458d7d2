"""A Django project whose views and tasks have races, or only seem to."""
