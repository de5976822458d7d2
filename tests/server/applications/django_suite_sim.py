from splitbrain import app

app.django("django_suite_settings")

from functools import partial

from django_suite import Reporter, create_tables, load

SUITES = iter(load())

app.setup(create_tables)


@app.handler("web.test")
def run_next_class(ctx):
    next(SUITES).run(Reporter(partial(ctx.emit, "result")))


app.main()
