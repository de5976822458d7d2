import secrets
from datetime import timedelta

from django.conf import settings
from django.db import IntegrityError, transaction
from django.db.models import F
from django.http import HttpResponse, HttpResponseRedirect, JsonResponse
from django.urls import path

from .models import Card, Link, Tag


def renew(request):
    card = Card.objects.get()
    card.due += timedelta(days=settings.LOAN_DAYS)
    card.save()
    return HttpResponse()


def decline(request):
    Card.objects.get().award()
    return HttpResponse(status=402)


@transaction.atomic
def share(request):
    link = Link.objects.create(token=secrets.token_hex(8))
    Card.objects.update(points=F("points") + 1)
    Link.objects.create(token=f"short-{link.token}")
    return HttpResponseRedirect(f"/links/{link.pk}/{link.token}/")


def token(request):
    card = Card.objects.get()
    if not card.token:
        card.token = secrets.token_hex(8)
        card.save()
    return JsonResponse({"link": f"/cards/{card.token}"})


def tag(request):
    if Tag.objects.filter(name="new").exists():
        return HttpResponse(status=409)
    return JsonResponse({"id": Tag.objects.create(name="new").pk})


def tag_safely(request):
    try:
        return tag(request)
    except IntegrityError:
        return HttpResponse(status=409)


VIEWS = (renew, decline, share, token, tag, tag_safely)
urlpatterns = [path(f"{view.__name__}/", view) for view in VIEWS]
