/**
 * Connects each shard to the same shard in other regions. All shards share one listener and one transport. The URL of a
 * *link* names its shard, and a link for a shard that runs in another process is relayed there.
 */
import { createHmac } from 'node:crypto'
import type { Connection, ConnectionHandler, Transport } from '@sojourn/core/internal'
import type { ReplicaOptions } from '@sojourn/replica'
import {
  type LinkShard,
  linkShard,
  refusingShards,
  sameProof,
  shardRefusal,
  shardUrl,
  splitProofIn,
} from '@sojourn/wire'
import { NO_CONNECTIONS, type ProcessSockets } from '../process-sockets.js'
import { IGNORED } from '../routing/process-requests.js'
import { type MemberSettings, type ProcessToken, processToken } from '../routing/processes.js'
import { moved } from '../shards/own-shard.js'
import type { Shards } from '../shards/shards.js'
import { IncomingLink, type IncomingLinkHost } from './incoming-link.js'
import type { Accept, LinkPort } from './link-port.js'
import { type RelayHeader, relayedConnection, withoutUrl, withRelayedLinks } from './relayed-links.js'

export interface LinkHooks {
  readonly port: LinkPort
  /** Called when a linked region turns out to have another number of shards. */
  readonly onOtherShardCount: (shards: number) => void
}

interface LinksSettings extends MemberSettings {
  /** True after a move or split, when the region's peers may still have fewer shards. */
  readonly hasMoved: boolean
}

export class RegionLinks {
  readonly #settings: LinksSettings
  readonly #shards: () => Shards
  readonly #hooks: LinkHooks
  /** The accept function of each replica in this process, by its shard. */
  readonly #replicas = new Map<number, Accept>()
  readonly #token: ProcessToken
  readonly #relaying: IncomingLinkHost
  /** The sockets between processes, which also carry links. Undefined for a region of one process. */
  readonly sockets: ProcessSockets | undefined

  constructor(settings: LinksSettings, shards: () => Shards, hooks: LinkHooks) {
    const { sockets } = settings
    const { transportOptions } = settings.links
    this.#hooks = hooks
    this.#settings = settings
    this.#shards = shards
    this.#token = processToken('links', settings)
    this.#relaying = {
      clock: settings.clock,
      timeoutMs: transportOptions.connectTimeoutMs,
      maxFrameBytes: transportOptions.maxFrameBytes,
      maxBufferedBytes: settings.limits.maxBufferedBytes,
      token: this.#token.own,
      accept: (shard, connection) => this.#replicas.get(shard)?.(connection),
      dial(shard, handler) {
        const owner = shards().roster.owners[shard]
        return owner && sockets?.dial(owner.address, handler, { ...transportOptions, tls: {} })
      },
      changed() {
        shards().requestStep()
        return shards().changed()
      },
    }
    this.sockets =
      sockets &&
      withRelayedLinks(sockets, transportOptions.maxFrameBytes, (header, connection) =>
        this.#takeRelayed(header, connection),
      )
  }

  #nameOf(shard: number): LinkShard {
    return { shard, shards: this.#shards().count }
  }

  /** Returns the options for the links of a shard's replica. */
  optionsOf(shard: number): Pick<ReplicaOptions, 'listen' | 'secret' | 'acceptedSecret' | 'subjectKey' | 'tls'> {
    const { replica, links } = this.#settings
    const { secret, listen } = links
    if (secret === undefined) return { tls: undefined }
    return {
      // The shared transport has the certificates.
      tls: undefined,
      secret: secretOf(secret, this.#nameOf(shard)),
      acceptedSecret: replica.acceptedSecret && secretOf(replica.acceptedSecret, this.#nameOf(shard)),
      subjectKey: replica.subjectKey ?? secret,
      // The replica always listens, because another process may relay links to it.
      listen: listen ?? { port: 0 },
    }
  }

  /** Returns the view of the shared transport for one shard's replica. */
  transportOf(shard: number): Transport {
    const { transport } = this.#settings.links
    const replicas = this.#replicas
    const listener = this.#hooks.port
    return {
      dial: (url, handler, options) => transport.dial(this.#urlOf(url, shard), this.#watching(handler), options),
      listen: async (at, accept) => {
        replicas.set(shard, accept)
        const isFirst = () => replicas.get(shard) === accept && shard === Math.min(...replicas.keys())
        return {
          address: listener.address ?? at,
          // The shards share the listener, so only one of them reports its figures.
          get unauthenticated() {
            return isFirst() ? listener.unauthenticated : NO_CONNECTIONS
          },
          async close() {
            if (replicas.get(shard) === accept) replicas.delete(shard)
          },
        }
      },
    }
  }

  #urlOf(url: string, shard: number): string {
    const { links, hasMoved } = this.#settings
    const name = this.#nameOf(shard)
    return shardUrl(url, name, hasMoved ? splitProofOf(links.secret!, name.shards) : undefined)
  }

  /** Wraps the handler of a dialed connection, to learn from a refusal that the other region was split. */
  #watching(handler: ConnectionHandler): ConnectionHandler {
    return {
      opened: () => handler.opened(),
      received: (frame) => handler.received(frame),
      drained: () => handler.drained(),
      closed: (reason, code, fault) => {
        const shards = refusingShards(reason)
        if (shards !== undefined) this.#hooks.onOtherShardCount(shards)
        handler.closed(reason, code, fault)
      },
    }
  }

  /** True if the URL proves that the dialing region was split into `shards`. The caller is not authenticated yet. */
  #isSplit(url: string | undefined, shards: number): boolean {
    const proof = splitProofIn(url)
    const secrets = [this.#settings.links.secret, this.#settings.replica.acceptedSecret]
    return proof !== undefined && secrets.some((secret) => secret && sameProof(proof, splitProofOf(secret, shards)))
  }

  /** Accepts a connection from another region. */
  take(connection: Connection): ConnectionHandler {
    const { count } = this.#shards()
    const dialed = linkShard(connection.url)
    if (dialed.shards > count && this.#isSplit(connection.url, dialed.shards))
      this.#hooks.onOtherShardCount(dialed.shards)
    const refusal = shardRefusal(dialed, { shard: 0, shards: count })
    // Even a link that must be refused goes to a replica, so that the replica's status shows the reason.
    const shard = dialed.shard < count ? dialed.shard : 0
    const link = withoutUrl(connection, {
      pause: () => connection.pause?.(),
      resume: () => connection.resume?.(),
      authenticated: () => connection.authenticated?.(),
      refusalOf: (region) => refusal ?? connection.refusalOf?.(region),
    })
    return this.#relaying.accept(shard, link) ?? new IncomingLink(this.#relaying, link, shard)
  }

  /** Accepts a link that another process of this region relays. */
  #takeRelayed(header: RelayHeader, connection: Connection): ConnectionHandler {
    const isKnown = this.#token.accepts(header.token)
    if (isKnown) connection.authenticated?.()
    const handler = isKnown ? this.#relaying.accept(header.shard, relayedConnection(connection, header)) : undefined
    if (handler) return handler
    connection.close(isKnown ? moved(header.shard).message : 'TOKEN_REFUSED: this is no process of the region')
    return IGNORED
  }
}

/** Derives a shard's secret, so that no link can join different shards. A single shard uses the region's secret. */
const secretOf = (secret: string, { shard, shards }: LinkShard): string =>
  shards === 1 ? secret : createHmac('sha256', secret).update(`shard ${shard}/${shards}`).digest('base64url')

const splitProofOf = (secret: string, shards: number): string =>
  createHmac('sha256', secret).update(`split into ${shards}`).digest('hex')
