/** Logs a server's own state changes: taking over or giving up a shard, and becoming ready or unready. */
import { type Clock, Task } from '@sojourn/core/internal'
import type { Region } from '@sojourn/region'
import type { LogLine, LogThrottle } from './log-throttle.js'
import type { Part } from './part.js'

/** How often readiness is polled, because it emits no events. */
const POLL_MS = 250
const CHANGES_PER_MINUTE = 10

export interface StateLogOptions {
  readonly clock: Clock
  readonly throttle: LogThrottle
  readonly region: () => Pick<Region, 'replicas' | 'roster' | 'member'>
  /** Returns the reasons why the server is not ready, or an empty list. */
  readonly reasons: () => readonly string[]
  readonly onShardLost: () => void
  /** Returns true once the server has logged `ready` for the first time. */
  readonly hasOpened: () => boolean
}

export class StateLog implements Part {
  readonly name = 'state log'
  readonly #options: StateLogOptions
  readonly #task: Task
  #ownShards = new Set<number>()
  /** The id of the other process that last ran each shard, to log from whom a shard was taken over. */
  readonly #formerOwners = new Map<number, string>()
  /** The last logged reasons, without their numbers, which change all the time. */
  #loggedReasons = ''
  /** The result of `hasOpened` at the last poll. Becoming ready for the first time is logged elsewhere. */
  #hasOpened = false

  constructor(options: StateLogOptions) {
    this.#options = options
    this.#task = new Task(options.clock)
  }

  start(): void {
    this.#ownShards = new Set(this.#options.region().replicas.keys())
    this.#task.every(POLL_MS, () => this.updateReadiness())
    this.updateShards()
    this.updateReadiness()
  }

  stop(): void {
    this.#task.close()
  }

  /** Call it when the region's processes or shard owners change. It does nothing before `start` and after `stop`. */
  updateShards(): void {
    if (this.#task.timer === undefined) return
    const { replicas, roster, member } = this.#options.region()
    const lostShards = [...this.#ownShards].filter((shard) => !replicas.has(shard))
    const acquiredShards = [...replicas.keys()].filter((shard) => !this.#ownShards.has(shard))
    this.#ownShards = new Set(replicas.keys())
    for (const shard of lostShards) this.#write(`shard ${shard}`, 'info', { shard }, 'shard given up')
    if (lostShards.length > 0) this.#options.onShardLost()
    for (const shard of acquiredShards)
      this.#write(`shard ${shard}`, 'info', { shard, from: this.#formerOwners.get(shard) }, 'shard taken over')
    for (const [shard, owner] of roster.owners.entries())
      if (replicas.has(shard)) this.#formerOwners.delete(shard)
      else if (owner && owner.id !== member.id) this.#formerOwners.set(shard, owner.id)
  }

  /** Call it whenever readiness is reported, so that the log has every reason that a probe has seen. */
  updateReadiness(reasons = this.#options.reasons()): void {
    if (this.#task.timer === undefined) return
    const hadOpened = this.#hasOpened
    this.#hasOpened = this.#options.hasOpened()
    const summary = reasons.join().replace(/\d+ (s|commits)\b/g, '')
    if (summary === this.#loggedReasons) return
    this.#loggedReasons = summary
    if (reasons.length > 0) this.#write('readiness', this.#hasOpened ? 'warn' : 'info', { reasons }, 'not ready')
    else if (hadOpened) this.#write('readiness', 'info', {}, 'ready again')
  }

  #write(name: string, level: LogLine['level'], body: object, message: string): void {
    this.#options.throttle.writeState({ name, level, body, message }, CHANGES_PER_MINUTE)
  }
}
