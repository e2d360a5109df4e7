/**
 * Connects each shard to the same shard in other regions. All shards share one listener and one transport. The URL of a
 * *link* names its shard, and a link for a shard that runs in another process is relayed there.
 */
import { createHmac } from 'node:crypto'
import type { Connection, ConnectionHandler, Transport } from '@sojourn/core/internal'
import { interceptClose } from '@sojourn/net'
import { type ReplicaOptions, SendWindows } from '@sojourn/replica'
import {
  type LinkShard,
  parseLinkShard,
  sameProof,
  shardCountInRefusal,
  shardRefusal,
  shardUrl,
  splitProofIn,
} from '@sojourn/wire'
import { NO_CONNECTIONS } from '../process-sockets.js'
import { shardMovedError } from '../shards/own-shard.js'
import { refuse } from '../shards/process-requests.js'
import { type MemberSettings, type ProcessToken, processToken } from '../shards/processes.js'
import type { Shards } from '../shards/shards.js'
import { AUTHENTICATED, decodeHeader, IncomingLink, type IncomingLinkHost } from './incoming-link.js'
import type { Accept, LinkPort } from './link-port.js'

export interface LinkHooks {
  readonly port: LinkPort
  /** Called when a linked region turns out to have another number of shards. */
  readonly onOtherShardCount: (shards: number) => void
}

interface LinksOptions extends MemberSettings, LinkHooks {
  /** True after a move or split, when the region's peers may still have fewer shards. */
  readonly hasMoved: boolean
  readonly mayCall: (id: string) => boolean
}

export class RegionLinks {
  /** The links of all shards to one region share the network, and so are paced together. */
  readonly windows: SendWindows
  readonly #options: LinksOptions
  readonly #shards: () => Shards
  /** The accept function of each replica in this process, by its shard. */
  readonly #acceptors = new Map<number, Accept>()
  readonly #token: ProcessToken
  readonly #relayHost: IncomingLinkHost

  constructor(options: LinksOptions, shards: () => Shards) {
    const { sockets, clock, limits, mayCall } = options
    const { transportOptions } = options.links
    this.#options = options
    this.#shards = shards
    this.windows = new SendWindows(clock, limits)
    this.#token = processToken('links', options)
    this.#relayHost = {
      clock,
      timeoutMs: transportOptions.connectTimeoutMs,
      maxFrameBytes: transportOptions.maxFrameBytes,
      maxBufferedBytes: limits.maxBufferedBytes,
      token: this.#token.own,
      accept: (shard, connection) => this.#acceptors.get(shard)?.(connection),
      dial(shard, handler) {
        const owner = shards().roster.owners[shard]
        if (owner === undefined || !mayCall(owner.id)) return undefined
        return sockets?.dial(owner.address, handler, { ...transportOptions, tls: {} })
      },
      nextRosterChange() {
        shards().requestStep()
        return shards().nextChange()
      },
    }
  }

  /** Returns the options for the links of a shard's replica. */
  optionsOf(shard: number): Pick<ReplicaOptions, 'listen' | 'secret' | 'acceptedSecret' | 'subjectKey' | 'tls'> {
    const { replica, links } = this.#options
    const { secret, listen } = links
    if (secret === undefined) return { tls: undefined }
    const linkShard = { shard, shards: this.#shards().count }
    return {
      // The shared transport has the certificates.
      tls: undefined,
      secret: shardSecret(secret, linkShard),
      acceptedSecret: replica.acceptedSecret && shardSecret(replica.acceptedSecret, linkShard),
      subjectKey: replica.subjectKey ?? secret,
      // The replica always listens, because another process may relay links to it.
      listen: listen ? { host: listen.host || undefined, port: listen.port } : { port: 0 },
    }
  }

  /** Returns the view of the shared transport for one shard's replica. */
  transportOf(shard: number): Transport {
    const { links, port: linkPort } = this.#options
    const { transport } = links
    const acceptors = this.#acceptors
    return {
      dial: (url, handler, options) => transport.dial(this.#urlOf(url, shard), this.#watchForSplit(handler), options),
      listen: async (address, accept) => {
        acceptors.set(shard, accept)
        const isLowestShard = () => acceptors.get(shard) === accept && shard === Math.min(...acceptors.keys())
        return {
          address: linkPort.address ?? address,
          // The shards share the listener, so only one of them reports its figures.
          get unauthenticated() {
            return isLowestShard() ? linkPort.unauthenticated : NO_CONNECTIONS
          },
          async close() {
            if (acceptors.get(shard) === accept) acceptors.delete(shard)
          },
        }
      },
    }
  }

  #urlOf(url: string, shard: number): string {
    const { links, hasMoved } = this.#options
    const shards = this.#shards().count
    return shardUrl(url, { shard, shards }, hasMoved ? splitProofOf(links.secret!, shards) : undefined)
  }

  /** Wraps the handler of a dialed connection, to learn from a refusal that the other region was split. */
  #watchForSplit(handler: ConnectionHandler): ConnectionHandler {
    return interceptClose(handler, (reason, code, fault) => {
      const shards = shardCountInRefusal(reason)
      if (shards !== undefined) this.#options.onOtherShardCount(shards)
      handler.closed(reason, code, fault)
    })
  }

  /** True if the URL has an HMAC for a split into `shards`. The dialer is not otherwise authenticated yet. */
  #provesSplit(url: string | undefined, shards: number): boolean {
    const proof = splitProofIn(url)
    const secrets = [this.#options.links.secret, this.#options.replica.acceptedSecret]
    return proof !== undefined && secrets.some((secret) => secret && sameProof(proof, splitProofOf(secret, shards)))
  }

  /** Accepts a connection from another region, and hands it to its shard's replica, here or in another process. */
  acceptLink(connection: Connection): ConnectionHandler {
    const { count } = this.#shards()
    const dialed = parseLinkShard(connection.url)
    if (dialed.shards > count && this.#provesSplit(connection.url, dialed.shards))
      this.#options.onOtherShardCount(dialed.shards)
    const refusal = shardRefusal(dialed, { shard: 0, shards: count })
    // Even a link that must be refused goes to a replica, so that the replica's status shows the reason.
    const shard = dialed.shard < count ? dialed.shard : 0
    const link = withoutUrl(connection, {
      pause: () => connection.pause?.(),
      resume: () => connection.resume?.(),
      authenticated: () => connection.authenticated?.(),
      refusalOf: (region) => refusal ?? connection.refusalOf?.(region),
    })
    return this.#relayHost.accept(shard, link) ?? new IncomingLink(this.#relayHost, link, shard)
  }

  /** Accepts a link that another process relays. Returns undefined if its first frame is no relay header. */
  acceptRelayed(connection: Connection, frame: Uint8Array): ConnectionHandler | undefined {
    const header = decodeHeader(frame)
    if (header === undefined) return undefined
    const { token, shard, refusal } = header
    if (!this.#token.accepts(token)) return refuse(connection, 'TOKEN_REFUSED: this is no process of the region')
    connection.authenticated?.()
    const link = withoutUrl(connection, {
      authenticated: () => connection.send(AUTHENTICATED),
      refusalOf: () => refusal,
    })
    return this.#relayHost.accept(shard, link) ?? refuse(connection, shardMovedError(shard).message)
  }
}

/** Wraps the connection of a link, without its URL, so that a replica does not check the shard again. */
const withoutUrl = (connection: Connection, overrides: Partial<Connection>): Connection => ({
  send: (frame) => connection.send(frame),
  get bufferedBytes() {
    return connection.bufferedBytes
  },
  close: (reason) => connection.close(reason),
  ...overrides,
})

/** Derives a shard's secret, so that no link can join different shards. A single shard uses the region's secret. */
const shardSecret = (secret: string, { shard, shards }: LinkShard): string =>
  shards === 1 ? secret : createHmac('sha256', secret).update(`shard ${shard}/${shards}`).digest('base64url')

const splitProofOf = (secret: string, shards: number): string =>
  createHmac('sha256', secret).update(`split into ${shards}`).digest('hex')
