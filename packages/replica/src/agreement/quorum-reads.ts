/** Asks other regions for one session: for quorum reads, for healing, and before ending an unknown session. */
import type { Clock, SessionKey, Tally, Timer } from '@sojourn/core/internal'
import { answer, fail, SojournError, startTally, verdict } from '@sojourn/core/internal'
import type { Journaled, RecordStore } from '@sojourn/store'
import type { Ask, Records, Tell } from '@sojourn/wire'
import type { Peer } from '../peering/handshake.js'
import { type RecordRepair, versionOf } from './record-repair.js'

/** How an answer counts, by the state of the peer's record. One in doubt counts later, or never. */
const COUNTS = { sure: answer, unsure: (tally: Tally) => tally, unreadable: fail }

interface Question {
  readonly key: SessionKey
  /** The version held here when the question was sent. */
  readonly version: string | undefined
  /** Set if the record here is in doubt. */
  readonly finding: number | undefined
  tally: Tally
  /** Peers whose answer was applied. */
  readonly heard: Map<string, keyof typeof COUNTS>
  /** Peers that have not answered. */
  readonly silent: Set<Peer>
  /** Answers whose records are not on the disk yet. */
  taking: number
  readonly timer: Timer
  /** The caller for whom the question is asked, if known. */
  readonly caller: object | undefined
  readonly settle: (tally: Tally) => void
}

export interface QuorumReadsOptions {
  readonly clock: Clock
  readonly region: string
  readonly peers: ReadonlyMap<string, string | null>
  readonly maxPending: number
  /** The peer that is linked for a region, if any. */
  readonly linkTo: (region: string) => Peer | undefined
  readonly ask: (peer: Peer, ask: Ask) => void
  /** Applies answers; resolves when their records are in the journal. */
  readonly repair: Pick<RecordRepair, 'held' | 'isTooLarge' | 'take'>
  readonly unverified: RecordStore['unverified']
}

export class QuorumReads {
  readonly #options: QuorumReadsOptions
  readonly #asked = new Map<number, Question>()
  #lastRequest = 0

  constructor(options: QuorumReadsOptions) {
    this.#options = options
  }

  get pending(): number {
    return this.#asked.size
  }

  /**
   * Asks every linked region. Resolves when enough regions, including this one, have answered and their records are on
   * the disk here, when that has become impossible, or after `timeoutMs`. The tally has the verdict.
   * A record in doubt counts only when all regions have answered, because then none has more.
   * @param level the number of regions; `linked` for all that can be asked; or the only peer to ask
   * @throws OVERLOADED
   */
  async consult(key: SessionKey, level: number | 'linked' | Peer, timeoutMs: number, caller?: object): Promise<Tally> {
    const held = this.#options.repair.held(key)
    return this.#consult(key, held instanceof Promise ? await held : held, level, timeoutMs, caller)
  }

  #consult(
    key: SessionKey,
    held: Journaled,
    level: number | 'linked' | Peer,
    timeoutMs: number,
    caller: object | undefined,
  ): Promise<Tally> {
    const { clock, region, peers, linkTo, maxPending, unverified } = this.#options
    if (this.#asked.size >= maxPending)
      throw new SojournError('OVERLOADED', `${maxPending} reads wait for other regions (limits.maxPendingQuorums)`, {
        limit: maxPending,
      })
    const silent = new Set<Peer>()
    const away: string[] = []
    for (const peer of peers.keys()) {
      const linked = linkTo(peer)
      if (linked && (typeof level !== 'object' || level.region === peer)) silent.add(linked)
      else away.push(peer)
    }
    const isCorrupt = held.state === 'corrupt'
    const need = typeof level === 'number' ? level : silent.size + (isCorrupt ? 0 : 1)
    const finding = unverified.findingOf(key)
    const own = startTally(need, peers.size + 1, region, isCorrupt)
    const isUnsure = finding !== undefined && typeof level === 'number'
    const tally = away.reduce(fail, isUnsure ? { ...own, answered: [], failed: away.length > 0 ? [region] : [] } : own)
    if (verdict(tally) !== 'open') return Promise.resolve(tally)
    const request = ++this.#lastRequest
    return new Promise((resolve) => {
      const timer = clock.after(timeoutMs, () => {
        this.#asked.delete(request)
        resolve(question.tally)
      })
      timer.hold()
      const settle = (verdictOf: Tally) => {
        timer.release()
        resolve(verdictOf)
      }
      const question: Question = {
        ...{ key, version: versionOf(held), finding, tally, silent, taking: 0 },
        ...{ heard: new Map(), timer, caller, settle },
      }
      this.#asked.set(request, question)
      for (const asked of silent) this.#ask(asked, request, question)
    })
  }

  #ask(peer: Peer, request: number, { key, version }: Question): void {
    this.#options.ask(peer, { type: 'ask', request, key, version })
  }

  /** Repeats unanswered questions over the connection that replaced another. */
  replaced(old: Peer, peer: Peer): void {
    for (const [request, question] of this.#asked)
      if (question.silent.delete(old)) {
        question.silent.add(peer)
        this.#ask(peer, request, question)
      }
  }

  /**
   * Handles an answer. Late ones are applied too, because they may show that a region lags. Resolves with the records
   * that the peer lacks when its own are in the journal.
   */
  async answered(peer: Peer, reply: Tell): Promise<Records | undefined> {
    const question = this.#asked.get(reply.request)
    if (!question?.silent.delete(peer)) return undefined
    const { region } = peer
    if (this.#options.repair.isTooLarge(reply)) {
      this.#count(reply.request, question, fail(question.tally, region))
      return undefined
    }
    let count = fail
    question.taking++
    try {
      const state = reply.what !== 'corrupt' ? 'sure' : reply.record ? 'unsure' : 'unreadable'
      const lacking = state === 'unreadable' ? undefined : await this.#options.repair.take(region, question.key, reply)
      question.heard.set(region, state)
      count = COUNTS[state]
      return lacking
    } finally {
      question.taking--
      this.#count(reply.request, question, this.#beyondDoubt(question, count(question.tally, region)))
    }
  }

  /** Counts the records in doubt, once every peer was heard. */
  #beyondDoubt({ key, finding, heard }: Question, tally: Tally): Tally {
    const { region, peers, unverified } = this.#options
    if (![...peers.keys()].every((peer) => heard.has(peer))) return tally
    if (finding !== undefined) unverified.remove(key, finding)
    const unsure = [...heard].flatMap(([peer, state]) => (state === 'unsure' ? peer : []))
    return [...(finding === undefined ? [] : [region]), ...unsure].reduce(answer, tally)
  }

  /** Stops waiting for a region whose link is down. */
  lost(region: string): void {
    for (const [request, question] of this.#asked)
      for (const peer of question.silent)
        if (peer.region === region) {
          question.silent.delete(peer)
          this.#count(request, question, fail(question.tally, region))
        }
  }

  /** Answers the questions of a caller that is gone with the current tally. */
  abandon(caller: object): void {
    for (const [request, question] of [...this.#asked]) {
      if (question.caller !== caller) continue
      question.timer.cancel()
      this.#asked.delete(request)
      question.settle(question.tally)
    }
  }

  #count(request: number, question: Question, tally: Tally): void {
    question.tally = tally
    if (verdict(tally) !== 'open') question.settle(tally)
    if (question.silent.size + question.taking > 0) return
    question.timer.cancel()
    this.#asked.delete(request)
    question.settle(tally)
  }

  close(): void {
    for (const question of this.#asked.values()) {
      question.timer.cancel()
      question.settle(question.tally)
    }
    this.#asked.clear()
  }
}
