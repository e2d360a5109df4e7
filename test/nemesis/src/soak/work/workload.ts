/** A server that never restarts, with a peer and a client that keep writing to the same sessions, and reconnecting. */
import { deepStrictEqual } from 'node:assert'
import { type Client, connect } from '@sojourn/client'
import { openReplica, type Replica } from '@sojourn/replica'
import { loadConfig, openLog, type RunningServer, serve } from '@sojourn/server'
import { holdsWithin } from '../../pause.js'
import { openProxy, type TcpProxy } from '../../proxy.js'

const SECRET = 'the secret of the work in the soak test'
const TOKEN = 'the-token-of-the-soak-test'
/** LevelDB accepts no smaller write buffer. */
const BUFFER_BYTES = 64 * 1024
/** A large session fills that buffer, so each new body of its row makes a table. */
const LARGE = { count: 9, bytes: 62_000 }
/** This many large sessions get new bodies. The others are only renewed, so the sweep has to move theirs. */
const REPLACED_COUNT = 6
const SMALL = { count: 20, bytes: 100 }
/** One reconnection in this many is a restart, which gives the server a new caller or feed to remember. */
const RESTART_EVERY = { client: 4, peer: 50 }
/** A busy machine must not fail the run. */
const TIMEOUT_MS = 60_000

export const serverEnv = (data: string): NodeJS.ProcessEnv => ({
  SOJOURN_REGION: 'eu',
  SOJOURN_DATA: data,
  SOJOURN_SECRET: SECRET,
  SOJOURN_TOKENS: `app:write:${TOKEN}`,
  SOJOURN_PEERS: 'us=null',
  SOJOURN_LINKS_PORT: '0',
  SOJOURN_CLIENTS_PORT: '0',
  SOJOURN_ADMIN_PORT: '0',
  SOJOURN_MEMORY: '32MB',
  SOJOURN_ERASURE_INTERVAL: '1m',
  SOJOURN_LIMITS_CHECKPOINT_BYTES: '1',
  SOJOURN_LIMITS_CHECKPOINT_ROWS: '1',
  SOJOURN_LIMITS_MIN_SWEEP_BYTES: String(BUFFER_BYTES),
  SOJOURN_LIMITS_MAX_WRITE_BUFFER_BYTES: String(BUFFER_BYTES),
})

export class Workload {
  readonly #peerLocation: string
  /** The acknowledged increments of each session. */
  readonly #counts = new Map<string, number>()
  readonly #serverErrors: string[] = []
  #server!: RunningServer
  #proxies!: { readonly links: TcpProxy; readonly clients: TcpProxy }
  #peer!: Replica
  #client!: Client
  #largeIds: string[] = []
  #smallIds: string[] = []
  #isLinked = false
  #reconnections = 0
  #writes = 0

  constructor(peerLocation: string) {
    this.#peerLocation = peerLocation
  }

  async open(data: string): Promise<void> {
    this.#server = await serve({
      config: loadConfig({ file: undefined, env: serverEnv(data), flags: new Map() }),
      log: openLog('error', 'eu', { write: (line) => void this.#serverErrors.push(line) }),
    })
    const { links } = this.#server.status().listeners
    let clients: typeof links
    this.#proxies = {
      links: await openProxy(links!),
      // This listener opens when the server is ready.
      clients: await openProxy(() => (clients ??= this.#server.status().listeners.clients)),
    }
    await this.#openPeer()
    await this.#openClient()
    this.#largeIds = await this.#create(LARGE)
    this.#smallIds = await this.#create(SMALL)
    await this.#untilLinked()
    await this.check()
  }

  async #openPeer(): Promise<void> {
    this.#isLinked = false
    this.#peer = await openReplica({
      region: 'us',
      location: this.#peerLocation,
      secret: SECRET,
      memory: '32MB',
      session: { touchGranularity: 0 },
      peers: { eu: this.#proxies.links.url },
      links: { maxReconnectDelay: 1, timeout: TIMEOUT_MS },
    })
    this.#peer.on('link', ({ state }) => {
      this.#isLinked = state === 'live'
    })
  }

  async #openClient(): Promise<void> {
    this.#client = await connect({
      url: this.#proxies.clients.url,
      token: TOKEN,
      direct: false,
      nearCache: true,
      timeout: TIMEOUT_MS,
      connectTimeout: TIMEOUT_MS,
      whenUnavailable: 'wait',
      connection: { maxReconnectDelay: 1, timeout: TIMEOUT_MS },
    })
  }

  async #untilLinked(): Promise<void> {
    if (!(await holdsWithin(TIMEOUT_MS, () => this.#isLinked, 1))) throw new Error('the peer has not reconnected')
  }

  #create({ count, bytes }: typeof LARGE): Promise<string[]> {
    const create = async () => {
      const { id } = await this.#client.create({ text: 'x'.repeat(bytes), count: 0 }, { idleTimeout: '7d' })
      this.#counts.set(id, 0)
      return id
    }
    return Promise.all(Array.from({ length: count }, create))
  }

  async #increment(sessions: Client | Replica, id: string): Promise<void> {
    await sessions.increment(id, '/count')
    this.#counts.set(id, this.#counts.get(id)! + 1)
  }

  /** Replaces or renews each large session at the peer. */
  async write(): Promise<void> {
    this.#writes++
    const text = String.fromCharCode(97 + (this.#writes % 26)).repeat(LARGE.bytes)
    const write = (id: string, index: number) =>
      index < REPLACED_COUNT ? this.#peer.update(id, { text }) : this.#peer.touch(id)
    await Promise.all(this.#largeIds.map(write))
  }

  /** Resets the connections of the peer and the client, lets both write, and resolves when both are back. */
  async reconnect(): Promise<void> {
    this.#reconnections++
    this.#isLinked = false
    for (const proxy of Object.values(this.#proxies)) {
      proxy.cut()
      proxy.heal()
    }
    if (this.#reconnections % RESTART_EVERY.client === 0) await this.#client.close().then(() => this.#openClient())
    if (this.#reconnections % RESTART_EVERY.peer === 0) await this.#peer.close().then(() => this.#openPeer())
    const id = this.#smallIds[this.#reconnections % SMALL.count]!
    await Promise.all([this.#increment(this.#client, id), this.#increment(this.#peer, id), this.write()])
    await this.#client.get(id)
    await this.#untilLinked()
  }

  /** @throws unless every acknowledged increment counts once, and the server has logged no error */
  async check(): Promise<void> {
    for (const [id, count] of this.#counts)
      deepStrictEqual((await this.#peer.get(id, { read: 'all', timeout: TIMEOUT_MS }))?.data.count, count)
    deepStrictEqual(this.#serverErrors, [])
  }

  async close(): Promise<void> {
    await this.#client.close()
    await this.#peer.close()
    await this.#server.stop()
  }
}
