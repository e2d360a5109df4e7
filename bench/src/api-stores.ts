/** The stores whose API is measured, behind one interface. Each process loads only the libraries of its store. */
import { randomBytes } from 'node:crypto'
import { createRequire } from 'node:module'
import { promisify } from 'node:util'
import type { Region, RegionOptions } from '@sojourn/region'
import { importPacked } from './packed.js'
import { IDLE_TIMEOUT_MS, type SessionData, sessionData } from './session-data.js'

export interface Store {
  /** Returns the id, which the store chooses unless it is given. */
  create(data: SessionData, id?: string): Promise<string>
  read(id: string): Promise<unknown>
  update(id: string, lastPath: string): Promise<unknown>
  /** Writes a later expiry. Only the stores of the suite `disk` have it, and `end`. */
  renew?(id: string): Promise<unknown>
  /** Returns true if the session existed. */
  end?(id: string): Promise<boolean>
}

/** The system may set its clock back a little during a run. */
const CLOCK_TOLERANCE_MS = 100

const newId = (): string => randomBytes(32).toString('base64url')

export const openSojourn = async (checkout: string, options: RegionOptions): Promise<Store & { region: Region }> => {
  const { openRegion } = await importPacked<typeof import('@sojourn/region')>(checkout, 'index')
  const region = await openRegion(options)
  return {
    region,
    create: async (data, id) => (await region.create(data, id === undefined ? undefined : { id })).id,
    // The data is decoded at its first use, and the other stores parse it, too.
    read: async (id) => (await region.get(id))?.data,
    update: (id, lastPath) =>
      region.update<SessionData>(id, (draft) => {
        draft.lastPath = lastPath
      }),
    end: (id) => region.end(id),
    async renew(id) {
      const earliest = region.now() - CLOCK_TOLERANCE_MS
      if ((await region.touch(id))!.lastUsedAt < earliest) throw new Error('a renewal was not written')
    },
  }
}

/** A session is a JSON string under a token, as in Better Auth. */
export const openKeys = async (checkout: string, sessions: Region): Promise<Store> => {
  const { secondaryStorage } = await importPacked<typeof import('../../packages/sojourn/dist/better-auth.js')>(
    checkout,
    'better-auth',
  )
  const storage = secondaryStorage({ sessions })
  const write = (token: string, data: object) => storage.set(token, JSON.stringify(data), IDLE_TIMEOUT_MS / 1_000)
  return {
    create: (data, token = randomBytes(16).toString('hex')) => write(token, data).then(() => token),
    read: async (token) => JSON.parse((await storage.get(token)) ?? 'null'),
    update: (token, lastPath) => write(token, { ...sessionData(0), lastPath }),
  }
}

/** A session is a JSON string with a time to live, as in connect-redis. An update reads and writes all of it. */
export const openRedis = async (port: number): Promise<Store> => {
  const { Redis } = await import('ioredis')
  const redis = new Redis({ host: '127.0.0.1', port })
  const write = (id: string, data: object) => redis.set(`sess:${id}`, JSON.stringify(data), 'PX', IDLE_TIMEOUT_MS)
  const read = async (id: string) => JSON.parse((await redis.get(`sess:${id}`)) ?? 'null')
  return {
    create: (data, id = newId()) => write(id, data).then(() => id),
    read,
    update: async (id, lastPath) => write(id, { ...(await read(id)), lastPath }),
    end: async (id) => (await redis.del(`sess:${id}`)) === 1,
    renew: (id) => redis.pexpire(`sess:${id}`, IDLE_TIMEOUT_MS),
  }
}

/** An update only writes, as if the request had read the session before. That favours this store. */
export const openPgSimple = (url: string): Store => {
  const require = createRequire(import.meta.url)
  const PgStore = require('connect-pg-simple')(require('express-session'))
  const store = new PgStore({ conString: url, createTableIfMissing: true, pruneSessionInterval: false })
  const write = promisify<string, object, void>(store.set.bind(store))
  return {
    create: (data, id = newId()) => write(id, data).then(() => id),
    read: promisify<string, unknown>(store.get.bind(store)),
    update: (id, lastPath) => write(id, { ...sessionData(0), lastPath }),
  }
}
