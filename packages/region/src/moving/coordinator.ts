/** The owner of shard 0 collects the progress of all processes, and begins the switch when all are ready (ADR 52). */
import { type Member, pause, SojournError } from '@sojourn/core/internal'
import type { MoveStatus } from '@sojourn/wire'
import type { RegionSettings } from '../options.js'
import { isRestored } from '../restored-region.js'
import type { OwnShard } from '../shards/own-shard.js'
import type { Shards } from '../shards/shards.js'
import { ATTEMPT_MS } from './attempt.js'
import { type Copies, pauseAfter, textOf } from './copies.js'
import { type Departure, decide, randomId } from './move-notes.js'
import type { MoveTarget } from './target.js'

/** How long a process may take to report. Milliseconds. */
const REPORT_MS = 2_000

/** The progress of the whole region. */
export type Summary = Pick<MoveStatus, 'state' | 'copied' | 'total' | 'reasons'>

export interface Report {
  /** The id of the place that the process has joined. */
  readonly target: string | undefined
  readonly shards: Copies['progress']
  readonly failure: string | undefined
  /** True if it has met a region that has the wanted number of shards. */
  readonly isBehind: boolean
}

export type MoveRequest =
  | { readonly move: 'report'; readonly summary: Summary | undefined }
  | { readonly move: 'seal'; readonly attempt: string }
  | { readonly move: 'decided'; readonly attempt: string; readonly departure?: Departure | undefined }

export interface CoordinatorOptions {
  readonly settings: RegionSettings
  readonly shards: Shards
  /** Asks any process, also this one. */
  readonly ask: (process: Member, request: MoveRequest) => Promise<unknown>
  /** The reasons why the processes do not agree on the move. */
  readonly disagreements: () => string[]
  /** All processes that are not commands, and those that are. */
  readonly processes: () => { readonly apps: readonly Member[]; readonly commands: readonly Member[] }
  readonly failed: (error: unknown) => void
}

export class Coordinator {
  readonly #options: CoordinatorOptions
  /** The last attempt, if it has failed. */
  #failure: { readonly count: number; readonly text: string; readonly until: number } | undefined
  summary: Summary | undefined

  constructor(options: CoordinatorOptions) {
    this.#options = options
  }

  /** @param first shard 0, whose links speak for the region */
  async step(first: OwnShard, target: MoveTarget): Promise<void> {
    const { settings, shards, processes } = this.#options
    const { apps, commands } = processes()
    const request = { move: 'report', summary: this.summary } as const
    for (const command of commands) this.#ask(command, request, REPORT_MS).catch(() => {})
    const answers = await Promise.allSettled(apps.map((app) => this.#ask(app, request, REPORT_MS) as Promise<Report>))
    const reports = answers.map((answer) => (answer.status === 'fulfilled' ? answer.value : undefined))
    const progress = reports.flatMap((report) => report?.shards ?? [])
    const ready = new Set(progress.flatMap(({ shard, isReady }) => (isReady ? shard : [])))
    const reasons = [...apps.flatMap((app, at) => obstacleAt(app, reports[at], target)), ...(await this.#obstacles())]
    if (!first.isOpen) return
    const isReady = reasons.length === 0 && ready.size === shards.count
    if (target.desired.shards > shards.count) {
      const { split } = first.replica.runtime.links
      split.tell(target.desired.shards, isReady)
      if (!reports.some((report) => report?.isBehind)) reasons.push(...split.obstacles(target.desired.shards))
    }
    if (this.#failure && settings.clock.monotonic() < this.#failure.until) reasons.push(this.#failure.text)
    const sumOf = (name: 'copied' | 'total') => progress.reduce((sum, each) => sum + each[name], 0)
    const mayBegin = isReady && reasons.length === 0
    const state = mayBegin ? 'switching' : ready.size < shards.count ? 'copying' : 'waiting'
    this.summary = { state, copied: sumOf('copied'), total: sumOf('total'), reasons }
    const owners = apps.filter((_, at) => reports[at]?.shards.length)
    if (mayBegin) await this.#switch(target, owners)
  }

  async #obstacles(): Promise<string[]> {
    const { shards, disagreements } = this.#options
    const restored = 'the region was restored, and has not caught up with its peers. Restore it with --shards instead'
    return [...((await isRestored(shards.storage)) ? [restored] : []), ...disagreements()]
  }

  async #switch({ id: to, desired: wish, storage }: MoveTarget, owners: readonly Member[]): Promise<void> {
    const { settings, shards, processes } = this.#options
    const attempt = randomId(settings.random)
    let proposal: Departure | undefined
    try {
      const votes = owners.map((owner) => this.#ask(owner, { move: 'seal', attempt }, ATTEMPT_MS) as Promise<number[]>)
      const sealed = new Set((await Promise.all(votes)).flat())
      if (sealed.size < shards.count) throw new SojournError('SHARD_MOVED', 'a shard has changed its owner')
      // A directory is synced before the switch, and no standby replaces it.
      const keptUntil = storage.leaseMs === undefined ? undefined : Math.ceil(settings.clock.now() + settings.keepMs)
      proposal = { attempt, to, placeName: wish.place.placeName, shards: wish.shards, isSplit: wish.isSplit, keptUntil }
    } catch (error) {
      this.#fail(error)
    }
    let departure: Departure | undefined
    try {
      // Only this process can propose to move, so without a proposal the outcome is certain.
      departure = proposal && (await decide(shards.storage, attempt, proposal))
    } catch (error) {
      // Each owner finds out by itself.
      return this.#fail(error)
    }
    if (proposal && !departure) this.#fail(new SojournError('TIMEOUT', 'a process gave up before all had sealed'))
    const { apps, commands } = processes()
    for (const process of [...apps, ...commands])
      this.#ask(process, { move: 'decided', attempt, departure }, REPORT_MS).catch(() => {})
  }

  #fail(error: unknown): void {
    const { settings, failed } = this.#options
    const count = (this.#failure?.count ?? 0) + 1
    const text = `the switch failed, and is tried again: ${textOf(error)}`
    this.#failure = { count, text, until: settings.clock.monotonic() + pauseAfter(count) }
    this.summary = this.summary && { ...this.summary, state: 'waiting', reasons: [text] }
    failed(new SojournError('STORE_FAILED', text, { cause: error }))
  }

  async #ask(process: Member, request: MoveRequest, timeoutMs: number): Promise<unknown> {
    const { settings, ask } = this.#options
    const late = pause(settings.clock, timeoutMs)
    const silent = () => Promise.reject(new SojournError('TIMEOUT', `process ${process.id} does not answer`))
    try {
      return await Promise.race([ask(process, request), late.over.then(silent)])
    } finally {
      late.timer.cancel()
    }
  }
}

const obstacleAt = ({ id }: Member, report: Report | undefined, target: MoveTarget): string[] => {
  if (report === undefined) return [`process ${id} does not answer`]
  if (report.failure !== undefined) return [`process ${id} cannot copy: ${report.failure}`]
  if (report.target === undefined) return [`process ${id} has not reached the new place yet`]
  return report.target === target.id ? [] : [`process ${id} has another location`]
}
