from django.db import transaction
from django.http import HttpResponse
from django.urls import path

from .models import Item


def buy(request, key):
    Item.objects.get(pk=key).sell()
    return HttpResponse()


@transaction.atomic
def buy_safely(request, key):
    Item.objects.select_for_update().get(pk=key).sell()
    return HttpResponse()


urlpatterns = [path(f"{view.__name__}/<int:key>/", view) for view in (buy, buy_safely)]
