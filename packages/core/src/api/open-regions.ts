/**
 * The regions and replicas that adapters have opened in this process. Bundlers, hot reloads and tenants call
 * the app's `sessions` function several times, and all of these calls get the same member of the region.
 *
 * Each call would otherwise add a member, with its own port and connections. Regions are matched by name, location and
 * options. Matching by the text of the app's function would mix the regions of tenants.
 */

import { SojournError } from '../base/errors/errors.js'
import { isProduction } from '../base/errors/unsafe-settings.js'
import { warnOnce } from '../base/errors/warning.js'
import { refuseOption } from '../base/options/options.js'
import { keptAcrossReloads } from '../base/ports/hot-reload.js'
import { isBytes, node } from '../base/ports/platform.js'
import { asyncHooks, detached, isLongLived } from '../base/ports/system.js'
import { allSettled } from '../base/task.js'
import { isPlainObject } from '../crdt/document/value.js'

interface Closable {
  /** A replica has no shards to give away. */
  drain?(): void
  close(): Promise<void>
}

interface Registration {
  readonly settings: string
  readonly opening: Promise<Closable>
}

interface PlaceOptions {
  readonly region?: unknown
  readonly location?: unknown
  readonly ports?: { readonly storage?: unknown; readonly shared?: unknown } | undefined
}

/** The folders that the builds of Next.js, Nitro, Nuxt and SvelteKit delete. */
const BUILD_OUTPUT = /[\\/](\.(?:next|output|nuxt|svelte-kit))[\\/]/

/** Marks the calls of an app's `sessions` function, also after an `await` in it. */
const adapterCall = isLongLived ? new asyncHooks!.AsyncLocalStorage<{ isRunning: boolean }>() : undefined

/** By kind, name and location. An entry leaves when its region closes, or fails to open. */
const registered = keptAcrossReloads('registered', new Map<string, Registration>())
const sharedRegions = keptAcrossReloads('sharedRegions', new WeakSet<object>())
let isStopped = false

/** Calls the app's `sessions` function. Meanwhile, {@link openShared} returns the regions that are open already. */
export const callOpener = async <T>(open: () => T | PromiseLike<T>): Promise<T> => {
  const call = { isRunning: true }
  try {
    return await (adapterCall ? adapterCall.run(call, open) : open())
  } finally {
    call.isRunning = false
  }
}

/** Returns a directory's absolute path, or the addresses of a database. Undefined if no other call can mean the place. */
const placeOf = ({ location, ports }: PlaceOptions): string | undefined => {
  if (!isLongLived || !location || location === ':memory:' || ports?.storage || ports?.shared) return undefined
  const text = String(location)
  if (text.includes('://')) return text
  return node!.getBuiltinModule('node:path').resolve(text)
}

/**
 * Refuses a new directory that the next build or deploy would lose, with all its sessions. One that exists may hold a
 * store, and so always opens.
 * @throws INVALID_OPTION
 */
const refuseDoomedDirectory = (location: string, directory: string): void => {
  if (directory.includes('://') || node!.getBuiltinModule('node:fs').existsSync(directory)) return
  const [, output] = BUILD_OUTPUT.exec(directory) ?? []
  if (output)
    refuseOption(
      'location',
      `is inside ${output}, so the next build deletes all sessions. Give an absolute path outside it`,
    )
  if (isProduction() && !node!.getBuiltinModule('node:path').isAbsolute(location))
    refuseOption(
      'location',
      'is a relative path that does not exist. If each release runs in its own folder, a deploy logs everybody out. In production, give an absolute path outside the release, such as /var/lib/shop/sessions',
    )
}

/** The options as a text. It omits functions and instances, which differ between the copies of a module. */
const settingsOf = (options: object): string =>
  JSON.stringify({ ...options, location: undefined, ports: undefined }, (_, value: unknown) => {
    if (typeof value === 'bigint') return String(value)
    return typeof value !== 'object' || Array.isArray(value) || isPlainObject(value) || isBytes(value) ? value : null
  })

/**
 * Opens a region or a replica, outside the caller's async context. Within {@link callOpener}, it returns the one that
 * is open with the same options.
 * @throws INVALID_OPTION for a new directory that would not last; REPLICA_CLOSED after {@link closeShared}
 */
export const openShared = <T extends Closable>(kind: string, options: PlaceOptions, open: () => Promise<T>) => {
  const place = placeOf(options ?? {})
  if (place !== undefined) refuseDoomedDirectory(String(options.location), place)
  if (place === undefined || !adapterCall?.getStore()?.isRunning) return detached(open)
  if (isStopped) throw new SojournError('REPLICA_CLOSED', 'the process is stopping, and opens no more sessions')
  const name = JSON.stringify([kind, options.region, place])
  const settings = settingsOf(options)
  const first = registered.get(name)
  const key = first && first.settings !== settings ? name + settings : name
  if (key !== name)
    warnOnce(
      'SOJOURN_OPENED_TWICE',
      `the region ${JSON.stringify(options.region)} is open with other options, so this process joins it again. If you have edited them, restart the app`,
    )
  const { opening } = registered.getOrInsertComputed(key, () => ({ settings, opening: register(key, detached(open)) }))
  return opening as Promise<T>
}

const register = async (key: string, opening: Promise<Closable>): Promise<Closable> => {
  const opened = await opening.catch((error: unknown) => {
    registered.delete(key)
    throw error
  })
  const { close } = opened
  sharedRegions.add(opened)
  return Object.defineProperty(opened, 'close', {
    configurable: true,
    writable: true,
    value() {
      if (sharedRegions.delete(opened)) registered.delete(key)
      return close.call(opened)
    },
  })
}

/** Returns true for an open region or replica that an app's `sessions` function has opened. */
export const isShared = (sessions: object): boolean => sharedRegions.has(sessions)

/** Drains all of them, when the process begins to stop. */
export const drainShared = (): void => {
  for (const { opening } of registered.values())
    opening.then(
      (opened) => opened.drain?.(),
      () => {},
    )
}

/** Closes all of them, when the process stops. */
export const closeShared = async (): Promise<void> => {
  isStopped = true
  const opened = await allSettled([...registered.values()].map(({ opening }) => opening))
  await Promise.all(opened.map((result) => result.status === 'fulfilled' && result.value.close()))
}
