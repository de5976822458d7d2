"""Behind one lock, a Celery task times out and retries, and a request cancels its statement."""

from splitbrain import app

import threading
import time

import celery
import psycopg

queue = celery.Celery()


@queue.task(bind=True, name="tasks.count")
def count(self, order):
    with psycopg.connect(app.database_url()) as connection:
        connection.execute("SET statement_timeout = '200ms'")
        try:
            connection.execute("UPDATE counters SET n = n + 1")
        except psycopg.errors.QueryCanceled as error:
            app.context().emit("timed_out")
            raise self.retry(countdown=1) from error


@app.handler("web.order")
def order(ctx):
    connection = psycopg.connect(app.database_url())
    connection.execute("UPDATE counters SET n = n + 10")
    count.delay(ctx.fields["order"])
    time.sleep(0.5)
    connection.close()  # Without a commit.


@app.handler("web.report")
def report(ctx):
    with psycopg.connect(app.database_url()) as connection:
        threading.Timer(0.1, connection.cancel_safe).start()
        try:
            connection.execute("SELECT n FROM counters FOR UPDATE")
        except psycopg.errors.QueryCanceled:
            ctx.emit("cancelled")


app.celery("__main__:queue", queue="jobs")
app.main()
