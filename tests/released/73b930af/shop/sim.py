"""Connects the shop to splitbrain. The shop's own code knows nothing of it."""

from splitbrain import app

app.django("shop.settings")

from django.core.management import call_command
from django.test import Client
from shop.models import Item


@app.setup
def setup() -> None:
    call_command("migrate", run_syncdb=True)
    Item.objects.create(pk=1, stock=2)


@app.handler("web.buy")
def buy(ctx: app.Context) -> None:
    response = Client().post("/items/1/buy/", {"customer": ctx.fields["customer"]})
    if response.status_code == 409:
        raise app.Refused
    assert response.status_code == 200, response


app.main()
