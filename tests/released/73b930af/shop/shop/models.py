from django.db import models


class Item(models.Model):
    stock = models.IntegerField()


class Order(models.Model):
    item = models.ForeignKey(Item, on_delete=models.PROTECT)
    customer = models.IntegerField()


class Shipment(models.Model):
    order = models.OneToOneField(Order, on_delete=models.CASCADE)
