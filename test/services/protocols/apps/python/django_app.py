"""A Django app whose sessions are in its cache, through redis-py or pymemcache."""
from os import environ
from sys import argv
from urllib.request import urlopen

from django.conf import settings
from django.core.servers.basehttp import run
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse
from django.urls import path

CACHES = {
    "redis": {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": environ["REDIS_URL"] + "/1"},
    "memcached": {
        "BACKEND": "django.core.cache.backends.memcached.PyMemcacheCache",
        "LOCATION": environ["MEMCACHED"],
        "OPTIONS": {"key_prefix": f"token={environ['TOKEN']}@".encode()},
    },
}
settings.configure(
    DEBUG=True,
    ROOT_URLCONF=__name__,
    SECRET_KEY=environ["COOKIE_SECRET"],
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware"],
    SESSION_ENGINE="django.contrib.sessions.backends.cache",
    CACHES={"default": CACHES[argv[1]]},
)


def page(request, action):
    session = request.session
    if action == "visit":
        session["visited"] = True
    elif action == "login":
        session.cycle_key()
        session["user"] = "ada"
    elif action == "slow":
        session["slow"] = True
        urlopen(environ["GATE_URL"])
    elif action == "logout":
        session.flush()
    return HttpResponse("user=" + session.get("user", ""))


urlpatterns = [path("<action>", page)]
run("127.0.0.1", 0, get_wsgi_application(), threading=True, on_bind=lambda port: print(f"http://127.0.0.1:{port}"))
