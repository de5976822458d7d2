"""One blocking interface to the drivers, so that a probe that is only SQL runs on each of them.

A session is in autocommit mode. psycopg2 sends simple queries; the others use the extended protocol
unless a query has several statements.
"""

import asyncio
import re
import select

import asyncpg
import psycopg
import psycopg2


def has_several_statements(sql):
    return ";" in re.sub(r"\$\$.*?\$\$", "", sql, flags=re.DOTALL)


def options(settings):
    return " ".join(f"-c {name}={value}" for name, value in settings.items())


def result(cursor):
    rows = cursor.description and [[one.name for one in cursor.description], *cursor.fetchall()]
    return [cursor.statusmessage, cursor.rowcount, rows]


class Session:
    def __init__(self, lab):
        self.lab = lab
        self.notices = []
        #: The channel, the payload and the sender's process id of each notification.
        self.notifications = []

    def attempt(self, sql):
        """Returns the result or the error of a query, the state after it, and its notices."""
        outcome = self.lab.outcome(self.execute, sql)
        notices, self.notices[:] = self.notices[:], []
        return [sql, outcome, self.status(), notices]

    def run(self, *queries):
        for sql in queries:
            self.lab.note(self.attempt(sql))


class Psycopg(Session):
    def __init__(self, lab, settings):
        super().__init__(lab)
        self.connection = psycopg.connect(lab.url, autocommit=True, options=options(settings))
        self.connection.add_notice_handler(
            lambda one: self.notices.append([one.severity, one.sqlstate, one.message_primary])
        )
        self.connection.add_notify_handler(self.notifications.append)
        self.pid = self.connection.info.backend_pid

    def execute(self, sql):
        cursor = self.connection.execute(sql, binary=not has_several_statements(sql))
        return [result(cursor) for _ in cursor.results()]

    def status(self):
        return self.connection.info.transaction_status.name

    def poll(self):
        server = self.connection.pgconn
        if select.select([server.socket], [], [], 0.05)[0]:
            server.consume_input()
        while one := server.notifies():
            self.notifications.append((one.relname.decode(), one.extra.decode(), one.be_pid))

    def fileno(self):
        return self.connection.fileno()

    def close(self):
        self.connection.close()


class Psycopg2(Session):
    def __init__(self, lab, settings):
        super().__init__(lab)
        self.connection = psycopg2.connect(lab.url, options=options(settings))
        self.connection.autocommit = True
        self.connection.notices = self.notices
        self.connection.notifies = self
        self.pid = self.connection.get_backend_pid()

    def append(self, one):
        self.notifications.append((one.channel, one.payload, one.pid))

    def execute(self, sql, parameters=None):
        cursor = self.connection.cursor()
        cursor.execute(sql, parameters)
        return result(cursor)

    def status(self):
        return "closed" if self.connection.closed else self.connection.info.transaction_status

    def poll(self):
        if select.select([self.connection], [], [], 0.05)[0]:
            self.connection.poll()

    def fileno(self):
        return self.connection.fileno()

    def close(self):
        self.connection.close()


class Asyncpg(Session):
    class Connection(asyncpg.Connection):
        """Reports every channel, because `add_listener` would send a `LISTEN` of its own."""

        def _process_notification(self, pid, channel, payload):
            self.notifications.append((channel, payload, pid))

    def __init__(self, lab, settings):
        super().__init__(lab)
        self.loop = asyncio.new_event_loop()
        lab.cleanup.callback(self.loop.close)
        self.connection = self.loop.run_until_complete(
            asyncpg.connect(lab.url, server_settings=settings, connection_class=self.Connection)
        )
        self.connection.notifications = self.notifications
        self.connection.add_log_listener(
            lambda _, one: self.notices.append([one.severity, one.sqlstate, one.message])
        )
        self.pid = self.connection.get_server_pid()

    async def _execute(self, sql):
        if has_several_statements(sql):
            return await self.connection.execute(sql)
        statement = await self.connection.prepare(sql)
        rows = await statement.fetch()
        return [statement.get_statusmsg(), [dict(row) for row in rows]]

    def execute(self, sql):
        return self.loop.run_until_complete(self._execute(sql))

    def status(self):
        return "closed" if self.connection.is_closed() else self.connection.is_in_transaction()

    def poll(self):
        self.loop.run_until_complete(asyncio.sleep(0.01))

    def fileno(self):
        return self.connection._transport.get_extra_info("socket").fileno()

    def close(self):
        self.connection.terminate()
        self.loop.run_until_complete(asyncio.sleep(0))


SESSIONS = {"psycopg": Psycopg, "psycopg2": Psycopg2, "asyncpg": Asyncpg}
