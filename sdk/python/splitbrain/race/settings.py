"""Asks the server for the settings of a session, as a script that gives them to another session.

The server lists its own settings, but no custom one such as `app.tenant`. So the names of those
come from the statements that may have set them, and the server supplies their values.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

_SET = re.compile(rb'\bSET\s+(?:SESSION\s+)?("?\w+"?\.[\w."]+)', re.IGNORECASE)
_DOTTED_NAME = re.compile(rb"[A-Za-z_]\w*(?:\.[A-Za-z_]\w*)+")
#: The simulation keeps these under other names, which `current_setting` knows.
_TIMEOUTS = (
    *("idle_in_transaction_session_timeout", "idle_session_timeout", "lock_timeout"),
    *("statement_timeout", "transaction_timeout"),
)

#: The role comes last, since it may lack the right to change the others. The settings of a
#: transaction follow from its `BEGIN`.
_QUERY = """
SELECT string_agg(statement, '; ' ORDER BY name = 'role', name) FROM (
    SELECT name, format('SELECT set_config(%L, %L, false)', name, value) AS statement FROM (
        SELECT name, setting AS value FROM pg_catalog.pg_settings
        WHERE source = 'session' AND name NOT LIKE 'transaction%'
        UNION SELECT name, current_setting(name, true) FROM unnest('{{{custom}}}'::text[]) name
        UNION SELECT name, nullif(current_setting(name, true), '0')
        FROM unnest('{{{timeouts}}}'::text[]) name
        UNION SELECT 'role', nullif(current_setting('role'), 'none')
    ) settings WHERE value IS NOT NULL
    UNION SELECT channel, format('LISTEN %I', channel) FROM pg_listening_channels() channel
) statements"""


def custom_names(statement: bytes, parameters: bytes = b"") -> set[str]:
    """Returns at least the custom settings that a statement names. A surplus name has no value."""
    names = [name.replace(b'"', b"") for name in _SET.findall(statement)]
    if b"set_config" in statement.lower():
        names += _DOTTED_NAME.findall(statement + b" " + parameters)
    return {name.decode().lower() for name in names}


def query(custom: Iterable[str]) -> str:
    """Returns a query whose one value is the script, or NULL if the session has no setting."""
    return _QUERY.format(custom=",".join(sorted(custom)), timeouts=",".join(_TIMEOUTS))
