from django.db import models


class Shelf(models.Model):
    name = models.TextField()


class Item(models.Model):
    shelf = models.ForeignKey(Shelf, models.CASCADE)
    stock = models.IntegerField()

    def sell(self):
        self.stock -= 1
        self.save()
