/**
 * The connections between this process and the others of its region. It listens for their calls to its own shards, and
 * keeps a client for each process that it calls. Both use the ordinary client protocol (ADR 25). `router.ts` decides
 * which process gets a call.
 */
import { hash, timingSafeEqual } from 'node:crypto'
import { type Client, type ClientOptions, openProcessClient } from '@sojourn/client'
import { blameClockOf, type Connection, type ConnectionHandler, type Member } from '@sojourn/core/internal'
import { type ClientListener, listenForClients, type TokenBook } from '@sojourn/gateway'
import { tryParseJson } from '@sojourn/net'
import type { RegionSettings } from '../options.js'
import type { ProcessSockets } from '../process-sockets.js'
import type { Contacts } from './contacts.js'
import { type HandshakeRequest, toWireHandshake } from './handshake.js'
import { MAX_LEASE_FACTOR } from './lease-length.js'
import { type AnswerRequest, askProcess, dispatchByFirstFrame, serveRequest } from './process-requests.js'
import type { ServedShards } from './served-shards.js'

/**
 * The limits on concurrent lists of sessions. They are higher than a server's, because each `sessionsOf` counts as one,
 * and every request of an app may make that call.
 */
const SCAN_LIMITS = { maxScans: 4_096, maxScansInAll: 32_768 }

/** Matches a connection's token: the shared token of all processes, then optionally the shard that it is bound to. */
const TOKEN = /^([^ ]*)(?: (\d{1,3}))?$/

/** How long a process that has left the roster may take to answer open calls. */
const ANSWER_GRACE_MS = 500
/** With a directory: the time between pings. It is short, because only a ping shows that an owner is blocked. */
const DIRECTORY_HEARTBEAT_MS = 125

/** With a database: how long another process may be silent, or take to connect, in periods of `processes.lease`. */
const SILENCE_LEASES = 3
const MIN_SILENCE_MS = 3_000
const MAX_SILENCE_MS = 9_000
/** With a database, an idle connection only has to stay open, for which a ping at every third heartbeat is enough. */
const IDLE_HEARTBEATS = 2.5
/** The shortest silence that counts. A shorter one may be a late ping, or a connection that is being opened. */
const NOTABLE_SILENCE_MS = 1_000
/** The longest pause between attempts to connect. It is short, because calls wait for the next attempt. */
const MAX_REDIAL_MS = 500

/** The settings of a region, plus the sockets and the secret of one storage location. */
export interface MemberSettings extends RegionSettings {
  /** Undefined for a region of one process. */
  readonly sockets: ProcessSockets | undefined
  /** The secret from which the processes derive their tokens. Empty if nobody else can reach the sockets. */
  readonly secret: string
}

export type ProcessToken = ReturnType<typeof processToken>

/** Derives the token with which processes authenticate each other. Calls and relayed links have different tokens. */
export const processToken = (purpose: 'processes' | 'links', { secret, replica }: MemberSettings) => {
  const tokenOf = (oneSecret: string) => (secret === '' ? '' : hash('sha256', `${purpose} ${oneSecret}`, 'base64url'))
  const accepted = [secret, replica.acceptedSecret ?? secret].map((oneSecret) => Buffer.from(tokenOf(oneSecret)))
  return {
    /** The token that this process presents. */
    own: tokenOf(secret),
    accepts(presented: string): boolean {
      const bytes = Buffer.from(presented)
      return accepted.some((token) => token.length === bytes.length && timingSafeEqual(token, bytes))
    },
  }
}

export interface ProcessesOptions extends MemberSettings {
  readonly host: string
  /** Answers requests of the other processes that are not session calls. */
  readonly answer: AnswerRequest
  /** Takes a connection if it carries a link from another region, which another process has passed on to us. */
  readonly acceptRelayed: (connection: Connection, firstFrame: Uint8Array) => ConnectionHandler | undefined
  /** Called when a connection to another process has opened or closed. */
  readonly changed: () => void
  readonly failed: (error: unknown) => void
}

export class Processes {
  /** Tracks which processes reach each other. Undefined in a directory, whose processes share a machine. */
  contacts: Contacts | undefined
  readonly #options: ProcessesOptions
  readonly #token: ProcessToken
  /** The clients by process id. A client that is bound to a shard has the key `ID SHARD`. */
  readonly #clients = new Map<string, Client>()
  /** When each process first called us while it left our pings unanswered, on the clock for blame. */
  readonly #calledUsAt = new Map<string, number>()
  #listener: ClientListener | undefined

  constructor(options: ProcessesOptions) {
    this.#options = options
    this.#token = processToken('processes', options)
  }

  /**
   * Serves this process's shards to the others, and returns its address.
   * @throws INVALID_OPTION
   */
  async listen(servedShards: ServedShards): Promise<string> {
    const { sockets, host, processes, limits, clock, random, answer, acceptRelayed, failed } = this.#options
    if (sockets === undefined) return ''
    // The name of a token is the shard to which its connection is bound, or empty.
    const tokens: TokenBook = {
      check: (presented) => {
        const [, token = '', shard = ''] = TOKEN.exec(presented) ?? []
        return this.#token.accepts(token) ? { name: shard, scope: 'admin' } : undefined
      },
    }
    const isMember = (token: string) => tokens.check(token) !== undefined
    this.#listener = await listenForClients({
      replica: servedShards,
      sessionsFor: ({ name }) => (name === '' ? servedShards : servedShards.shard(Number(name))),
      isForProcesses: true,
      tokens,
      listen: { host, port: processes.port },
      limits: { ...SCAN_LIMITS, maxTokenPercent: 100 },
      // The port also takes links that other processes relay, whose frames may be larger.
      listenForSockets: (options, accept) =>
        sockets.listen(
          {
            ...options,
            name: 'processes',
            option: 'processes.port',
            maxFrameBytes: Math.max(options.maxFrameBytes, limits.maxFrameBytes),
          },
          (socket) =>
            dispatchByFirstFrame(
              accept(socket),
              (frame) => acceptRelayed(socket, frame) ?? serveRequest(socket, frame, isMember, answer, failed),
            ),
        ),
      clock,
      random,
      failed,
    })
    const { address } = this.#listener
    return `ws://${address.host.includes(':') ? `[${address.host}]` : address.host}:${address.port}`
  }

  /** Sends a handshake (`contacts.ts`), and returns the reply for `answerIn` to decode. */
  async sendHandshake(member: Member, handshake: HandshakeRequest, signal: AbortSignal): Promise<unknown> {
    return firstValue(this.#ask(member, toWireHandshake(handshake), signal))
  }

  /**
   * How long another process may be silent before we close our connection to it. This is generous, because that process
   * may only be short of CPU. If it is dead, its lease ends, and the roster drops it.
   */
  get #silenceMs(): number {
    return Math.min(MAX_SILENCE_MS, Math.max(MIN_SILENCE_MS, SILENCE_LEASES * this.#options.leaseMs))
  }

  get #blameTime(): number {
    return blameClockOf(this.#options.clock).monotonic()
  }

  /** True if a process has left our pings unanswered for `forMs`, and at least for a second. */
  isSilent(id: string, forMs = 0): boolean {
    return this.#blameTime - (this.#clients.get(id)?.silentSince ?? Infinity) >= Math.max(NOTABLE_SILENCE_MS, forMs)
  }

  /** Records that a process has sent a request, which shows that it runs. */
  onCalledBy(id: string): void {
    if (this.isSilent(id) && !this.isOutOfReach(id, 0)) this.#calledUsAt.set(id, this.#blameTime)
  }

  /**
   * True if a process has called us, but has not answered our pings for `forMs` since. It is running and the network is
   * at fault, so there is no point in waiting for its lease to expire.
   */
  isOutOfReach(id: string, forMs = NOTABLE_SILENCE_MS): boolean {
    const sinceCallMs = this.#blameTime - (this.#calledUsAt.get(id) ?? Infinity)
    return sinceCallMs >= forMs && this.isSilent(id, sinceCallMs)
  }

  /** True if a process may be called. In a database, it must first confirm that it uses the same one as we do. */
  mayCall(id: string): boolean {
    return this.contacts?.mayCall(id) ?? true
  }

  /**
   * Returns the client for another process, and opens it at its first use.
   * @param shard binds the connection to one shard, for calls that have no key to name it
   */
  clientFor({ id, address }: Member, shard?: number): Client {
    const clientKey = shard === undefined ? id : `${id} ${shard}`
    const existing = this.#clients.get(clientKey)
    if (existing) return existing
    const { sockets, timeoutMs, maxWaitMs, leaseMs, clock, random, changed } = this.#options
    const heartbeatMs = this.contacts ? this.#silenceMs / SILENCE_LEASES : DIRECTORY_HEARTBEAT_MS
    const options: ClientOptions = {
      url: address,
      token: shard === undefined ? this.#token.own : `${this.#token.own} ${shard}`,
      // The longest time that any call may wait. The router ends the wait sooner if it expects no answer.
      timeout: Math.max(maxWaitMs, timeoutMs + (this.contacts ? (MAX_LEASE_FACTOR - 1) * leaseMs : 0)),
      // The client must not queue calls for a lost connection: another process may have taken the shard over.
      whenUnavailable: 'fail',
      connection: {
        heartbeat: heartbeatMs,
        maxReconnectDelay: MAX_REDIAL_MS,
        ...(this.contacts && { timeout: this.#silenceMs }),
      },
      linkChanged: () => {
        if (this.#clients.get(clientKey)?.status().url === undefined) this.contacts?.doubt(id)
        else this.contacts?.confirm(id)
        changed()
      },
      ports: { clock, random, dial: sockets!.dial },
    }
    const client = openProcessClient(options, this.contacts && IDLE_HEARTBEATS * heartbeatMs)
    this.#clients.set(clientKey, client)
    return client
  }

  /**
   * Sends a request to another process, and yields its answer.
   * @throws that process's error; CONNECTION_LOST
   */
  async *ask(process: Member, request: unknown, signal?: AbortSignal): AsyncGenerator<Uint8Array> {
    if (this.contacts) await this.contacts.checkCallable(process)
    signal?.throwIfAborted()
    yield* this.#ask(process, request, signal)
  }

  /**
   * Sends a request without checking that the process may be called. Handshakes need that, because they are the check.
   */
  #ask({ address }: Member, request: unknown, signal?: AbortSignal): AsyncGenerator<Uint8Array> {
    const { sockets, timeoutMs, clock } = this.#options
    const connectTimeoutMs = this.contacts ? this.#silenceMs : timeoutMs
    const dial = (handler: ConnectionHandler, maxFrameBytes: number) =>
      sockets!.dial(address, handler, { maxFrameBytes, connectTimeoutMs, tls: {} })
    return askProcess(dial, clock, { token: this.#token.own, request }, signal)
  }

  /** Like {@link ask}, for an answer that is one JSON value. */
  askOnce(process: Member, request: unknown, signal?: AbortSignal): Promise<unknown> {
    return firstValue(this.ask(process, request, signal))
  }

  /** Closes the clients of the processes that are not in `ids`. Their open calls fail after a short delay. */
  retainClients(ids: readonly string[]): void {
    const { clock, failed } = this.#options
    const liveIds = new Set(ids)
    for (const [clientKey, client] of this.#clients)
      if (!liveIds.has(clientKey.split(' ')[0]!)) {
        this.#clients.delete(clientKey)
        this.#calledUsAt.delete(clientKey)
        const close = () => client.close().catch(failed)
        // A closing process still answers the calls that it has received.
        if (client.status().inFlight > 0) clock.after(ANSWER_GRACE_MS, close)
        else close()
      }
  }

  /**
   * Closes all connections. The others get time to disconnect first, so that none sends a call into a closed socket.
   */
  async close(): Promise<void> {
    await this.#listener?.close({ drainMs: this.#options.timeoutMs })
    await Promise.all([...this.#clients.values()].map((client) => client.close()))
  }
}

/** Parses the first part of an answer as JSON. */
const firstValue = async (parts: AsyncIterable<Uint8Array>): Promise<unknown> => {
  for await (const part of parts) return tryParseJson(Buffer.from(part).toString())
  return undefined
}
