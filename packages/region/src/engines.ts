/** Finds the engine of a database by the scheme of its address. */
import { refuseOption, type SharedEngine } from '@sojourn/core/internal'

const SCHEME = /^\s*([a-z][a-z0-9+.-]+):\/\//i

const postgres = () => import('@sojourn/engines/postgres')
const redis = () => import('@sojourn/engines/redis')
const mongodb = () => import('@sojourn/engines/mongodb')
const ignite = () => import('@sojourn/engines/ignite')

/** The engines of databases, loaded when they are needed. */
const ENGINES: { readonly [scheme: string]: () => Promise<{ readonly engine: SharedEngine }> } = {
  postgres,
  postgresql: postgres,
  redis,
  rediss: redis,
  valkey: redis,
  valkeys: redis,
  mongodb,
  'mongodb+srv': mongodb,
  ignite,
  ignites: ignite,
}

/** Undefined for a directory. */
export const schemeOf = (location: string | readonly string[]): string | undefined =>
  SCHEME.exec(typeof location === 'string' ? location : location[0]!)?.[1]?.toLowerCase()

/** Undefined for a directory. @throws INVALID_OPTION for an unknown database */
export const databaseEngine = async (location: string | readonly string[]): Promise<SharedEngine | undefined> => {
  const scheme = schemeOf(location)
  if (scheme === undefined) return undefined
  const load = Object.hasOwn(ENGINES, scheme) ? ENGINES[scheme] : undefined
  if (load === undefined)
    return refuseOption(
      'location',
      `begins with ${scheme}://. Give a directory, or an address with postgres://, redis://, mongodb:// or ignite://`,
    )
  return (await load()).engine
}
