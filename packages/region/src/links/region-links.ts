/** Links the shards that this process runs to those of other regions, and passes on links for shards that it does not run. */
import { createHmac } from 'node:crypto'
import type { Connection, ConnectionHandler, Listener, Transport } from '@sojourn/core/internal'
import { sleep } from '@sojourn/core/internal'
import { CertificateWatch, type ReplicaOptions } from '@sojourn/replica'
import { type LinkShard, linkShard, shardRefusal, shardUrl } from '@sojourn/wire'
import type { RegionSettings } from '../options.js'
import type { ProcessSockets } from '../process-sockets.js'
import type { AnswerRequest } from '../routing/process-requests.js'
import { type ProcessToken, processToken } from '../routing/process-token.js'
import { moved } from '../shards/own-shard.js'
import type { Shards } from '../shards/shards.js'
import { IncomingLink, type LinkHost } from './incoming-link.js'
import { LinkListener, RETRY_MS } from './link-listener.js'
import { answeringPort, havePort } from './port-owner.js'
import type { RelayHeader } from './relay-header.js'
import { relayedConnection, withRelayedLinks } from './relayed-links.js'

type Accept = (connection: Connection) => ConnectionHandler

/** Questions for the owner of the port, before another program must be it. */
const MAX_ATTEMPTS = 5

const NOBODY = { connections: 0, evicted: 0 }
const IGNORED: ConnectionHandler = { opened() {}, received() {}, drained() {}, closed() {} }

export class RegionLinks implements LinkHost {
  readonly #settings: RegionSettings
  readonly #shards: () => Shards
  readonly #listener: LinkListener | undefined
  readonly #certificates: CertificateWatch
  /** The replicas that run here, by the numbers of their shards. */
  readonly #replicas = new Map<number, Accept>()
  readonly #token: ProcessToken
  readonly token: string
  /** The sockets between processes, which also carry links. Undefined for a region of one process. */
  readonly sockets: ProcessSockets | undefined

  constructor(settings: RegionSettings, shards: () => Shards, failed: (error: unknown) => void) {
    const { clock, sockets, links } = settings
    const { listen: at, transport, transportOptions, certificates } = links
    this.#settings = settings
    this.#shards = shards
    this.#token = processToken('links', settings)
    this.token = this.#token.own
    this.sockets =
      sockets &&
      withRelayedLinks(sockets, transportOptions.maxFrameBytes, (header, connection) => this.#take(header, connection))
    this.#listener =
      at &&
      new LinkListener({
        at,
        transport,
        transportOptions,
        clock,
        failed,
        accept: (connection) => this.#accept(connection),
      })
    this.#certificates = new CertificateWatch({ certificates, clock, failed })
  }

  /** Undefined if this process accepts no links. */
  get address(): Listener['address'] | undefined {
    return this.#listener?.address
  }

  /** Unauthenticated connections of other regions to this process, and those closed to make room for newer ones. */
  get unauthenticated(): NonNullable<Listener['unauthenticated']> {
    return this.#listener?.unauthenticated ?? NOBODY
  }

  get certificateExpiresAt(): number | undefined {
    return this.#settings.links.certificates?.files.expiresAt
  }

  /** @throws INVALID_OPTION if it cannot listen on the address, unless another process does */
  async listen(): Promise<void> {
    this.#certificates.start()
    await this.#listener?.open()
  }

  /** Answers requests of other processes. @param others answers those that are not about links */
  answering(others?: AnswerRequest): AnswerRequest {
    return answeringPort((port) => this.#listener?.has(port) === true, others)
  }

  /** Call it when the processes are known. @throws INVALID_OPTION if another program uses the port */
  async check(ask: Parameters<typeof havePort>[2]): Promise<void> {
    const { clock, links } = this.#settings
    // While one process takes the port over from another one, none has it.
    for (let attempt = 1; this.#listener?.inUse !== undefined; attempt++) {
      const { roster, member } = this.#shards()
      const others = roster.members.filter(({ id }) => id !== member.id)
      if (await havePort(others, links.listen!.port, ask, clock)) return
      if (others.length === 0 || attempt === MAX_ATTEMPTS) throw this.#listener.inUse
      await sleep(clock, RETRY_MS, true)
    }
  }

  #nameOf(shard: number): LinkShard {
    return { shard, shards: this.#shards().count }
  }

  /** The options for the links of a shard's replica. */
  optionsOf(shard: number): Pick<ReplicaOptions, 'listen' | 'secret' | 'acceptedSecret' | 'subjectKey' | 'tls'> {
    const { replica, links } = this.#settings
    const { secret, listen } = links
    if (secret === undefined) return { tls: undefined }
    return {
      // The transport has the certificates.
      tls: undefined,
      secret: secretOf(secret, this.#nameOf(shard)),
      acceptedSecret: replica.acceptedSecret && secretOf(replica.acceptedSecret, this.#nameOf(shard)),
      subjectKey: replica.subjectKey ?? secret,
      // Another process may accept links for this shard.
      listen: listen ?? { port: 0 },
    }
  }

  /** The transport of a shard's replica. */
  transportOf(shard: number): Transport {
    const { transport } = this.#settings.links
    const replicas = this.#replicas
    const listener = this
    return {
      dial: (url, handler, options) => transport.dial(shardUrl(url, this.#nameOf(shard)), handler, options),
      listen: async (at, accept) => {
        replicas.set(shard, accept)
        const isFirst = () => replicas.get(shard) === accept && shard === Math.min(...replicas.keys())
        return {
          address: this.address ?? at,
          // The shards share the listener, so only one of them shows its figures.
          get unauthenticated() {
            return isFirst() ? listener.unauthenticated : NOBODY
          },
          async close() {
            if (replicas.get(shard) === accept) replicas.delete(shard)
          },
        }
      },
    }
  }

  /** Accepts a connection from another region. */
  #accept(connection: Connection): ConnectionHandler {
    const { count } = this.#shards()
    const dialed = linkShard(connection.url)
    const refusal = shardRefusal(dialed, { shard: 0, shards: count })
    // A replica refuses the link, when it knows the region, so that its status shows the reason.
    const shard = dialed.shard < count ? dialed.shard : 0
    const link = refusal === undefined ? forShard(connection) : forShard(connection, () => refusal)
    return this.accept(shard, link) ?? new IncomingLink(this, link, shard)
  }

  accept(shard: number, connection: Connection): ConnectionHandler | undefined {
    return this.#replicas.get(shard)?.(connection)
  }

  /** Accepts a link from another process of this region. */
  #take(header: RelayHeader, connection: Connection): ConnectionHandler {
    const isKnown = this.#token.accepts(header.token)
    if (isKnown) connection.authenticated?.()
    const handler = isKnown ? this.accept(header.shard, relayedConnection(connection, header)) : undefined
    if (handler) return handler
    connection.close(isKnown ? moved(header.shard).message : 'TOKEN_REFUSED: this is no process of the region')
    return IGNORED
  }

  dial(shard: number, handler: ConnectionHandler): Connection | undefined {
    const owner = this.#shards().roster.owners[shard]
    if (owner === undefined || this.sockets === undefined) return undefined
    const { maxFrameBytes } = this
    return this.sockets.dial(owner.address, handler, { maxFrameBytes, connectTimeoutMs: this.timeoutMs, tls: {} })
  }

  changed(): Promise<void> {
    const shards = this.#shards()
    const changed = shards.changed()
    shards.poke()
    return changed
  }

  get clock() {
    return this.#settings.clock
  }

  get timeoutMs(): number {
    return this.#settings.links.transportOptions.connectTimeoutMs
  }

  get maxFrameBytes(): number {
    return this.#settings.links.transportOptions.maxFrameBytes
  }

  get maxBufferedBytes(): number {
    return this.#settings.limits.maxBufferedBytes
  }

  async close(): Promise<void> {
    this.#certificates.close()
    await this.#listener?.close()
  }
}

/** The secret of a shard, so that no link can join different shards. That of an undivided region is the region's. */
const secretOf = (secret: string, { shard, shards }: LinkShard): string =>
  shards === 1 ? secret : createHmac('sha256', secret).update(`shard ${shard}/${shards}`).digest('base64url')

/** A connection whose shard is known, so that a replica accepts it as its own. */
const forShard = (connection: Connection, refusalOf = connection.refusalOf): Connection => ({
  send: (frame) => connection.send(frame),
  get bufferedBytes() {
    return connection.bufferedBytes
  },
  close: (why) => connection.close(why),
  pause: () => connection.pause?.(),
  resume: () => connection.resume?.(),
  authenticated: () => connection.authenticated?.(),
  refusalOf: (region) => refusalOf?.call(connection, region),
})
