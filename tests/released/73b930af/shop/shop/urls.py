from django.urls import path

from . import views

urlpatterns = [path("items/<int:item_id>/buy/", views.buy)]
