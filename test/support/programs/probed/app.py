"""A Django application that takes 5 s to load, and logs every request that it rejects."""
import logging
import time

from django.conf import settings
from django.core.asgi import get_asgi_application
from django.core.wsgi import get_wsgi_application

logging.basicConfig()
settings.configure(
    ALLOWED_HOSTS=["web.rollcall.internal"],
    MIDDLEWARE=["django.middleware.common.CommonMiddleware"],
    ROOT_URLCONF=__name__,
    SECRET_KEY="test",
)
urlpatterns = []
wsgi = get_wsgi_application()
asgi = get_asgi_application()
time.sleep(5)
print("loaded", flush=True)
