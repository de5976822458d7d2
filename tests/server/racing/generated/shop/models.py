from django.db import models


class Item(models.Model):
    number = models.IntegerField(default=0)
    due = models.DateTimeField(null=True)
    log = models.TextField(default="")
    data = models.JSONField(default=dict)
    note = models.TextField(default="")
    is_open = models.BooleanField(default=True)
    changed = models.DateTimeField(auto_now=True)


class Tag(models.Model):
    name = models.TextField()


class UniqueTag(models.Model):
    name = models.TextField(unique=True)
