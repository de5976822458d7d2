"""Each docstring has the test's outcome, and then phrases of its output."""

import functools
from unittest import mock

from django.db import connection
from django.db.models import F
from django.test import TestCase, TransactionTestCase, override_settings
from shop.models import Item, Shelf

from splitbrain.testing import with_race


@override_settings(APPEND_SLASH=False)
class Buying(TestCase):
    fixtures = ["shelves"]

    @classmethod
    def setUpTestData(cls):
        cls.item = Item.objects.create(shelf=Shelf.objects.get(name="books"), stock=2)

    def test_an_ordinary_test(self):
        """passed"""
        self.assertEqual((connection.vendor, self.item.stock), ("sqlite", 2))

    @with_race
    def test_the_client(self, race):
        """Violation | is 1, but one at a time it is 0 | shop/urls.py:9"""
        race(lambda: self.client.post(f"/buy/{self.item.pk}/"), crashes="off")

    @mock.patch("logging.info")
    @with_race
    def test_a_row_lock(self, _log, race):
        """passed | no race in"""
        race(lambda: self.client.post(f"/buy_safely/{self.item.pk}/"), crashes="off")

    @with_race
    def test_an_object_of_the_class(self, race):
        """Violation | is 1, but one at a time it is 0 | loading the fixture's Item"""
        race(self.sell, crashes="off")

    def sell(self):
        self.item.sell()


def take_one():
    Item.objects.update(stock=F("stock") - 1)


def twice(test):
    @functools.wraps(test)
    def run(self, **options):
        for _ in range(2):
            test(self, **options)

    return run


class HiddenFailures(TestCase):
    fixtures = ["shelves"]

    @classmethod
    def setUpTestData(cls):
        cls.items = [Item.objects.create(shelf_id=1, stock=5)]
        cls.sent = []

    @property
    def item(self):
        return self.items[0]

    def take_and_send(self):
        take_one()
        self.sent.append("mail")

    def assert_nothing_sent(self):
        self.assertEqual(self.sent, [])

    @with_race
    def test_a_subtest_in_the_check(self, race):
        """Violation | != 99"""

        def check():
            with self.subTest("stock"):
                self.assertEqual(Item.objects.get().stock, 99)

        race(take_one, check=check, crashes="off")

    @with_race
    def test_a_method_that_checks_a_list_of_the_class(self, race):
        """SetupError | `check` reads the variable `self`"""
        race(self.take_and_send, check=self.assert_nothing_sent, crashes="off")

    @with_race
    def test_an_object_behind_a_property(self, race):
        """Violation | is 4, but one at a time it is 3"""
        race(lambda: Item.objects.update(stock=self.item.stock - 1), crashes="off")

    @twice
    @with_race
    def test_a_decorator_with_a_loop(self, race):
        """SetupError | would call the test only once"""
        race(take_one, crashes="off")


class BuyingWithCommits(TransactionTestCase):
    fixtures = ["shelves"]

    def setUp(self):
        self.item = Item.objects.create(shelf_id=1, stock=2)

    @with_race
    def test_an_object_of_the_test(self, race):
        """Violation | is 1, but one at a time it is 0"""
        race(lambda: self.item.sell(), crashes="off")
