/**
 * Connects each shard to the same shard in other regions. All shards share one listener and one transport. The URL of a
 * *link* names its shard, and a link for a shard that runs in another process is relayed there.
 * {@link IncomingLink} does that relaying.
 */

import { createHmac } from 'node:crypto'
import type {
  Clock,
  Connection,
  ConnectionFault,
  ConnectionHandler,
  ErrorCode,
  Timer,
  Transport,
} from '@sojourn/core/internal'
import { asBuffer, blameClockOf, tryOrUndefined } from '@sojourn/core/internal'
import { interceptClose, tryParseJson } from '@sojourn/net'
import { MAX_TIMEOUT_FACTOR, type ReplicaOptions, SendWindows, transportTimeoutMs } from '@sojourn/replica'
import {
  decodeMessage,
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
    const { sockets, clock, limits, mayCall, port } = options
    const { transportOptions } = options.links
    this.#options = options
    this.#shards = shards
    this.windows = new SendWindows(clock, limits)
    this.#token = processToken('links', options)
    this.#relayHost = {
      clock,
      timeoutMs: MAX_TIMEOUT_FACTOR * transportOptions.connectTimeoutMs,
      maxFrameBytes: transportOptions.maxFrameBytes,
      maxBufferedBytes: limits.maxBufferedBytes,
      token: this.#token.own,
      accept: (shard, connection) => this.#acceptors.get(shard)?.(connection),
      dial(shard, handler) {
        const owner = shards().roster.owners[shard]
        if (owner === undefined || !mayCall(owner.id) || !port.mayRelayTo(owner.id)) return undefined
        const connectTimeoutMs = transportTimeoutMs(transportOptions.connectTimeoutMs)
        return sockets?.dial(owner.address, handler, { ...transportOptions, connectTimeoutMs, tls: {} })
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
      addressesOf: transport.addressesOf?.bind(transport),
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

/** Tells a relay header from the first frame of a client. */
const MAGIC = Buffer.from('sojourn-relay ')

interface RelayHeader {
  /** Proves that the sender is a process of the region. */
  readonly token: string
  readonly shard: number
  /** Set if the relaying process has a reason to refuse the link, such as a certificate of another region. */
  readonly refusal?: string | undefined
}

const encodeHeader = (header: RelayHeader): Uint8Array => Buffer.concat([MAGIC, Buffer.from(JSON.stringify(header))])

/** Returns undefined if the frame is no relay header. */
export const decodeHeader = (frame: Uint8Array): RelayHeader | undefined => {
  const bytes = asBuffer(frame)
  if (!bytes.subarray(0, MAGIC.length).equals(MAGIC)) return undefined
  const { token, shard, refusal } = (tryParseJson(bytes.toString('utf8', MAGIC.length)) ?? {}) as Partial<RelayHeader>
  const isHeader =
    typeof token === 'string' && Number.isInteger(shard) && ['string', 'undefined'].includes(typeof refusal)
  return isHeader ? { token, shard: shard!, refusal } : undefined
}

/** The owner sends this empty frame when it has authenticated the other region. Links send no empty frames. */
const AUTHENTICATED = new Uint8Array()

/** The relay's access to this process's replicas, and to the other processes. */
export interface IncomingLinkHost {
  readonly clock: Clock
  /** How long the shard's owner may take to answer. */
  readonly timeoutMs: number
  /** The relay stops reading when this many bytes wait in one direction. */
  readonly maxBufferedBytes: number
  readonly maxFrameBytes: number
  readonly token: string
  /** Hands the connection to the shard's replica. Returns undefined if this process does not run it. */
  accept(shard: number, connection: Connection): ConnectionHandler | undefined
  /** Connects to the shard's owner. Returns undefined while there is none, or while it is being offered the port. */
  dial(shard: number, handler: ConnectionHandler): Connection | undefined
  /** Refreshes the list of shard owners, and resolves after the next change of a shard or a process. */
  nextRosterChange(): Promise<void>
}

/**
 * Relays a *link*, a connection from another region, to the process that runs its shard. A region has one address, so a
 * link can arrive at any process. The relay finds the owner, and passes frames both ways with backpressure.
 */
export class IncomingLink implements ConnectionHandler {
  readonly #host: IncomingLinkHost
  readonly #peerConnection: Connection
  readonly #shard: number
  readonly #timeout: Timer
  /** The link's first frame. It is kept, so that it can be offered to one owner after another. */
  #firstFrame: Uint8Array | undefined
  /** Receives the other region's frames, once an owner has answered its first frame. */
  #receiver: Pick<ConnectionHandler, 'received' | 'drained'> | undefined
  /** Closes the relay's connection to the owner. */
  #closeOwnerSide: ConnectionHandler['closed'] | undefined
  #isClosed = false

  constructor(host: IncomingLinkHost, connection: Connection, shard: number) {
    this.#host = host
    this.#peerConnection = connection
    this.#shard = shard
    const { clock, timeoutMs } = host
    const reason = `LINK_TIMEOUT: no process answered for shard ${shard} within ${timeoutMs} ms`
    this.#timeout = blameClockOf(clock).after(timeoutMs, () => this.#close(reason))
  }

  opened(): void {}

  received(frame: Uint8Array): void {
    if (this.#isClosed) return
    if (this.#receiver) this.#receiver.received(frame)
    else if (this.#firstFrame) this.#close('FRAME_UNEXPECTED: a second frame before the answer to the first')
    else {
      this.#firstFrame = frame
      void this.#connectToOwner(frame)
    }
  }

  drained(): void {
    this.#receiver?.drained()
  }

  closed(reason: string, code?: ErrorCode, fault?: ConnectionFault): void {
    this.#isClosed = true
    this.#timeout.cancel()
    const closeOwnerSide = this.#closeOwnerSide
    this.#closeOwnerSide = undefined
    closeOwnerSide?.(reason, code, fault)
  }

  /** Closes the connection to the other region, which then dials again. */
  #close(reason: string): void {
    if (this.#isClosed) return
    this.closed(reason)
    // A paused connection would not read the reply to its close frame.
    this.#peerConnection.resume?.()
    this.#peerConnection.close(reason)
  }

  /**
   * Offers the first frame to each owner of the shard in turn, until one answers. This process may become the owner.
   */
  async #connectToOwner(firstFrame: Uint8Array): Promise<void> {
    while (!this.#isClosed) {
      const rosterChange = this.#host.nextRosterChange()
      const localHandler = this.#host.accept(this.#shard, this.#peerConnection)
      if (localHandler) {
        this.#timeout.cancel()
        this.#receiver = localHandler
        this.#closeOwnerSide = (...reason) => localHandler.closed(...reason)
        localHandler.received(firstFrame)
        return
      }
      if (await this.#relay(firstFrame)) return
      await rosterChange
    }
  }

  /** Relays to another process. Resolves to true when it has answered, or to false if the connection closed first. */
  #relay(firstFrame: Uint8Array): Promise<boolean> {
    const host = this.#host
    const peer = this.#peerConnection
    return new Promise((resolve) => {
      const owner = host.dial(this.#shard, {
        opened: () => {
          const refusal = peer.refusalOf?.(regionIn(firstFrame))
          owner!.send(encodeHeader({ token: host.token, shard: this.#shard, refusal }))
          owner!.send(firstFrame)
        },
        received: (frame) => {
          // An empty frame is the owner's signal that it has authenticated the other region.
          if (frame.length === 0) peer.authenticated?.()
          else this.#forward(frame, owner!, peer)
          if (this.#receiver) return
          this.#timeout.cancel()
          this.#receiver = {
            received: (peerFrame) => this.#forward(peerFrame, peer, owner!),
            drained: () => this.#resumeIfDrained(owner!, peer),
          }
          resolve(true)
        },
        drained: () => this.#resumeIfDrained(peer, owner!),
        closed: (reason, _code, fault) => {
          this.#closeOwnerSide = undefined
          const isOwnerGone = fault !== undefined || reason.startsWith('SHARD_MOVED')
          if (this.#receiver || !isOwnerGone)
            this.#close(isOwnerGone ? `LINK_CLOSED: the process of shard ${this.#shard} ended` : reason)
          resolve(false)
        },
      })
      if (owner === undefined) return resolve(false)
      this.#closeOwnerSide = (reason, code) => owner.close(code === undefined ? reason : `${code}: ${reason}`)
    })
  }

  /** Forwards a frame, and stops reading while too many bytes wait. */
  #forward(frame: Uint8Array, from: Connection, to: Connection): void {
    const { maxBufferedBytes, maxFrameBytes } = this.#host
    to.send(frame)
    if (to.bufferedBytes <= maxBufferedBytes) return
    from.pause?.()
    // Only a transport without flow control gets here.
    if (to.bufferedBytes > 2 * maxBufferedBytes + maxFrameBytes)
      this.#close('LINK_OVERLOADED: the other side of the link reads too slowly')
  }

  #resumeIfDrained(from: Connection, to: Connection): void {
    if (to.bufferedBytes <= this.#host.maxBufferedBytes) from.resume?.()
  }
}

/** Returns the region that a link's first frame names. Empty for an invalid frame, which the shard's owner refuses. */
const regionIn = (firstFrame: Uint8Array): string => {
  const message = tryOrUndefined(() => decodeMessage(firstFrame, firstFrame.length))
  return message?.type === 'greet' ? message.region : ''
}
