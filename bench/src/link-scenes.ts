/** The scenes of the suite `links`: a sender and a receiver on a wire, after a network partition and during a join. */
import { setTimeout as pause } from 'node:timers/promises'
import { holdsWithin } from '../../test/nemesis/dist/pause.js'
import { bytesPerMsOf, UNLIMITED, Wan, waysBetween } from '../../test/nemesis/dist/wan.js'
import type { Receiver, Sender } from './link-pairs.js'
import type { SessionName } from './link-process.js'
import type { Run } from './plan.js'
import { until } from './until.js'

export const WRITES_PER_SECOND = 80
export const THIN_MBIT = 2
export const JOIN_MBIT = 10

const TO_RECEIVER = ['eu>us']
const SAMPLE_EVERY_MS = 500
const POLL_MS = 20

/** A figure whose wait may have been given up. It is a lower bound then. */
export interface Figure {
  readonly value: number
  readonly isLowerBound?: boolean
}

export type Delays = { readonly [kind in 'logout' | 'question' | 'majority']?: Figure | undefined }

/** The longest wait for a level link: 30 s for 20,000 sessions. */
export const catchUpLimitMs = ({ plan }: Run): number => Math.max(3_000, 1.5 * plan.sessions)

/** How long delays are sampled, and the longest wait for each. */
const delayLimitMs = (run: Run): number => Math.max(2_000, catchUpLimitMs(run) / 3)

export const timeUntil = async (limitMs: number, isSo: () => Promise<boolean>, stepMs = POLL_MS): Promise<Figure> => {
  const start = performance.now()
  if (await holdsWithin(limitMs, isSo, stepMs)) return { value: performance.now() - start }
  return { value: limitMs, isLowerBound: true }
}

const timeCall = async (limitMs: number, call: () => Promise<boolean>): Promise<Figure> => {
  const start = performance.now()
  return (await call()) ? { value: performance.now() - start } : { value: limitMs, isLowerBound: true }
}

const slowest = (figures: readonly (Figure | undefined)[]): Figure | undefined =>
  figures
    .filter((figure) => figure !== undefined)
    .sort((a, b) => a.value - b.value)
    .at(-1)

/** A new receiver at the far end of a wire. */
export class Scene {
  readonly #run: Run
  readonly #sender: Sender
  readonly #receiver: Receiver
  readonly #wan: Wan

  private constructor(run: Run, sender: Sender, receiver: Receiver, wan: Wan) {
    this.#run = run
    this.#sender = sender
    this.#receiver = receiver
    this.#wan = wan
  }

  static async play<T>(run: Run, sender: Sender, play: (scene: Scene) => Promise<T>): Promise<T> {
    const wan = await Wan.open(() => ({ host: '127.0.0.1', port: sender.port }))
    run.defer(() => wan.wires.close())
    const receiver = await sender.newReceiver()
    const result = await play(new Scene(run, sender, receiver, wan))
    await sender.calls.call('stopWriting')
    await receiver.close()
    await wan.wires.close()
    return result
  }

  #join(): Promise<unknown> {
    return this.#receiver.join(Number(new URL(this.#wan.wires.url('us', 'eu')).port))
  }

  /** True if the receiver has every session, and lacks at most this many writes. */
  async #lacksAtMost(writes: number): Promise<boolean> {
    if ((await this.#receiver.backlog()) > writes) return false
    return (await this.#receiver.calls.call('count')) >= (await this.#sender.calls.call('count'))
  }

  /** Under steady traffic, a link is in sync when it lacks at most a second's writes. */
  #isInSync(): Promise<boolean> {
    return this.#lacksAtMost(WRITES_PER_SECOND)
  }

  /** Fills the receiver without other traffic, and returns the bytes that this took. */
  async fill(): Promise<number> {
    await this.#join()
    await until('a copy of all sessions', () => this.#lacksAtMost(0))
    return this.#wan.bytes(TO_RECEIVER)
  }

  /**
   * Lets a full receiver miss a write in every second session. Resolves at the first byte on the healed wire, so that
   * no figure depends on the moment of the next attempt to dial.
   * @returns the bytes before that
   */
  async #missWrites(): Promise<number> {
    await this.fill()
    const heal = this.#wan.wires.cut(waysBetween('eu', 'us'))
    await this.#sender.calls.call('burst', Math.ceil(this.#run.plan.sessions / 2))
    this.#wan.limit(THIN_MBIT)
    const bytes = this.#wan.bytes()
    heal()
    await until('the receiver to dial again', () => this.#wan.bytes() > bytes)
    await this.#sender.calls.call('startWriting', WRITES_PER_SECOND)
    return bytes
  }

  /** If the link does not catch up in time, the bytes are counted to the end on an unlimited wire. */
  async recovery(): Promise<{ readonly time: Figure; readonly bytes: Figure }> {
    const before = await this.#missWrites()
    const time = await timeUntil(catchUpLimitMs(this.#run), () => this.#isInSync())
    this.#wan.limit(UNLIMITED)
    if (time.isLowerBound) await timeUntil(catchUpLimitMs(this.#run), () => this.#isInSync())
    return { time, bytes: { ...time, value: this.#wan.bytes() - before } }
  }

  async delaysInBacklog(): Promise<Delays> {
    await this.#missWrites()
    return this.#sampleDelays()
  }

  async delaysInJoin(): Promise<Delays> {
    this.#wan.limit(THIN_MBIT)
    await this.#sender.calls.call('startWriting', WRITES_PER_SECOND)
    await this.#join()
    return this.#sampleDelays()
  }

  /** @param copyBytes the result of {@link fill} for another receiver */
  async timedJoin(copyBytes: number): Promise<{ readonly time: Figure; readonly ratio: Figure }> {
    const wireMs = copyBytes / bytesPerMsOf(JOIN_MBIT)
    this.#wan.limit(JOIN_MBIT)
    await this.#sender.calls.call('startWriting', WRITES_PER_SECOND)
    const joined = this.#join()
    const time = await timeUntil(2 * wireMs + 3_000, () => joined.then(() => this.#isInSync()), 5 * POLL_MS)
    return { time, ratio: { ...time, value: time.value / wireMs } }
  }

  /** Makes a logout, a question and a majority write twice a second while the link is lagging. Returns the slowest. */
  async #sampleDelays(): Promise<Delays> {
    const limitMs = delayLimitMs(this.#run)
    const end = performance.now() + limitMs
    // The first sample would otherwise include the handshake.
    if (this.#sender.kind === 'sojourn')
      await holdsWithin(limitMs, async () => Number.isFinite(await this.#receiver.backlog()), POLL_MS)
    const samples: Promise<(Figure | undefined)[]>[] = []
    do {
      const sample = Promise.all([this.#timeLogout(limitMs), this.#timeQuestion(limitMs), this.#timeMajority(limitMs)])
      // An error is thrown below, and must not count as unhandled until then.
      sample.catch(() => {})
      samples.push(sample)
      await pause(SAMPLE_EVERY_MS)
    } while (performance.now() < end && !(await this.#isInSync()))
    const all = await Promise.all(samples)
    const [logout, question, majority] = [0, 1, 2].map((kind) => slowest(all.map((sample) => sample[kind])))
    return { logout, question, majority }
  }

  /** Returns one of the youngest spare sessions, which a join tends to copy last. */
  #sessionToWrite(): SessionName {
    const { spare } = this.#sender
    const session = spare.pop()
    if (session === undefined) throw new Error('too few sessions for the samples. Give more with --sessions')
    return session
  }

  /** Takes a spare session that the receiver has. Only there can the arrival of its logout be seen. */
  async #takeArrived(): Promise<SessionName | undefined> {
    const { spare } = this.#sender
    const handles = spare.map(({ handle }) => handle)
    const arrived = await this.#receiver.calls.call('firstLive', handles)
    const index = spare.findIndex(({ handle }) => handle === arrived)
    return index < 0 ? undefined : spare.splice(index, 1)[0]
  }

  async #timeLogout(limitMs: number): Promise<Figure | undefined> {
    const session = await this.#takeArrived()
    if (session === undefined) return undefined
    await this.#sender.calls.call('end', session.id)
    return timeUntil(limitMs, async () => !(await this.#receiver.calls.call('isLive', session.handle)))
  }

  /** A replica of Redis cannot ask its primary. */
  async #timeQuestion(limitMs: number): Promise<Figure | undefined> {
    if (this.#sender.kind === 'redis') return undefined
    const { id } = this.#sessionToWrite()
    const { value, written } = await this.#sender.calls.call('write', id)
    return timeCall(limitMs, () => this.#receiver.calls.call('readAfter', id, written!, value, limitMs))
  }

  #timeMajority(limitMs: number): Promise<Figure> {
    return timeCall(limitMs, () => this.#sender.calls.call('writeToBoth', this.#sessionToWrite().id, limitMs))
  }
}
