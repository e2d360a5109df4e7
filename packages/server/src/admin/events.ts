/** Reads the events of all shards from a position, for the event stream and for replays. */
import {
  type Clock,
  checkOption,
  choiceRule,
  EVENT_KINDS,
  EVENT_TYPE_PREFIX,
  type EventKind,
  nextTick,
  sleep,
} from '@sojourn/core/internal'
import type { ShardCaller } from '@sojourn/region/admin'
import type { EventPage } from '@sojourn/replica'
import { type AdminLine, type AdminRequest, type EventOffset, parsePosition, positionText } from '@sojourn/wire'

/** The pause of a stream that has reached the end of the journals. */
const POLL_MS = 200
/** A stream without events sends its position this often, so that a reconnect does not start far back. */
const POSITION_MS = 10_000
/** Pages in memory at a time. */
const SHARDS_A_STEP = 16

export interface EventsHost {
  readonly region: string
  readonly whole: ShardCaller
  readonly clock: Clock
}

/** @throws INVALID_OPTION */
const kindsIn = (types: string | undefined): EventKind[] | undefined =>
  types?.split(',').map((type) => {
    const kind = type.trim().replace(EVENT_TYPE_PREFIX, '')
    checkOption(kind, 'types', choiceRule(EVENT_KINDS))
    return kind as EventKind
  })

/** The events of several shards by time. Each shard's keep their order, even if its clock has gone back. */
const merged = (pages: ReadonlyMap<number, EventPage>) =>
  [...pages]
    .flatMap(([shard, { events }]) => {
      let latest = 0
      return events.map(({ event, next, time, origin }) => {
        latest = Math.max(latest, time)
        return { shard, event, next, latest, origin }
      })
    })
    .sort((a, b) => a.latest - b.latest)

/** A position in all shards. It asks their present owners, so it survives their moves. */
class Cursor {
  readonly #host: EventsHost
  readonly #places: { [shard: number]: EventOffset }
  readonly #kinds: EventKind[] | undefined
  #time: number | undefined

  /** @throws INVALID_OPTION */
  constructor(host: EventsHost, from: string, types: string | undefined) {
    const { time, places } = parsePosition(from, host.region, host.clock.now())
    this.#host = host
    this.#time = time
    this.#places = { ...places }
    this.#kinds = kindsIn(types)
  }

  get position(): string {
    return positionText(this.#host.region, { time: this.#time, places: this.#places })
  }

  /**
   * Reads each shard up to its present end. Yields the events of each step; the position follows those that are taken.
   * @param sink a sink to which the shards also send them
   */
  async *steps(sink?: string): AsyncGenerator<Iterable<Pick<EventPage['events'][number], 'event' | 'origin'>>> {
    const { whole, clock } = this.#host
    const startedAt = clock.now()
    const ends = new Map<number, number>()
    const { count } = whole
    for (const left = Array.from({ length: count }, (_, shard) => shard); left.length > 0; ) {
      const asked = { time: this.#time, places: this.#places, kinds: this.#kinds, sink }
      // A sink takes one batch at a time, and the caller should hear of each.
      const numbers = left.splice(0, sink === undefined ? SHARDS_A_STEP : 1)
      const pages = await whole.onShards('events', [asked], numbers).catch((error: unknown) => {
        if (whole.count === count) throw error
      })
      // After a split, the successors continue at the time of the position.
      if (!pages) return yield* this.steps(sink)
      yield this.#taking(pages)
      for (const [shard, { next, head }] of pages) {
        ends.set(shard, Math.min(head, ends.get(shard) ?? head))
        if (next.entry <= ends.get(shard)!) left.push(shard)
      }
      await nextTick(clock)
      if (whole.count !== count) return yield* this.steps(sink)
    }
    this.#time = startedAt
  }

  *#taking(pages: ReadonlyMap<number, EventPage>) {
    for (const { shard, event, next, origin } of merged(pages)) {
      this.#places[shard] = next
      yield { event, origin }
    }
    for (const [shard, { next }] of pages) this.#places[shard] = next
  }
}

/** Server-Sent Events without end. Each has the extension attribute `origin`. @throws INVALID_OPTION, UNAVAILABLE */
export const streamEvents = async (
  host: EventsHost,
  { from = 'now', types }: AdminRequest<'events'>,
  { lastEventId, signal }: { readonly lastEventId?: string | undefined; readonly signal: AbortSignal },
): Promise<AsyncIterable<{ id: string; event?: string; data: unknown }>> => {
  const { clock } = host
  const start = lastEventId || String(from)
  const cursor = new Cursor(host, start, types)
  // Fixes the present before the answer begins, so that the caller misses nothing that it does next.
  if (start === 'now') for await (const none of cursor.steps()) Array.from(none)
  return (async function* () {
    for (let toldAt = Number.NEGATIVE_INFINITY; !signal.aborted; ) {
      for await (const events of cursor.steps()) {
        if (signal.aborted) return
        for (const { event, origin } of events) yield { id: cursor.position, data: { ...event, origin } }
      }
      if (clock.monotonic() - toldAt >= POSITION_MS) {
        toldAt = clock.monotonic()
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
  for await (const events of cursor.steps(sink)) {
    for (const { event } of events) {
      totals[event.subject === undefined ? 'gaps' : 'events']++
      if (sink === undefined) yield { event }
    }
    yield { ...totals, position: cursor.position }
  }
}
