/** Plain clients for Redis's and Memcached's protocols, which show replies as they are sent. */
import { connect, type Socket } from 'node:net'
import { onTestFinished } from 'vitest'
import { type Flags, openServers, type Server, type StartOptions, startServer, TOKENS } from '../regions/servers.js'
import { until } from '../until.js'

export const PORTS: Flags = { 'redis.port': '0', 'memcached.port': '0' }

export const portOf = (server: Server, name: 'redis' | 'memcached'): Promise<number> =>
  until(() => server.status().listeners[name]?.port, `the ${name} listener`)

/** Stops at the end of the test. */
export const serveProtocols = async (flags: Flags = {}, options: StartOptions = {}, data = ':memory:') => {
  const server = await startServer('eu', data, { ...options, flags: { ...PORTS, ...flags } })
  onTestFinished(async () => void (await server.stop()))
  await portOf(server, 'memcached')
  return server
}

/** Two regions, which stop at the end of the test. */
export const serveRegions = async (flags: Flags = {}) => {
  const servers = await openServers(['eu', 'us'], { options: { flags: { ...PORTS, ...flags } } })
  onTestFinished(() => servers[Symbol.asyncDispose]())
  await servers.settled()
  const links = [servers.link('eu'), servers.link('us')]
  /** Makes changes while the regions cannot reach each other. */
  const apart = async (changes: () => Promise<unknown>) => {
    await servers.settled()
    for (const link of links) link.cut()
    await changes()
    for (const link of links) link.heal()
    await servers.settled()
  }
  return { eu: servers.get('eu'), us: servers.get('us'), settled: servers.settled, apart, links }
}

/** Bulk strings are their text. Other values keep their first character, as in `+OK` and `:1`. */
export type Reply = null | string | Reply[] | { [field: string]: Reply }

type Parsed<T> = [value: T, end: number] | undefined

const parse = (text: string, from = 0): Parsed<Reply> => {
  const lineEnd = text.indexOf('\r\n', from)
  if (lineEnd < 0) return undefined
  const line = text.slice(from, lineEnd)
  const count = Number(line.slice(1))
  let at = lineEnd + 2
  if (line === '$-1') return [null, at]
  if (/^[$=]/.test(line)) return text.length < at + count + 2 ? undefined : [text.slice(at, at + count), at + count + 2]
  if (!/^[*%]\d/.test(line)) return [line, at]
  const items: Reply[] = []
  while (items.length < count * (line[0] === '%' ? 2 : 1)) {
    const item = parse(text, at)
    if (item === undefined) return undefined
    items.push(item[0])
    at = item[1]
  }
  return [line[0] === '%' ? fieldsOf(items) : items, at]
}

export const fieldsOf = (items: Reply[]): { [field: string]: Reply } =>
  Object.fromEntries(items.flatMap((item, at) => (at % 2 === 0 ? [[item, items[at + 1]]] : [])))

export const encoded = (...words: (string | number)[]): string =>
  `*${words.length}\r\n${words.map((word) => `$${String(word).length}\r\n${word}\r\n`).join('')}`

export interface Packet {
  readonly opcode: number
  readonly status?: number
  readonly opaque?: number
  readonly cas?: bigint
  /** In hex. */
  readonly extras?: string
  readonly key?: string
  readonly value?: string
}

const NOOP = 0x0a

export const packed = ({ opcode, opaque = 0, cas = 0n, extras = '', key = '', value = '' }: Packet): string => {
  const head = Buffer.concat([Buffer.from([0x80, opcode]), Buffer.alloc(22), Buffer.from(extras, 'hex')])
  head.writeUInt16BE(key.length, 2)
  head.writeUInt8(extras.length / 2, 4)
  head.writeUInt32BE(extras.length / 2 + key.length + value.length, 8)
  head.writeUInt32BE(opaque, 12)
  head.writeBigUInt64BE(cas, 16)
  return head.toString('latin1') + key + value
}

const unpacked = (text: string, from: number): Parsed<Packet> => {
  const bytes = Buffer.from(text.slice(from), 'latin1')
  const end = bytes.length < 24 ? Number.POSITIVE_INFINITY : 24 + bytes.readUInt32BE(8)
  if (bytes.length < end) return undefined
  const keyAt = 24 + bytes[4]!
  const valueAt = keyAt + bytes.readUInt16BE(2)
  const packet = {
    opcode: bytes[1]!,
    status: bytes.readUInt16BE(6),
    opaque: bytes.readUInt32BE(12),
    cas: bytes.readBigUInt64BE(16),
    extras: bytes.toString('hex', 24, keyAt),
    key: bytes.toString('latin1', keyAt, valueAt),
    value: bytes.toString('latin1', valueAt, end),
  }
  return [packet, from + end]
}

/** Texts are Latin-1. Closes at the end of the test. */
export class RawClient {
  readonly socket: Socket
  /** Resolves to the bytes that no call has taken. */
  readonly closed: Promise<string>
  #received = ''
  readonly #waiting: (() => boolean)[] = []

  constructor(to: number | Socket) {
    this.socket = typeof to === 'number' ? connect({ port: to, host: '127.0.0.1', noDelay: true }) : to
    this.closed = new Promise((resolve) =>
      this.socket.on('error', () => {}).once('close', () => resolve(this.#received)),
    )
    this.socket.on('data', (chunk: Buffer) => {
      this.#received += chunk.toString('latin1')
      while (this.#waiting[0]?.()) this.#waiting.shift()
    })
    onTestFinished(() => void this.socket.destroy())
  }

  #ask<T>(request: string, read: (text: string) => Parsed<T>): Promise<T> {
    this.socket.write(request, 'latin1')
    return new Promise((resolve, reject) => {
      this.closed.then((rest) => reject(new Error(`closed after ${JSON.stringify(rest)}`)))
      this.#waiting.push(() => {
        const parsed = read(this.#received)
        if (parsed === undefined) return false
        this.#received = this.#received.slice(parsed[1])
        resolve(parsed[0])
        return true
      })
    })
  }

  /** Sends a Redis command. */
  call(...words: (string | number)[]): Promise<Reply> {
    return this.#ask(encoded(...words), parse)
  }

  /** Sends packets of Memcached's binary protocol, and returns all their responses. */
  send(...packets: Packet[]): Promise<Packet[]> {
    return this.#ask([...packets, { opcode: NOOP }].map(packed).join(''), (text) => {
      const responses: Packet[] = []
      for (let next = unpacked(text, 0); next; next = unpacked(text, next[1])) {
        if (next[0].opcode === NOOP) return [responses, next[1]]
        responses.push(next[0])
      }
      return undefined
    })
  }

  /** Sends lines to Memcached, and returns all their replies. */
  say(...lines: string[]): Promise<string> {
    return this.#ask([...lines, 'mn', ''].join('\r\n'), (text) => {
      const end = text.indexOf('MN\r\n')
      return end < 0 ? undefined : [text.slice(0, Math.max(0, end - 2)), end + 4]
    })
  }
}

export const redisOf = async (server: Server, token = TOKENS.write): Promise<RawClient> => {
  const client = new RawClient(await portOf(server, 'redis'))
  await client.call('AUTH', token)
  return client
}

export const memcachedOf = async (server: Server, token = TOKENS.write): Promise<RawClient> => {
  const client = new RawClient(await portOf(server, 'memcached'))
  await client.say(`set auth 0 0 ${token.length + 4}`, `app ${token}`)
  return client
}
