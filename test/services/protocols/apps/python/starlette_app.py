"""A Starlette app with starsessions. Its pool hands out connections in turn, as a busy one does."""
from os import environ

import uvicorn
from redis.asyncio import Redis
from starlette.applications import Starlette
from starlette.middleware import Middleware
from starlette.responses import PlainTextResponse
from starlette.routing import Route
from starsessions import SessionAutoloadMiddleware, SessionMiddleware
from starsessions.stores.redis import RedisStore


class PoolInTurn:
    def __init__(self, size):
        self.clients = [Redis.from_url(environ["REDIS_URL"]) for _ in range(size)]

    def __getattr__(self, command):
        self.clients.append(self.clients.pop(0))
        return getattr(self.clients[0], command)


async def page(request):
    action = request.path_params["action"]
    if action == "visit":
        request.session["visited"] = True
    elif action == "login":
        request.session["user"] = "ada"
    elif action == "logout":
        request.session.clear()
    return PlainTextResponse("user=" + request.session.get("user", ""))


sessions = Middleware(SessionMiddleware, store=RedisStore(connection=PoolInTurn(3)), lifetime=1800, cookie_https_only=False)
app = Starlette(routes=[Route("/{action}", page)], middleware=[sessions, Middleware(SessionAutoloadMiddleware)])
uvicorn.run(app, host="127.0.0.1", port=0)
