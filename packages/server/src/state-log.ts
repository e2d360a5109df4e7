/** Logs when a server takes a shard over or gives one up, and when its readiness changes. */
import { type Clock, Task } from '@sojourn/core/internal'
import type { Region } from '@sojourn/region'
import type { LogLine, LogThrottle } from './log-throttle.js'
import type { Part } from './part.js'

/** How often the readiness is read, because its reasons have no events. */
const POLL_MS = 250
const CHANGES_A_MINUTE = 10

export interface StateLogOptions {
  readonly clock: Clock
  readonly throttle: LogThrottle
  readonly region: () => Pick<Region, 'replicas' | 'roster' | 'member'>
  /** Empty if the server is ready. */
  readonly reasons: () => readonly string[]
  /** Called after a shard has left. */
  readonly gaveUp: () => void
  /** True once the line `ready` was logged. */
  readonly hasOpened: () => boolean
}

export class StateLog implements Part {
  readonly name = 'state log'
  readonly #options: StateLogOptions
  readonly #task: Task
  #own = new Set<number>()
  /** The other process that was last seen to run each shard. */
  readonly #former = new Map<number, string>()
  /** The last reasons, without their figures. */
  #reasons = ''
  /** As of the last poll. The end of the first wait has its own line. */
  #isOpen = false

  constructor(options: StateLogOptions) {
    this.#options = options
    this.#task = new Task(options.clock)
  }

  start(): void {
    this.#own = new Set(this.#options.region().replicas.keys())
    this.#task.every(POLL_MS, () => this.updateReadiness())
    this.updateShards()
    this.updateReadiness()
  }

  stop(): void {
    this.#task.close()
  }

  /** Call it when the roster or a shard has changed. Does nothing before the start and after the stop. */
  updateShards(): void {
    if (this.#task.timer === undefined) return
    const { replicas, roster, member } = this.#options.region()
    const lost = [...this.#own].filter((shard) => !replicas.has(shard))
    const taken = [...replicas.keys()].filter((shard) => !this.#own.has(shard))
    this.#own = new Set(replicas.keys())
    for (const shard of lost) this.#write(`shard ${shard}`, 'info', { shard }, 'shard given up')
    if (lost.length > 0) this.#options.gaveUp()
    for (const shard of taken)
      this.#write(`shard ${shard}`, 'info', { shard, from: this.#former.get(shard) }, 'shard taken over')
    for (const [shard, owner] of roster.owners.entries())
      if (replicas.has(shard)) this.#former.delete(shard)
      else if (owner && owner.id !== member.id) this.#former.set(shard, owner.id)
  }

  /** Call it with the reasons of every answer, so that the log lacks none that a probe has seen. */
  updateReadiness(reasons = this.#options.reasons()): void {
    if (this.#task.timer === undefined) return
    const wasOpen = this.#isOpen
    this.#isOpen = this.#options.hasOpened()
    const news = reasons.join().replace(/\d+ (s|commits)\b/g, '')
    if (news === this.#reasons) return
    this.#reasons = news
    if (reasons.length > 0) this.#write('readiness', this.#isOpen ? 'warn' : 'info', { reasons }, 'not ready')
    else if (wasOpen) this.#write('readiness', 'info', {}, 'ready again')
  }

  #write(name: string, level: LogLine['level'], body: object, message: string): void {
    this.#options.throttle.writeState({ name, level, body, message }, CHANGES_A_MINUTE)
  }
}
