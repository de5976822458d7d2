from django.db import models


class Card(models.Model):
    points = models.IntegerField(default=0)
    due = models.DateTimeField(null=True)
    token = models.TextField(default="")
    changed = models.DateTimeField(auto_now=True)

    def award(self):
        self.points += 1
        self.save()


class Tag(models.Model):
    name = models.TextField(unique=True)


class Link(models.Model):
    token = models.TextField()
