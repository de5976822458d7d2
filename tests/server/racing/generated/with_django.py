"""Each pattern with Django. `is_repaired` applies the repair that its finding prints."""

from unittest import mock

import common
from django.db import transaction
from django.db.models import F
from shop.models import Item, Tag, UniqueTag


def set_up():
    Item.objects.bulk_create([Item(), Item()])


def items(is_locked):
    return Item.objects.select_for_update() if is_locked else Item.objects.all()


def extending(column, is_locked):
    @transaction.atomic
    def extend():
        item = items(is_locked).get(pk=1)
        common.extend(item, column)
        item.save()

    return extend


def lost_update(variation, is_repaired):
    return [extending(variation.stored, is_repaired)]


def stale_save_of_a_whole_row(variation, is_repaired):
    def rename():
        item = Item.objects.get(pk=1)
        item.note = "renamed"
        item.save(update_fields=["note"] if is_repaired else None)

    return [rename, extending(variation.stored, is_locked=True)]


def check_before_an_insert(variation, is_repaired):
    model = UniqueTag if variation.has_constraint else Tag

    def tag():
        if is_repaired:
            return UniqueTag.objects.get_or_create(name="new")[1]
        if model.objects.filter(name="new").exists():
            return False
        return model.objects.create(name="new")

    return [tag]


def write_skew(_variation, is_repaired):
    @transaction.atomic
    def close(key):
        if len(items(is_repaired).filter(is_open=True).order_by("pk")) < 2:
            return False
        return Item.objects.filter(pk=key).update(is_open=False)

    return [lambda: close(1), lambda: close(2)]


def update_of_a_deleted_row(_variation, is_repaired):
    @transaction.atomic
    def rename():
        if (item := items(is_repaired).filter(pk=1).first()) is None:
            return False
        item.note = "renamed"
        return item.save()

    def remove():
        Item.objects.filter(pk=1).delete()

    return [rename, remove]


def effect_before_its_commit(_variation, is_repaired):
    from celery import Celery

    @Celery(broker="memory://").task
    def publish(key):
        Tag.objects.filter(pk=Tag.objects.get(pk=key).pk).update(name="published")

    @transaction.atomic
    def tag():
        key = Tag.objects.create(name="new").pk
        if is_repaired:
            transaction.on_commit(lambda: publish.delay(key))
        else:
            publish.delay(key)

    return [tag]


def effect_done_twice(_variation, is_repaired):
    charge = mock.Mock(name="charge")

    def close():
        still_open = Item.objects.filter(pk=1, is_open=True)
        if not (still_open.update(is_open=False) if is_repaired else still_open.exists()):
            return False
        charge(5)
        return is_repaired or still_open.update(is_open=False)

    return [close]


def deadlock(_variation, is_repaired):
    @transaction.atomic
    def count(*keys):
        if is_repaired:
            list(items(is_locked=True).order_by("pk"))
        for key in keys:
            count_one(key)

    return [lambda: count(1, 2), lambda: count(2, 1)]


def count_one(key=1):
    Item.objects.filter(pk=key).update(number=F("number") + 1)


def read_note():
    return Item.objects.get(pk=1).note


def optimistic_lock():
    def count():
        while True:
            number = Item.objects.get(pk=1).number
            if Item.objects.filter(pk=1, number=number).update(number=number + 1):
                return

    return [count]


def get_or_create():
    def tag():
        UniqueTag.objects.get_or_create(name="new")

    return [tag]
