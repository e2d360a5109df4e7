/** Connects a process with the others of its region: it serves its own shards, and keeps a client for each owner. */
import { hash, timingSafeEqual } from 'node:crypto'
import { type Client, type ClientOptions, openProcessClient } from '@sojourn/client'
import type { ConnectionHandler, Member } from '@sojourn/core/internal'
import {
  type ClientListener,
  type Granting,
  listenForClients,
  type TokenBook,
  type VersionStamps,
  WEIGHTS,
} from '@sojourn/gateway'
import { tryParseJson } from '@sojourn/net'
import { GRANT_MS } from '@sojourn/wire'
import type { RegionSettings } from '../options.js'
import type { ProcessSockets } from '../process-sockets.js'
import { type AnswerRequest, askProcess, dispatchByFirstFrame, serveRequest } from './process-requests.js'
import type { ServedShards } from './served-shards.js'

/** The limits are high, because each `sessionsOf` counts as a scan, and every request of an app may make one. */
const SCAN_LIMITS = { maxScans: 4_096, maxScansInAll: 32_768 }

/** A connection's token: the token of the processes, and optionally the shard that the connection is for. */
const TOKEN = /^([^ ]*)(?: (\d{1,3}))?$/
const tokenFor = (secret: string, shard: number | undefined): string =>
  shard === undefined ? secret : `${secret} ${shard}`

/** How long a process that has left the roster may take to answer open calls. */
const LAST_ANSWERS_MS = 500
/** The number of pings within a grant's lifetime, so that one late ping does not end the grants. */
const HEARTBEATS = 4

/** The settings of a region, completed for one location. */
export interface MemberSettings extends RegionSettings {
  /** Undefined for a region of one process. */
  readonly sockets: ProcessSockets | undefined
  /** Empty if only the processes can reach the sockets. */
  readonly secret: string
}

export interface ProcessToken {
  /** The token that this process presents. */
  readonly own: string
  accepts(presented: string): boolean
}

/**
 * Derives the token with which processes authenticate each other.
 * @param purpose keeps the two kinds of tokens apart
 */
export const processToken = (purpose: 'processes' | 'links', { secret, replica }: MemberSettings): ProcessToken => {
  const tokenOf = (each: string) => (secret === '' ? '' : hash('sha256', `${purpose} ${each}`, 'base64url'))
  const accepted = [secret, replica.acceptedSecret ?? secret].map((each) => Buffer.from(tokenOf(each)))
  return {
    own: tokenOf(secret),
    accepts(presented) {
      const bytes = Buffer.from(presented)
      return accepted.some((token) => token.length === bytes.length && timingSafeEqual(token, bytes))
    },
  }
}

export interface ProcessesOptions extends MemberSettings {
  readonly host: string
  /** Answers requests of the other processes that are not session calls. */
  readonly answer: AnswerRequest
  /** Called when a connection to another process has opened or closed. */
  readonly changed: () => void
  readonly failed: (error: unknown) => void
}

export class Processes {
  readonly #options: ProcessesOptions
  readonly #token: ProcessToken
  readonly #clients = new Map<string, Client>()
  #listener: ClientListener | undefined
  #versionStamps: VersionStamps | undefined

  constructor(options: ProcessesOptions) {
    this.#options = options
    this.#token = processToken('processes', options)
  }

  /** Serves this process's shards to the others, and returns its address. @throws INVALID_OPTION */
  async listen(served: ServedShards, grants: Granting): Promise<string> {
    const { sockets, host, processes, clock, random, answer, failed } = this.#options
    if (sockets === undefined) return ''
    this.#versionStamps = grants.versionStamps
    const tokens: TokenBook = {
      check: (presented) => {
        const [, token = '', shard = ''] = TOKEN.exec(presented) ?? []
        return this.#token.accepts(token) ? { name: shard, scope: 'admin' } : undefined
      },
    }
    const isMember = (token: string) => tokens.check(token) !== undefined
    this.#listener = await listenForClients({
      replica: served,
      sessionsFor: ({ name }) => (name === '' ? served : served.shard(Number(name))),
      grants,
      tokens,
      listen: { host, port: processes.port },
      limits: { ...SCAN_LIMITS, maxTokenPercent: 100, maxWatchedBytesInAll: processes.maxGrantsInAll * WEIGHTS.watch },
      listenForSockets: (options, accept) =>
        sockets.listen(options, (socket) =>
          dispatchByFirstFrame(accept(socket), (frame) => serveRequest(socket, frame, isMember, answer, failed)),
        ),
      clock,
      random,
      failed,
    })
    const { address } = this.#listener
    return `ws://${address.host.includes(':') ? `[${address.host}]` : address.host}:${address.port}`
  }

  /** Returns the client for another process. @param shard set for calls that do not name a session */
  clientFor({ id, address }: Member, shard?: number): Client {
    const name = shard === undefined ? id : `${id} ${shard}`
    const existing = this.#clients.get(name)
    if (existing) return existing
    const { sockets, timeoutMs, processes, clock, random, changed } = this.#options
    const files = this.#versionStamps?.files
    const options: ClientOptions = {
      url: address,
      token: tokenFor(this.#token.own, shard),
      timeout: timeoutMs,
      // Another process may have taken the shard over, so the router decides where to wait.
      whenUnavailable: 'fail',
      nearCache: { maxEntries: processes.maxGrants, maxBytes: processes.maxGrantBytes, maxStale: GRANT_MS },
      connection: { heartbeat: GRANT_MS / HEARTBEATS },
      linkChanged: changed,
      ports: { clock, random, dial: sockets!.dial },
    }
    const client = openProcessClient(options, files && (() => files.open(id)))
    this.#clients.set(name, client)
    return client
  }

  /** Sends a request to another process, and yields its answer. @throws that process's error; CONNECTION_LOST */
  ask({ address }: Member, request: unknown): AsyncGenerator<Uint8Array> {
    const { sockets, timeoutMs, clock } = this.#options
    const dial = (handler: ConnectionHandler, maxFrameBytes: number) =>
      sockets!.dial(address, handler, { maxFrameBytes, connectTimeoutMs: timeoutMs, tls: {} })
    return askProcess(dial, clock, { token: this.#token.own, request })
  }

  /** Like {@link ask}, for an answer that is one JSON value. */
  async askOnce(process: Member, request: unknown): Promise<unknown> {
    for await (const part of this.ask(process, request)) return tryParseJson(Buffer.from(part).toString())
    return undefined
  }

  /** Closes the clients of processes that are not in `members`. Their open calls fail after a short delay. */
  retainClients(members: readonly Member[]): void {
    const { clock, failed } = this.#options
    const live = new Set(members.map(({ id }) => id))
    for (const [name, client] of this.#clients)
      if (!live.has(name.split(' ')[0]!)) {
        this.#clients.delete(name)
        const close = () => client.close().catch(failed)
        // A closing process still answers the calls that it has received.
        if (client.status().inFlight > 0) clock.after(LAST_ANSWERS_MS, close)
        else close()
      }
  }

  /** Lets the others disconnect first, so that none of them sends a call into a closed connection. */
  async close(): Promise<void> {
    await this.#listener?.close({ drainMs: this.#options.timeoutMs })
    await Promise.all([...this.#clients.values()].map((client) => client.close()))
    this.#versionStamps?.close()
  }
}
