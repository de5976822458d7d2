import threading

from celery import Celery

from .models import Card, Link

app = Celery("library")
app.config_from_object("django.conf:settings", namespace="CELERY")
LOCK = threading.Lock()


@app.task(time_limit=30)
def publish(link):
    Link.objects.filter(pk=Link.objects.get(pk=link).pk).update(token="published")


@app.task(autoretry_for=[Link.DoesNotExist], acks_late=True)
def publish_patiently(link):
    publish(link)


@app.task
def award():
    with LOCK:
        Card.objects.get().award()
