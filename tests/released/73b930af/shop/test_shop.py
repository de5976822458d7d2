from shop.models import Item


def test_buying(race, client):
    item = Item.objects.create(stock=2)

    def buy():
        return client.post(f"/items/{item.pk}/buy/", {"customer": 1})

    race(buy, crashes="fail")
