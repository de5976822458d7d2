"""DJANGO_DRIVER names the driver, and DJANGO_SOCKETS the folder of a server's socket."""

import os
import sys

if os.environ["DJANGO_DRIVER"] == "psycopg2":
    # Django prefers psycopg 3 if it can import it.
    sys.modules["psycopg"] = None

SECRET_KEY = "for tests only"
INSTALLED_APPS = ["get_or_create", "select_for_update", "transaction_hooks", "transactions"]
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
USE_TZ = False
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "NAME": "simulation",
        "USER": "simulation",
        "HOST": os.environ.get("DJANGO_SOCKETS", "/nonexistent"),
        "PORT": 5432,
    }
}
