/**
 * Serves session events over the admin API: the live stream of `sojourn events tail`, and replays. Events are read from
 * the journal of each shard, wherever it runs. A position holds one journal offset per shard, and a start time for
 * shards without an offset, so a caller can resume at any server.
 */
import {
  type Clock,
  checkOption,
  choiceRule,
  EVENT_KINDS,
  EVENT_TYPE_PREFIX,
  type EventKind,
  sleep,
  yieldToLoop,
} from '@sojourn/core/internal'
import type { ShardCaller } from '@sojourn/region/admin'
import type { EventPage } from '@sojourn/replica'
import { type AdminLine, type AdminRequest, type EventOffset, parsePosition, positionText } from '@sojourn/wire'
import type { ServerSentEvent } from './answers.js'
import type { AdminCaller } from './calls.js'

/** How long a stream waits before it polls again, once it has reached the end of the journals. */
const POLL_MS = 200
/** A stream sends its position this often even without events, so that a reconnect does not start far back. */
const POSITION_INTERVAL_MS = 10_000
/** The number of shards read at once, which bounds the pages in memory. */
const SHARDS_PER_BATCH = 16

export interface EventsHost {
  readonly region: string
  /** Reaches each shard of the region, in whichever process it runs. */
  readonly wholeRegion: ShardCaller
  readonly clock: Clock
}

/** Parses a comma-separated filter of event types. @throws INVALID_OPTION */
const parseKinds = (types: string | undefined): EventKind[] | undefined =>
  types?.split(',').map((type) => {
    const kind = type.trim().replace(EVENT_TYPE_PREFIX, '')
    checkOption(kind, 'types', choiceRule(EVENT_KINDS))
    return kind as EventKind
  })

/** Merges the pages of several shards by time. Each shard keeps its own order, even if its clock went back. */
const mergePages = (pages: ReadonlyMap<number, EventPage>) =>
  [...pages]
    .flatMap(([shard, { events }]) => {
      let sortTime = 0
      return events.map(({ event, next, time, origin }) => {
        sortTime = Math.max(sortTime, time)
        return { shard, event, next, sortTime, origin }
      })
    })
    .sort((a, b) => a.sortTime - b.sortTime)

/** A read position in all shards. Each read goes to the shard's current owner, so shards may move between reads. */
class Cursor {
  readonly #host: EventsHost
  readonly #offsets: { [shard: number]: EventOffset }
  readonly #kinds: EventKind[] | undefined
  #startTime: number | undefined

  /** @throws INVALID_OPTION */
  constructor(host: EventsHost, from: string, types: string | undefined) {
    // `places` is the wire format's name for the offset of each shard.
    const { time, places } = parsePosition(from, host.region, host.clock.now())
    this.#host = host
    this.#startTime = time
    this.#offsets = { ...places }
    this.#kinds = parseKinds(types)
  }

  get position(): string {
    return positionText(this.#host.region, { time: this.#startTime, places: this.#offsets })
  }

  /**
   * Reads each shard up to its current end, and yields the events in batches. The position advances as the caller
   * consumes them.
   * @param sink the name of a sink to which the shards also deliver the events
   */
  async *readBatches(sink?: string): AsyncGenerator<Iterable<Pick<EventPage['events'][number], 'event' | 'origin'>>> {
    const { wholeRegion, clock } = this.#host
    const startedAt = clock.now()
    // The last journal entry of each shard at its first read. Reading stops there, even under continuous writes.
    const lastEntries = new Map<number, number>()
    const { shardCount } = wholeRegion
    for (const shardsToRead = Array.from({ length: shardCount }, (_, shard) => shard); shardsToRead.length > 0;) {
      const request = { time: this.#startTime, places: this.#offsets, kinds: this.#kinds, sink }
      // A sink takes one batch at a time, and the caller should get progress after each.
      const shards = shardsToRead.splice(0, sink === undefined ? SHARDS_PER_BATCH : 1)
      const pages = await wholeRegion.onShards('events', [request], shards).catch((error: unknown) => {
        if (wholeRegion.shardCount === shardCount) throw error
      })
      // The region was split into more shards during the read. Start over: the new shards begin at `#startTime`.
      if (!pages) return yield* this.readBatches(sink)
      yield this.#yieldAndAdvance(pages)
      for (const [shard, { next, head }] of pages) {
        lastEntries.set(shard, Math.min(head, lastEntries.get(shard) ?? head))
        if (next.entry <= lastEntries.get(shard)!) shardsToRead.push(shard)
      }
      await yieldToLoop(clock)
      if (wholeRegion.shardCount !== shardCount) return yield* this.readBatches(sink)
    }
    this.#startTime = startedAt
  }

  /** Yields the events of the pages in time order, and moves the offsets past each event that is taken. */
  *#yieldAndAdvance(pages: ReadonlyMap<number, EventPage>) {
    for (const { shard, event, next, origin } of mergePages(pages)) {
      this.#offsets[shard] = next
      yield { event, origin }
    }
    for (const [shard, { next }] of pages) this.#offsets[shard] = next
  }
}

/**
 * Streams events until the caller disconnects. Each has the CloudEvents extension attribute `origin`.
 * @throws INVALID_OPTION, UNAVAILABLE
 */
export const streamEvents = async (
  host: EventsHost,
  { from = 'now', types }: AdminRequest<'events'>,
  { lastEventId, signal }: AdminCaller,
): Promise<AsyncIterable<ServerSentEvent>> => {
  const { clock } = host
  const start = lastEventId || String(from)
  const cursor = new Cursor(host, start, types)
  // Seek to the end before the response starts, so that the caller misses no event that it causes afterwards.
  if (start === 'now') for await (const skipped of cursor.readBatches()) Array.from(skipped)
  return (async function* () {
    for (let positionSentAt = Number.NEGATIVE_INFINITY; !signal.aborted;) {
      for await (const events of cursor.readBatches()) {
        if (signal.aborted) return
        for (const { event, origin } of events) yield { id: cursor.position, data: { ...event, origin } }
      }
      if (clock.monotonic() - positionSentAt >= POSITION_INTERVAL_MS) {
        positionSentAt = clock.monotonic()
        yield { id: cursor.position, event: 'position', data: {} }
      }
      await sleep(clock, POLL_MS)
    }
  })()
}

/** Sends past events to a sink of the server, or to the caller. @throws INVALID_OPTION, SINK_FAILED, UNAVAILABLE */
export const replayEvents = async function* (
  host: EventsHost,
  { from, types, sink }: AdminRequest<'replay'>,
): AsyncGenerator<AdminLine<'replay'>> {
  const cursor = new Cursor(host, from, types)
  const totals = { events: 0, gaps: 0 }
  for await (const events of cursor.readBatches(sink)) {
    for (const { event } of events) {
      // An event without a session stands for a gap: events that the journal has already dropped.
      totals[event.subject === undefined ? 'gaps' : 'events']++
      if (sink === undefined) yield { event }
    }
    yield { ...totals, position: cursor.position }
  }
}
