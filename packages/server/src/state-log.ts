/** Logs a server's own state changes: taking over or giving up a shard, and becoming ready or unready. */
import { Task } from '@sojourn/core/internal'
import type { ClientGate } from './client-gate.js'
import type { ServerContext } from './context.js'
import type { LogLine } from './log-throttle.js'
import type { Part } from './part.js'

/** How often readiness is polled, because it emits no events. */
const POLL_MS = 250
const CHANGES_PER_MINUTE = 10

export class StateLog implements Part {
  readonly #server: ServerContext
  readonly #gate: ClientGate
  readonly #onShardLost: () => void
  readonly #task: Task
  #ownShards = new Set<number>()
  /** The id of the other process that last ran each shard, to log from whom a shard was taken over. */
  readonly #formerOwners = new Map<number, string>()
  /** The last logged reasons, without their numbers, which change all the time. */
  #loggedReasons = ''
  /** True if clients could connect at the last poll. Becoming ready for the first time is logged elsewhere. */
  #hasOpened = false

  constructor(server: ServerContext, gate: ClientGate, onShardLost: () => void) {
    this.#server = server
    this.#gate = gate
    this.#onShardLost = onShardLost
    this.#task = new Task(server.clock)
  }

  start(): void {
    this.#ownShards = new Set(this.#server.opened.region.replicas.keys())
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
    const { replicas, roster, member } = this.#server.opened.region
    const lostShards = [...this.#ownShards].filter((shard) => !replicas.has(shard))
    const acquiredShards = [...replicas.keys()].filter((shard) => !this.#ownShards.has(shard))
    this.#ownShards = new Set(replicas.keys())
    for (const shard of lostShards) this.#write(`shard ${shard}`, 'info', { shard }, 'shard given up')
    if (lostShards.length > 0) this.#onShardLost()
    for (const shard of acquiredShards)
      this.#write(`shard ${shard}`, 'info', { shard, from: this.#formerOwners.get(shard) }, 'shard taken over')
    for (const [shard, owner] of roster.owners.entries())
      if (replicas.has(shard)) this.#formerOwners.delete(shard)
      else if (owner && owner.id !== member.id) this.#formerOwners.set(shard, owner.id)
  }

  /** Call it whenever readiness is reported, so that the log has every reason that a probe has seen. */
  updateReadiness(reasons: readonly string[] = this.#server.opened.region.unhealthyReasons()): void {
    if (this.#task.timer === undefined) return
    const hadOpened = this.#hasOpened
    this.#hasOpened = this.#gate.hasOpened
    const summary = reasons.join().replace(/\d+ (s|commits)\b/g, '')
    if (summary === this.#loggedReasons) return
    this.#loggedReasons = summary
    if (reasons.length > 0) this.#write('readiness', this.#hasOpened ? 'warn' : 'info', { reasons }, 'not ready')
    else if (hadOpened) this.#write('readiness', 'info', {}, 'ready again')
  }

  #write(name: string, level: LogLine['level'], body: object, message: string): void {
    this.#server.throttle.writeState({ name, level, body, message }, CHANGES_PER_MINUTE)
  }
}
