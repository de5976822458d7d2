from django.db import transaction
from django.http import HttpRequest, JsonResponse

from .models import Item, Order, Shipment


def buy(request: HttpRequest, item_id: int) -> JsonResponse:
    with transaction.atomic():
        item = Item.objects.get(pk=item_id)
        if item.stock == 0:
            return JsonResponse({"error": "sold out"}, status=409)
        item.stock -= 1
        item.save()
        order = Order.objects.create(item=item, customer=request.POST["customer"])
    Shipment.objects.create(order=order)
    return JsonResponse({"order": order.pk})
