/** Chooses the storage engine for a database address by its scheme, and names the database safely for messages. */
import { refuseOption, type SharedEngine } from '@sojourn/core/internal'

const SCHEME = /^\s*([a-z][a-z0-9+.-]+):\/\//i

const postgres = () => import('@sojourn/engines/postgres')
const redis = () => import('@sojourn/engines/redis')
const mongodb = () => import('@sojourn/engines/mongodb')
const ignite = () => import('@sojourn/engines/ignite')

/** Engines are loaded on first use, because their drivers are optional. */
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

/** Returns undefined for a directory. */
const schemeOf = (location: string | readonly string[]): string | undefined =>
  SCHEME.exec(typeof location === 'string' ? location : location[0]!)?.[1]?.toLowerCase()

/** Matches an address in which the password cannot be mistaken for the database's name or a parameter. */
const UNAMBIGUOUS_ADDRESS = /^[^/]+\/\/[^/?#]*(?:\/([\w.-]{0,64}))?(?:\?([^#@]*))?$/
const SAFE_NAME = /^[\w.:{}-]{1,64}$/

/** Names a database for messages, without its user, password or hosts. Undefined for a directory. */
export const databaseNameOf = (location: string | readonly string[]): string | undefined => {
  const scheme = schemeOf(location)
  if (scheme === undefined) return undefined
  const [, name, query] = UNAMBIGUOUS_ADDRESS.exec(typeof location === 'string' ? location : location[0]!) ?? []
  const parameters = new URLSearchParams(query)
  const parts = ['schema', 'prefix'].flatMap((key) => {
    const value = parameters.get(key) ?? ''
    return SAFE_NAME.test(value) ? [`${key} ${value}`] : []
  })
  return `the ${scheme} database${name ? ` ${name}` : ''}${parts.length > 0 ? ` (${parts.join(', ')})` : ''}`
}

/** Returns undefined for a directory. @throws INVALID_OPTION for an unknown scheme */
export const databaseEngine = async (location: string | readonly string[]): Promise<SharedEngine | undefined> => {
  const scheme = schemeOf(location)
  if (scheme === undefined) return undefined
  if (Object.hasOwn(ENGINES, scheme)) return (await ENGINES[scheme]!()).engine
  const advice = 'Give a directory, or an address with postgres://, redis://, mongodb:// or ignite://'
  return refuseOption('location', `begins with ${scheme}://. ${advice}`)
}
