"""Uses the lock of redis-py, and prints what it sees."""
from os import environ

from redis import Redis

redis = Redis.from_url(environ["REDIS_URL"])
mine, yours = (redis.lock("job", timeout=1000, blocking=False) for _ in range(2))
left = lambda: round(redis.ttl("job"), -3)
print(mine.acquire(), yours.acquire(), mine.extend(2000), left(), mine.reacquire(), left())
print(mine.extend(5000, replace_ttl=True), left(), mine.release(), yours.acquire(), mine.owned())
