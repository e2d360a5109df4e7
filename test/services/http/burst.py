"""Makes 500 increments at once with aiohttp: with its default pool, and with one connection for each call."""
import asyncio, collections, json, os, sys

import aiohttp

CALLS = 500


async def increment(session):
    try:
        async with session.post("/calls/increment", json={"id": sys.argv[1], "path": "/views"}) as response:
            await response.read()
            return str(response.status)
    except aiohttp.ClientError as error:
        return type(error).__name__


async def burst(connector):
    headers = {"Authorization": f"Bearer {os.environ['TOKEN']}"}
    async with aiohttp.ClientSession(os.environ["URL"], headers=headers, connector=connector) as session:
        outcomes = await asyncio.gather(*(increment(session) for _ in range(CALLS)))
    print(json.dumps(collections.Counter(outcomes)))


async def main():
    await burst(aiohttp.TCPConnector())
    await burst(aiohttp.TCPConnector(limit=CALLS))


asyncio.run(main())
