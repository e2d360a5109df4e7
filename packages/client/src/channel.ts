/**
 * A channel is one connection from a client to a server. It performs the handshake, batches requests into frames,
 * dispatches the server's messages, and pings the server to detect silence and to estimate its clock.
 */
import type { Clock, Connection, MarkFile, SessionKey } from '@sojourn/core/internal'
import { isSojournError, SojournError, Task } from '@sojourn/core/internal'
import { FrameBatch } from '@sojourn/net'
import {
  type Answer,
  CLIENT_MAGIC,
  type ClientCapability,
  checkAgreement,
  type FromClient,
  type FromServer,
  GRANTS,
  type Pushed,
  readFromServer,
  type ShardOwners,
  stampIndexOf,
  VERSION_STAMPS,
  type Welcome,
  withinBounds,
  writeFromClient,
} from '@sojourn/wire'
import type { ClientSettings } from './options.js'

/** The channel calls `closed` exactly once, and nothing after it. */
export interface ChannelHandler {
  /** The server accepted the client. */
  welcomed(channel: Channel): void
  /** The server answered its first ping. */
  proven(channel: Channel): void
  answered(channel: Channel, answer: Answer): void
  changed(channel: Channel, keys: readonly SessionKey[]): void
  pushed(channel: Channel, pushed: Pushed): void
  /** The server has announced which server runs each shard. */
  ownersAnnounced(channel: Channel, owners: ShardOwners): void
  /** The server is shutting down, and accepts no more requests. */
  drain(channel: Channel): void
  /** Returns the number of the oldest pending call, so that the server can forget older answers. */
  settled(): number
  closed(channel: Channel, why: string): void
}

/** The largest size of a request without its data. */
const HEADROOM_BYTES = 8 * 1024

export class Channel {
  readonly url: string
  /** The id under which the server remembers answers to this client. */
  readonly client: string
  /** The number of pending calls on this channel. */
  waiting = 0
  readonly #settings: ClientSettings
  readonly #clock: Clock
  readonly #handler: ChannelHandler
  readonly #connection: Connection
  /** Collects the requests of one tick into one frame. */
  readonly #batch: FrameBatch
  #welcome: Welcome | undefined
  readonly #task: Task
  #isProven = false
  #isGranted = false
  /** The server's file of version stamps, if both sides have that capability. */
  #versionStamps: MarkFile | undefined
  /** The number of received `changed` messages. */
  #changes = 0
  #settled = 0
  #lastReceivedAt: number
  #pings = 0
  /** When the unanswered pings were sent, oldest first. */
  #pingTimes: number[] = []
  #freshAt = Number.NEGATIVE_INFINITY
  /** An upper bound of the server's wall clock minus this process's monotonic clock. */
  #clockOffset = Number.POSITIVE_INFINITY

  constructor(url: string, client: string, settings: ClientSettings, handler: ChannelHandler) {
    const { clock, dial, limits, silenceMs, protocolOffer, token, tls } = settings
    this.url = url
    this.client = client
    this.#settings = settings
    this.#clock = clock
    this.#task = new Task(clock)
    this.#handler = handler
    this.#lastReceivedAt = clock.monotonic()
    this.#batch = new FrameBatch({
      // Each HTTP request of an app runs in its own callback. Waiting for all of them lets their calls share a frame.
      later: (flush) => clock.soon(flush),
      initialBytes: 16 * 1024,
      targetBytes: limits.targetFrameBytes,
      flush: () => this.#flush(),
    })
    this.#connection = dial(
      url,
      {
        opened: () => this.send({ type: 'join', magic: CLIENT_MAGIC, ...protocolOffer, client, token }),
        received: (frame) => this.#received(frame),
        drained: () => {},
        closed: (why, code) => this.#ended(code === undefined ? why : `${code}: ${why}`),
      },
      { maxFrameBytes: limits.maxFrameBytes, connectTimeoutMs: silenceMs, tls },
    )
    this.#startHeartbeat()
  }

  /** Set from `welcomed` on. */
  get welcome(): Welcome {
    return this.#welcome!
  }

  /** True if the server has the capability. */
  readonly can = (capability: ClientCapability): boolean => this.welcome.capabilities.includes(capability)

  /** True if the server remembers the calls of an earlier channel, and can replay its answers. */
  remembers({ client, welcome }: Channel): boolean {
    return client === this.client && welcome.server === this.welcome.server && this.welcome.resumes !== undefined
  }

  /** True if the server invalidates cached copies before anybody can see a change, so that they are never stale. */
  get isGranted(): boolean {
    return this.#isGranted
  }

  /** Returns the current version stamp of a session, or undefined if it cannot be read. */
  versionStampOf(key: SessionKey): number | undefined {
    return this.#versionStamps?.read(stampIndexOf(key))
  }

  /** When the latest answered ping was sent (monotonic). All changes before that time have been reported. */
  get freshAt(): number {
    return this.#freshAt
  }

  /** An upper bound of the server's wall clock. */
  get latestServerTime(): number {
    return this.#clock.monotonic() + this.#clockOffset
  }

  /** The largest data that fits into any frame, even one that is partly filled. */
  get maxDataBytes(): number {
    return Math.max(0, this.welcome.maxFrameBytes - this.#settings.limits.targetFrameBytes - HEADROOM_BYTES)
  }

  get bufferedBytes(): number {
    return this.#connection.bufferedBytes + this.#batch.out.length
  }

  send(message: FromClient): void {
    if (this.#task.isClosed) return
    writeFromClient(this.#batch.out, withinBounds(message, this.can))
    this.#batch.written()
  }

  #flush(): void {
    const { out } = this.#batch
    if (this.#task.isClosed || out.length === 0) return
    const settled = this.#handler.settled()
    if (this.#welcome && settled > this.#settled) {
      this.#settled = settled
      writeFromClient(out, { type: 'settled', below: settled })
    }
    this.#connection.send(out.toPooledBytes())
  }

  #received(frame: Uint8Array): void {
    if (this.#task.isClosed) return
    this.#lastReceivedAt = this.#clock.monotonic()
    try {
      for (const message of readFromServer(frame, this.#settings.limits.maxFrameBytes)) {
        if (this.#task.isClosed) return
        this.#dispatch(message)
      }
    } catch (error) {
      this.close(isSojournError(error) ? error.message : `FRAME_INVALID: ${String(error)}`)
    }
  }

  #dispatch(message: FromServer): void {
    if (message.type === 'welcome') this.#welcomed(message)
    else if (this.#welcome === undefined)
      throw new SojournError('FRAME_UNEXPECTED', 'the first frame of a server must be a welcome')
    else if (message.type === 'pong') this.#ponged(message.number, message.clock)
    else if (message.type === 'changed') this.#changed(message.keys)
    else if (message.type === 'pushed') this.#handler.pushed(this, message)
    else if (message.type === 'drain') this.#handler.drain(this)
    else if (message.type === 'shards') this.#handler.ownersAnnounced(this, message)
    else this.#handler.answered(this, message)
  }

  #changed(keys: readonly SessionKey[]): void {
    this.#handler.changed(this, keys)
    this.#changes++
    if (this.#isGranted) this.send({ type: 'dropped', changes: this.#changes })
  }

  #welcomed(welcome: Welcome): void {
    if (this.#welcome) throw new SojournError('FRAME_UNEXPECTED', 'the server has sent a welcome already')
    checkAgreement(this.#settings.protocolOffer, welcome)
    this.#welcome = welcome
    this.#isGranted = this.can(GRANTS)
    if (this.can(VERSION_STAMPS)) this.#versionStamps = this.#settings.openMarks?.()
    this.#ping()
    this.#handler.welcomed(this)
  }

  #ping(): void {
    this.#pingTimes.push(this.#clock.monotonic())
    this.send({ type: 'ping', number: ++this.#pings })
  }

  #ponged(number: number, clock: number): void {
    const first = this.#pings - this.#pingTimes.length + 1
    const sentAt = this.#pingTimes[number - first]
    if (sentAt === undefined) throw new SojournError('FRAME_UNEXPECTED', 'a pong without a ping')
    this.#pingTimes.splice(0, number - first + 1)
    this.#freshAt = sentAt
    // The server read its clock after the ping was sent.
    this.#clockOffset = clock - sentAt
    if (this.#isProven) return
    this.#isProven = true
    this.#handler.proven(this)
  }

  /** Sends pings, and closes the connection to a server that is silent for too long. */
  #startHeartbeat(): void {
    const { heartbeatMs, silenceMs } = this.#settings
    this.#task.every(heartbeatMs, () => {
      if (this.#welcome) this.#ping()
      // Check again after pending I/O, in case frames arrived while this process was busy.
      if (this.#clock.monotonic() - this.#lastReceivedAt > silenceMs)
        this.#clock.soon(() => {
          if (this.#clock.monotonic() - this.#lastReceivedAt > silenceMs)
            this.close(`LINK_TIMEOUT: the server was silent for ${silenceMs} ms`)
        })
    })
  }

  close(why: string): void {
    if (this.#task.isClosed) return
    this.#connection.close(why)
    this.#ended(why)
  }

  #ended(why: string): void {
    if (this.#task.isClosed) return
    this.#task.close()
    this.#versionStamps?.close()
    this.#versionStamps = undefined
    this.#handler.closed(this, why)
  }
}
