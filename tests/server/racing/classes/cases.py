"""Each docstring has the test's outcome, and then phrases of its output."""

from unittest import mock

from django.db import connection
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
        """Violation | stock is 1 instead of 0 | [shop/urls.py:9]"""
        race(lambda: self.client.post(f"/buy/{self.item.pk}/"), crashes="off")

    @mock.patch("logging.info")
    @with_race
    def test_a_row_lock(self, _log, race):
        """passed | no race in"""
        race(lambda: self.client.post(f"/buy_safely/{self.item.pk}/"), crashes="off")

    @with_race
    def test_an_object_of_the_class(self, race):
        """Violation | stock is 1 instead of 0 | loading the fixture's Item"""
        race(self.sell, crashes="off")

    def sell(self):
        self.item.sell()


class BuyingWithCommits(TransactionTestCase):
    fixtures = ["shelves"]

    def setUp(self):
        self.item = Item.objects.create(shelf_id=1, stock=2)

    @with_race
    def test_an_object_of_the_test(self, race):
        """Violation | stock is 1 instead of 0"""
        race(lambda: self.item.sell(), crashes="off")
