"""`COPY` in both directions."""

import io

from .harness import BUMP, probe

FROM = "COPY t (id, n) FROM STDIN"
INPUTS = {
    "text": (FROM, ["3\t1\n4", "\t2\n"]),
    "csv": (f"{FROM} (FORMAT csv, HEADER)", ["id,n\n3,1\n"]),
    "nothing": (FROM, []),
    "bad_row": (FROM, ["3\t1\n", "x\t1\n", "4\t1\n"]),
    "duplicate": (FROM, ["3\t1\n1\t1\n"]),
    "deferred": ("COPY child FROM STDIN", ["1\t9\n"]),
    "missing_table": ("COPY missing FROM STDIN", []),
    "end_marker": (FROM, ["3\t1\n\\.\n"]),
}


@probe("psycopg", cases=INPUTS)
def write(lab, case):
    session = lab.session()
    cursor = session.connection.cursor()
    with lab.catching(), cursor.copy(case[0]) as copy:
        for data in case[1]:
            copy.write(data)
    lab.note(cursor.rowcount, session.status())
    session.run(BUMP)


@probe("psycopg", cases={"autocommit": "SELECT 1", "in_transaction": f"BEGIN; {BUMP}"})
def aborted(lab, case):
    session = lab.session()
    session.run(case)
    with lab.catching(), session.connection.cursor().copy(FROM) as copy:
        copy.write_row((3, 1))
        raise KeyError
    session.run("SELECT 1", "COMMIT")


@probe("psycopg", cases={"text": "text", "binary": "binary"})
def round_trip(lab, case):
    cursor = lab.connect().cursor()
    with cursor.copy(f"COPY t FROM STDIN (FORMAT {case})") as copy:
        copy.set_types(["int4", "int4", "text"])
        copy.write_row((3, 1, "é\t\\\n"))
    with cursor.copy(f"COPY (TABLE t ORDER BY id) TO STDOUT (FORMAT {case})") as copy:
        lab.note([bytes(data) for data in copy])
    lab.note(cursor.rowcount)


OUTPUTS = {
    "error": "SELECT 1 / (3 - i) FROM generate_series(1, 5) i",
    "write": f"{BUMP} RETURNING n",
    "deferred": "INSERT INTO child VALUES (1, 9) RETURNING id",
}


@probe("psycopg", cases=OUTPUTS)
def read(lab, case):
    session = lab.session()
    with lab.catching(), session.connection.cursor().copy(f"COPY ({case}) TO STDOUT") as copy:
        for row in copy.rows():
            lab.note(row)
    session.run("SELECT 1")


@probe("psycopg", waits=True, cases={"key": "INSERT INTO t VALUES (3)", "table": "LOCK t"})
def wait_for(lab, case):
    cursor, holder = lab.connect().cursor(), lab.hold(case)

    def send():
        with cursor.copy(FROM) as copy:
            copy.write_row((3, 1))
        return cursor.rowcount

    call = lab.start_waiting(send)
    holder.rollback()
    lab.note(call.result())


@probe("psycopg_async")
async def rows(lab):
    async with lab.connect_async() as connection:
        async with connection.cursor().copy(FROM) as copy:
            await copy.write_row((3, 1))
        async with connection.cursor().copy("COPY (TABLE t ORDER BY id) TO STDOUT") as copy:
            lab.note([row async for row in copy.rows()])


@probe("asyncpg", cases={"good": [(3, 1)], "bad_row": [(3, 1), (4, -1)], "misuse": [(3, "x")]})
async def records(lab, case):
    async with lab.connect_async() as connection:
        await lab.wait(connection.copy_records_to_table("t", records=case, columns=["id", "n"]))
        output = io.BytesIO()
        await lab.wait(connection.copy_from_query("TABLE t ORDER BY id", output=output))
        lab.note(output.getvalue())


@probe("asyncpg")
async def failing_source(lab):
    async def source():
        yield b"3\t1\t\\N\n"
        raise KeyError

    async with lab.connect_async() as connection:
        await lab.wait(connection.copy_to_table("t", source=source()))
        await lab.wait(connection.execute(BUMP))
