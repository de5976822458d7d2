"""A project that defaults to SQLite, and whose tests are methods of `TestCase`."""
