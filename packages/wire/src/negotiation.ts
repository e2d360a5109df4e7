/**
 * Negotiates the protocol version and capabilities when a region or client connects, so that different versions of
 * Sojourn can work together during a rolling upgrade.
 */
import { SojournError } from '@sojourn/core/internal'
import { list, type Struct, text, uint } from './shape.js'

/** Version 0.2.0 closes a connection that offers more than 16, so no offer may have more: see `Dialect.lastNamed`. */
const MAX_CAPABILITIES = 64

const capabilities = list(text(32), MAX_CAPABILITIES)

/**
 * The fields of a handshake, whose form is the same in all versions: the oldest and the newest version that a side
 * supports, and the names of its capabilities beyond the oldest.
 */
export const protocolOffer = { min: uint, max: uint, capabilities }
export interface ProtocolOffer extends Struct<typeof protocolOffer> {}

/** The fields of the answer: the version and the capabilities that both sides use. No others may be used. */
export const agreement = { version: uint, capabilities }
export interface Agreement extends Struct<typeof agreement> {}

/** A protocol's supported versions, and the version that introduced each capability. */
export interface Dialect<C extends string> {
  readonly oldest: number
  readonly newest: number
  /** The last version whose capabilities a handshake names. Later ones follow from the agreed version. Default: all. */
  readonly lastNamed?: number
  readonly capabilities: { readonly [name in C]: number }
}

/** Returns this build's offer. @param maxVersion imitates an older build, without the later capabilities */
export const protocolOfferOf = <C extends string>(dialect: Dialect<C>, maxVersion = dialect.newest): ProtocolOffer => ({
  min: dialect.oldest,
  max: Math.min(dialect.newest, maxVersion),
  capabilities: Object.entries<number>(dialect.capabilities).flatMap(([name, since]) =>
    since <= Math.min(maxVersion, dialect.lastNamed ?? maxVersion) ? name : [],
  ),
})

/** Returns all capabilities that two sides may use: those that they have named, and those that their version implies. */
export const agreedCapabilities = (dialect: Dialect<string>, { version, capabilities }: Agreement): string[] => [
  ...capabilities,
  ...Object.entries(dialect.capabilities).flatMap(([name, since]) =>
    since > (dialect.lastNamed ?? version) && since <= version ? name : [],
  ),
]

const rangeOf = ({ min, max }: ProtocolOffer): string => (min === max ? `version ${min}` : `versions ${min} to ${max}`)

/** Chooses the newest common version and the common capabilities. @throws LINK_VERSION */
export const negotiate = (ours: ProtocolOffer, theirs: ProtocolOffer): Agreement => {
  const version = Math.min(ours.max, theirs.max)
  if (version < Math.max(ours.min, theirs.min))
    throw new SojournError('LINK_VERSION', `the other side speaks ${rangeOf(theirs)}, this side ${rangeOf(ours)}`)
  return { version, capabilities: ours.capabilities.filter((name) => theirs.capabilities.includes(name)) }
}

/** Checks that the other side chose from the offer. @throws LINK_VERSION */
export const checkAgreement = (ours: ProtocolOffer, { version, capabilities }: Agreement): void => {
  if (version < ours.min || version > ours.max)
    throw new SojournError('LINK_VERSION', `the other side chose version ${version}, this side speaks ${rangeOf(ours)}`)
  const hasUnofferedCapability = capabilities.some(
    (name, index) => !ours.capabilities.includes(name) || capabilities.indexOf(name) < index,
  )
  if (hasUnofferedCapability)
    throw new SojournError('LINK_VERSION', 'the other side chose capabilities that this side did not name')
}
