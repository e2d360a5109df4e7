/**
 * Tracks the processes that *drain*: they have begun to stop, give their shards away, and serve on as callers (ADR 89).
 *
 * The roster cannot show that, because a process publishes its settings only once. So a process that drains tells each
 * of the others, and repeats it every second, in case one has dropped it from the roster for a moment. It gives shards
 * only to a process that has answered. That one is not blocked, and knows that it must not give any back.
 */
import { type Clock, type Member, Task } from '@sojourn/core/internal'
import type { Greeting } from '../routing/contacts.js'
import type { DrainingProcesses } from './non-owners.js'

const REPEAT_MS = 1_000

export interface DrainsOptions {
  /** The id of this process. */
  readonly id: string
  readonly clock: Clock
  readonly isDraining: () => boolean
  /** Resolves to true if the other process's roster lists this one. */
  readonly greet: (member: Member, greeting: Greeting, signal: AbortSignal) => Promise<unknown>
  /** Called when a process has begun or ceased to answer. */
  readonly onChange: () => void
}

/** Another process, which this one tells that it drains. */
interface Recipient {
  readonly task: Task
  hasAnswered: boolean
}

export class Drains implements DrainingProcesses {
  readonly #options: DrainsOptions
  /** The other processes that drain. */
  readonly #drainingIds = new Set<string>()
  /** The processes that this one tells that it drains, by id. */
  readonly #recipients = new Map<string, Recipient>()
  #isClosed = false

  constructor(options: DrainsOptions) {
    this.#options = options
  }

  get isDraining(): boolean {
    return this.#options.isDraining()
  }

  /** True if a process drains, which may be this one. */
  has(id: string): boolean {
    return id === this.#options.id ? this.isDraining : this.#drainingIds.has(id)
  }

  /** Records that a listed process drains. Returns false if that was known. */
  add(id: string): boolean {
    const isNew = !this.#drainingIds.has(id)
    this.#drainingIds.add(id)
    return isNew
  }

  /** Forgets the processes that have left the roster. While this process drains, it begins to tell the new ones. */
  update(members: readonly Member[]): void {
    const isListed = (id: string) => members.some((member) => member.id === id)
    for (const id of this.#drainingIds) if (!isListed(id)) this.#drainingIds.delete(id)
    for (const [id, { task }] of this.#recipients) {
      if (isListed(id)) continue
      task.close()
      this.#recipients.delete(id)
    }
    if (!this.isDraining || this.#isClosed) return
    for (const member of members) {
      if (member.id === this.#options.id || this.#recipients.has(member.id)) continue
      const recipient = { task: new Task(this.#options.clock), hasAnswered: false }
      this.#recipients.set(member.id, recipient)
      void this.#tell(member, recipient)
    }
  }

  /** Tells a process that this one drains, records whether it has answered, and plans to tell it again. */
  async #tell(member: Member, recipient: Recipient): Promise<void> {
    const { id, greet, onChange } = this.#options
    const { task, hasAnswered } = recipient
    const answer = await greet(member, { lists: id, isDraining: true }, task.signal).catch(() => false)
    if (task.isClosed) return
    recipient.hasAnswered = answer === true
    task.after(REPEAT_MS, () => this.#tell(member, recipient))
    if (recipient.hasAnswered !== hasAnswered) onChange()
  }

  /** True if this process drains and can give its shards away: an eligible process has answered, and does not drain. */
  hasSuccessorIn(eligible: readonly Member[]): boolean {
    return eligible.some(({ id }) => this.#recipients.get(id)?.hasAnswered && !this.has(id))
  }

  close(): void {
    this.#isClosed = true
    for (const { task } of this.#recipients.values()) task.close()
  }
}
