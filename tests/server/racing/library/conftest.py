from datetime import datetime, timezone

import pytest
from library.models import Card


@pytest.fixture
def card(db):
    return Card.objects.create(due=datetime(2040, 1, 1, tzinfo=timezone.utc))
