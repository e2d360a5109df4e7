/**
 * Coordinates a region's move to another location, or a split of its shards, in the process that runs shard 0 (ADR 52).
 * Each step polls the progress of all processes. When every shard is copied, it runs the *switch*, a two-phase commit:
 * it asks the owners to freeze their shards, stores the decision in the old location, and announces it.
 */
import { type Member, pause, SojournError } from '@sojourn/core/internal'
import type { MoveStatus } from '@sojourn/wire'
import { isRestored } from '../restored-region.js'
import { type ListedProcess, membersOf } from '../shards/fingerprints.js'
import type { OwnShard } from '../shards/own-shard.js'
import { ATTEMPT_MS } from './attempt.js'
import type { Copies } from './copies.js'
import { errorMessage, RetryState } from './failures.js'
import { type Departure, randomId } from './move-notes.js'
import type { MoveContext, MoveTarget } from './target.js'

const REPORT_TIMEOUT_MS = 2_000

const RESTORED_REASON =
  'the region was restored, and has not caught up with its peers. Restore it with --shards instead'

/** The progress of the whole region. */
export type MoveSummary = Pick<MoveStatus, 'state' | 'copied' | 'total' | 'reasons'>

export interface ProgressReport {
  /** The id of the new location that the process has joined. */
  readonly target: string | undefined
  readonly shards: Copies['progress']
  readonly failure: string | undefined
  /** True if the process is linked to a region that is already split. This region then splits without waiting. */
  readonly isBehind: boolean
}

/** The coordinator's requests. `seal` is the wire name of the request to freeze. */
export type MoveRequest =
  | { readonly move: 'report'; readonly summary: MoveSummary | undefined }
  | { readonly move: 'seal'; readonly attempt: string }
  | { readonly move: 'decided'; readonly attempt: string; readonly departure?: Departure | undefined }

export class Coordinator {
  summary: MoveSummary | undefined
  readonly #context: MoveContext
  readonly #answerLocally: (request: MoveRequest) => Promise<unknown>
  readonly #failures: RetryState

  constructor(context: MoveContext, answerLocally: (request: MoveRequest) => Promise<unknown>) {
    this.#context = context
    this.#answerLocally = answerLocally
    this.#failures = new RetryState(context)
  }

  /** @param firstShard shard 0, whose links tell the other regions that this one is ready to split */
  async step(firstShard: OwnShard, target: MoveTarget): Promise<void> {
    const { current } = this.#context
    const { shards } = current
    const { apps, commands } = readMoveIntents(current)
    const request = { move: 'report', summary: this.summary } as const
    // Commands, such as `sojourn status`, copy nothing. They only receive the summary.
    for (const command of commands) this.#ask(command, request, REPORT_TIMEOUT_MS).catch(() => {})
    const answers = await Promise.allSettled(
      apps.map((app) => this.#ask(app, request, REPORT_TIMEOUT_MS) as Promise<ProgressReport>),
    )
    const reports = answers.map((answer) => (answer.status === 'fulfilled' ? answer.value : undefined))
    const progress = reports.flatMap((report) => report?.shards ?? [])
    const readyShards = new Set(progress.flatMap(({ shard, isReady }) => (isReady ? shard : [])))
    const reasons = apps.flatMap((app, index) => reasonsToWaitFor(app, reports[index], target))
    if (await isRestored(shards.storage)) reasons.push(RESTORED_REASON)
    reasons.push(...readMoveIntents(current).disagreements)
    if (!firstShard.isOpen) return
    const isBehind = reports.some((report) => report?.isBehind)
    // The switch would add to the wait of calls for the catch-up. But a region that is already split gives no link.
    if (!isBehind && progress.some(({ isStarting }) => isStarting)) reasons.push('the region is catching up')
    const isReady = reasons.length === 0 && readyShards.size === shards.count
    if (target.destination.shards > shards.count) {
      const { split } = firstShard.replica.runtime.links
      split.announce(target.destination.shards, isReady)
      if (!isBehind) reasons.push(...split.obstacles(target.destination.shards))
    }
    if (this.#failures.isBackingOff) reasons.push(this.#failures.lastMessage!)
    const sumOf = (name: 'copied' | 'total') => progress.reduce((sum, shardProgress) => sum + shardProgress[name], 0)
    const maySwitch = isReady && reasons.length === 0
    const state = maySwitch ? 'switching' : readyShards.size < shards.count ? 'copying' : 'waiting'
    this.summary = { state, copied: sumOf('copied'), total: sumOf('total'), reasons }
    const owners = apps.filter((_, index) => reports[index]?.shards.length)
    if (maySwitch) await this.#switch(target, owners)
  }

  async #switch({ id: to, destination, storage }: MoveTarget, owners: readonly Member[]): Promise<void> {
    const { settings, current } = this.#context
    const attempt = randomId(settings.random)
    let departure: Departure | undefined
    let isProposed = false
    try {
      const votes = owners.map((owner) => this.#ask(owner, { move: 'seal', attempt }, ATTEMPT_MS) as Promise<number[]>)
      const frozen = new Set((await Promise.all(votes)).flat())
      if (frozen.size < current.shards.count) throw new SojournError('SHARD_MOVED', 'a shard has changed its owner')
      // Only a database can lose the switch in a failover. A directory is synced, and has no standby.
      const keptUntil = storage.leaseMs === undefined ? undefined : Math.ceil(settings.clock.now() + settings.keepMs)
      const { location, shards, isSplit } = destination
      const proposal = { attempt, to, placeName: location.placeName, shards, isSplit, keptUntil }
      isProposed = true
      departure = await current.notes.decideOutcome(attempt, proposal)
      if (!departure) this.#fail(new SojournError('TIMEOUT', 'a process gave up before all had frozen their shards'))
    } catch (error) {
      this.#fail(error)
      // If the proposal may have been stored, the outcome is unknown here, and each owner must read it itself.
      if (isProposed) return
    }
    const { apps, commands } = readMoveIntents(current)
    for (const member of [...apps, ...commands])
      this.#ask(member, { move: 'decided', attempt, departure }, REPORT_TIMEOUT_MS).catch(() => {})
  }

  #fail(error: unknown): void {
    const message = `the switch failed, and is tried again: ${errorMessage(error)}`
    this.summary = this.summary && { ...this.summary, state: 'waiting', reasons: [message] }
    this.#failures.recordFailure(new SojournError('STORE_FAILED', message, { cause: error }), message)
  }

  async #ask(member: Member, request: MoveRequest, timeoutMs: number): Promise<unknown> {
    const { settings, current } = this.#context
    const isSelf = member.id === current.shards.member.id
    const timeout = pause(settings.clock, timeoutMs)
    const rejectAsSilent = () => Promise.reject(new SojournError('TIMEOUT', `process ${member.id} does not answer`))
    const answer = isSelf ? this.#answerLocally(request) : current.processes.askOnce(member, request)
    return Promise.race([answer, timeout.over.then(rejectAsSilent)]).finally(() => timeout.timer.cancel())
  }
}

const reasonsToWaitFor = ({ id }: Member, report: ProgressReport | undefined, target: MoveTarget): string[] => {
  if (report === undefined) return [`process ${id} does not answer`]
  if (report.failure !== undefined) return [`process ${id} cannot copy: ${report.failure}`]
  if (report.target === undefined) return [`process ${id} has not reached the new place yet`]
  return report.target === target.id ? [] : [`process ${id} has another location`]
}

/** Reads from the roster which processes want the region to move, and where they disagree. */
export const readMoveIntents = ({ nonOwners: { processes }, shards: { count } }: MoveContext['current']) => {
  const shardsOf = ({ layout }: ListedProcess) => Math.max(count, layout?.shards ?? count)
  const isMoving = (process: ListedProcess) => process.layout?.isLeaving === true || shardsOf(process) > count
  const apps = processes.filter(({ isCommand }) => !isCommand)
  const firstMover = apps.find(isMoving)
  const disagreements = apps.flatMap((app) => {
    if (app.layout === undefined) return `process ${app.member.id} runs an earlier version`
    if (!isMoving(app)) return `process ${app.member.id} has not been restarted with the new options`
    const agrees = shardsOf(app) === shardsOf(firstMover!) && app.layout.isLeaving === firstMover!.layout!.isLeaving
    return agrees ? [] : `processes ${firstMover!.member.id} and ${app.member.id} differ in shards or movedFrom`
  })
  return {
    /** Commands count, too, because a process that connects only for a move (`withStorage`) is listed as a command. */
    isAnyoneMoving: processes.some(isMoving),
    shards: firstMover && shardsOf(firstMover),
    disagreements,
    apps: membersOf(apps),
    /** The commands that can follow a move. They never delay it. */
    commands: membersOf(processes.filter((process) => process.isCommand && process.layout && !isMoving(process))),
  }
}
