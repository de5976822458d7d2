"""The requests of two customers of django-oscar."""

import pytest
from django.db import connection
from oscar.core.loading import get_model
from oscar_fixtures import client_of, make_shop
from psycopg import IsolationLevel


@pytest.fixture(params=[1, 9], ids=["last_item", "in_stock"])
def shop(db, request, settings):
    options = {"context_processors": ["django.template.context_processors.request"]}
    settings.TEMPLATES = [{**settings.TEMPLATES[0], "OPTIONS": options}]
    make_shop(customers=2)
    get_model("partner", "StockRecord").objects.update(num_in_stock=request.param)
    get_model("voucher", "Voucher").objects.update(num_basket_additions=2)


def checkout():
    return client_of(1).post("/checkout/preview/", {"action": "place_order"})


def other_checkout():
    return client_of(2).post("/checkout/preview/", {"action": "place_order"})


def add():
    return client_of(1).post("/basket/add/1/", {"quantity": 1})


def remove_voucher():
    return client_of(1).post("/basket/vouchers/1/remove/")


def test_read_committed(race, shop):
    race(checkout, other_checkout, add, remove_voucher)


def test_serializable(race, shop):
    connection.close()
    connection.settings_dict["OPTIONS"] = {"isolation_level": IsolationLevel.SERIALIZABLE}
    race(checkout, other_checkout, add, remove_voucher)
