/** Implements the commands of Memcached's binary protocol on the keyspace. `OPERATIONS` maps opcodes to them. */
import type { MaybePromise } from '@sojourn/core/internal'
import type { TokenScope } from '@sojourn/region/clients'
import { DELETE } from '../keyspace/entry.js'
import type { Bytes } from '../keyspace/values.js'
import {
  added,
  casOf,
  flush,
  isCounter,
  MEMCACHED_VERSION,
  type MemcachedCall,
  type Mode,
  retrieve,
  statsOf,
  store,
  stringOf,
  ttlIn,
  writeItem,
} from './items.js'

export interface Packet extends Pick<MemcachedCall, 'key' | 'keys' | 'caller' | 'value'> {
  readonly extras: Buffer
  /** The key as the client sent it, including any token prefix. */
  readonly name: Bytes
  readonly cas: bigint | undefined
}

export interface Response {
  readonly status?: number
  readonly extras?: Bytes
  readonly name?: Bytes
  readonly value?: Bytes
  readonly cas?: bigint
}

export interface BinaryOperation {
  /** The label for metrics, which is the name of the equivalent text command. */
  readonly label: string
  /** Undefined if the command is allowed before authentication. */
  readonly scope: TokenScope | undefined
  readonly extraBytes: readonly number[]
  /** What the packet's key field must contain: a key, nothing, or arbitrary bytes. */
  readonly name: 'key' | 'none' | 'any'
  readonly hasValue?: boolean
  /** For a quiet command, the status whose response is suppressed. */
  readonly quietStatus?: number
  run(packet: Packet): MaybePromise<Response | readonly Response[]>
}

export const FAILURES = {
  NOT_FOUND: { status: 0x01, value: 'Not found' },
  EXISTS: { status: 0x02, value: 'Data exists for key.' },
  TOO_LARGE: { status: 0x03, value: 'Too large.' },
  INVALID: { status: 0x04, value: 'Invalid arguments' },
  NOT_STORED: { status: 0x05, value: 'Not stored.' },
  NOT_A_NUMBER: { status: 0x06, value: 'Non-numeric server-side value for incr or decr' },
  AUTH: { status: 0x20, value: 'Auth failure.' },
  UNKNOWN: { status: 0x81, value: 'Unknown command' },
  INTERNAL: { status: 0x84, value: 'internal error; see the log of the server' },
} as const

/** An increment with this expiry does not create a missing counter. */
const NO_INITIAL = 0xffff_ffff

const bigEndian = (number: number | bigint, bytes: number): Bytes =>
  Buffer.from(number.toString(16).padStart(2 * bytes, '0'), 'hex').toString('latin1')

const expiryAt = ({ keys, extras }: Packet, at: number): number => ttlIn(keys, String(extras.readUInt32BE(at)))

const retrieval = (label: 'get' | 'gat' | 'touch', { hasName = false } = {}): BinaryOperation => ({
  label,
  scope: label === 'get' ? 'read' : 'write',
  extraBytes: [label === 'get' ? 0 : 4],
  name: 'key',
  async run(packet) {
    const { keys, key } = packet
    const ttlMs = label === 'get' ? undefined : expiryAt(packet, 0)
    const entry = await (label === 'touch' ? keys.touch(key, ttlMs!) : retrieve(keys, key, ttlMs))
    const name = hasName ? packet.name : ''
    if (entry === undefined) return hasName ? { ...FAILURES.NOT_FOUND, name, value: '' } : FAILURES.NOT_FOUND
    const value = label === 'touch' ? '' : stringOf(entry)
    return { extras: bigEndian(entry.flags ?? 0, 4), name, value, cas: casOf(entry) }
  },
})

const storage = (mode: Mode, notStored: Response = FAILURES.NOT_STORED): BinaryOperation => {
  const isWhole = mode !== 'append' && mode !== 'prepend'
  return {
    label: mode,
    scope: 'write',
    extraBytes: [isWhole ? 8 : 0],
    name: 'key',
    hasValue: true,
    async run(packet) {
      const { keys, key, value, extras, cas } = packet
      const item = { value, flags: isWhole ? extras.readUInt32BE(0) : 0, ttlMs: isWhole ? expiryAt(packet, 4) : 0 }
      const [outcome, written] = await writeItem(keys, key, store(isWhole && cas ? 'set' : mode, item, cas))
      if (outcome === 'STORED') return { cas: casOf(written!) }
      return outcome === 'NOT_STORED' ? notStored : FAILURES[outcome]
    },
  }
}

const arithmetic = (label: string, sign: bigint): BinaryOperation => ({
  label,
  scope: 'write',
  extraBytes: [20],
  name: 'key',
  async run(packet) {
    const { keys, key, extras, cas } = packet
    const [failure, written] = await writeItem<Response | undefined>(keys, key, (entry) => {
      if (entry === undefined)
        return extras.readUInt32BE(16) === NO_INITIAL
          ? [FAILURES.NOT_FOUND]
          : [undefined, { kind: 'swap', value: String(extras.readBigUInt64BE(8)), ttlMs: expiryAt(packet, 16) }]
      if (cas && cas !== casOf(entry)) return [FAILURES.EXISTS]
      return isCounter(entry) ? [undefined, added(entry, sign * extras.readBigUInt64BE(0))] : [FAILURES.NOT_A_NUMBER]
    })
    return failure ?? { value: bigEndian(BigInt(stringOf(written!)), 8), cas: casOf(written!) }
  },
})

const deletion: BinaryOperation = {
  label: 'delete',
  scope: 'write',
  extraBytes: [0],
  name: 'key',
  async run({ keys, key, cas }) {
    if (cas === undefined) return (await keys.delete(key)) ? {} : FAILURES.NOT_FOUND
    return keys.change<Response>(key, (entry) =>
      !entry ? [FAILURES.NOT_FOUND] : cas === casOf(entry) ? [{}, DELETE] : [FAILURES.EXISTS],
    )
  },
}

const keyless = (
  label: string,
  scope: TokenScope | undefined,
  run: BinaryOperation['run'],
  more?: Partial<BinaryOperation>,
): BinaryOperation => ({
  label,
  scope,
  extraBytes: [0],
  name: 'none',
  run,
  ...more,
})

const flushAll = async ({ keys, extras }: Packet) => {
  await flush(keys, extras.some(Boolean))
  return {}
}

const quit = ({ caller }: Packet) => {
  caller.quit()
  return {}
}

const stats = async ({ caller, name: group }: Packet) =>
  group === '' ? [...(await statsOf(caller)).map(([name, value]) => ({ name, value })), {}] : FAILURES.NOT_FOUND

/** SASL PLAIN sends two names and the password, separated by zero bytes. The password is the token. */
const authenticate = ({ caller, name, value }: Packet) => {
  if (name !== 'PLAIN') return FAILURES.AUTH
  caller.authenticate(value.slice(value.lastIndexOf('\0') + 1))
  return { value: 'Authenticated' }
}

/** Returns the table entries for a command and its quiet variant. */
const pair = (
  opcode: number,
  quietOpcode: number,
  operation: BinaryOperation,
  quietStatus = 0,
): [number, BinaryOperation][] => [
  [opcode, operation],
  [quietOpcode, { ...operation, quietStatus }],
]

const MISS = FAILURES.NOT_FOUND.status

export const OPERATIONS: ReadonlyMap<number, BinaryOperation> = new Map([
  ...pair(0x00, 0x09, retrieval('get'), MISS),
  ...pair(0x0c, 0x0d, retrieval('get', { hasName: true }), MISS),
  ...pair(0x1d, 0x1e, retrieval('gat'), MISS),
  ...pair(0x23, 0x24, retrieval('gat', { hasName: true }), MISS),
  ...pair(0x01, 0x11, storage('set')),
  ...pair(0x02, 0x12, storage('add', FAILURES.EXISTS)),
  ...pair(0x03, 0x13, storage('replace', FAILURES.NOT_FOUND)),
  ...pair(0x0e, 0x19, storage('append')),
  ...pair(0x0f, 0x1a, storage('prepend')),
  ...pair(0x04, 0x14, deletion),
  ...pair(0x05, 0x15, arithmetic('incr', 1n)),
  ...pair(0x06, 0x16, arithmetic('decr', -1n)),
  ...pair(0x07, 0x17, keyless('quit', undefined, quit)),
  ...pair(0x08, 0x18, keyless('flush_all', 'admin', flushAll, { extraBytes: [0, 4] })),
  [0x0a, keyless('mn', undefined, () => ({}))],
  [0x0b, keyless('version', undefined, () => ({ value: MEMCACHED_VERSION }))],
  [0x10, keyless('stats', 'read', stats, { name: 'any' })],
  [0x1c, retrieval('touch')],
  [0x20, keyless('sasl', undefined, () => ({ value: 'PLAIN' }))],
  [0x21, keyless('sasl', undefined, authenticate, { name: 'any', hasValue: true })],
])
