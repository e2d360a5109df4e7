/** Keeps the calls about a session in their order while its shard moves. */
import type { CallName, SessionKey } from '@sojourn/core/internal'
import { keyIn } from '../shard-number.js'

/** The shard in this process, or the id of another process. Undefined while nobody runs it. */
export type Owner = object | string | undefined

export interface OrderedCall {
  readonly name: CallName
  readonly args: readonly unknown[]
  /** Set while it is in a line. */
  key?: SessionKey | undefined
  wake?: () => void
}

/** Undefined also for an invalid id, whose error belongs to its own call. */
const keyOf = (name: CallName, args: readonly unknown[]): SessionKey | undefined => {
  try {
    return keyIn(name, args)
  } catch {
    return undefined
  }
}

/**
 * An owner that has answered takes calls in their order until it refuses all further ones, so they need not wait for each
 * other. Any other owner may refuse one call and take the next, so each session sends it one call at a time.
 */
export class ShardOrder {
  /** The owner that has answered, and has refused nothing since. */
  #owner: Owner
  /** Its open calls, in their order. Their keys are not needed, which saves a hash for each. */
  readonly #sent = new Set<OrderedCall>()
  /** All other open calls, by session and in their order. Only the first of a line may be made. */
  readonly #lines = new Map<SessionKey, OrderedCall[]>()

  get isSure(): boolean {
    return this.#owner !== undefined
  }

  /** Notes that an owner runs the shard now. */
  confirm(owner: Owner): void {
    if (owner === this.#owner) return
    this.doubt()
    this.#owner = owner
  }

  /** The open calls may have to be repeated, before those in the lines. */
  doubt(): void {
    this.#owner = undefined
    if (this.#sent.size === 0) return
    for (const call of [...this.#sent].reverse()) this.#lineFor(call)?.unshift(call)
    this.#sent.clear()
  }

  /** True if a new call to this owner cannot overtake an earlier one about its session. */
  isClear(owner: Owner, name: CallName, args: () => readonly unknown[]): boolean {
    if (owner !== this.#owner) this.doubt()
    return this.#lines.size === 0 || !this.#lines.has(keyOf(name, args())!)
  }

  /** True if the call may be made now. Otherwise, ask again after {@link turn}. Either way, it must {@link leave}. */
  admit(call: OrderedCall, owner: Owner): boolean {
    if (owner !== this.#owner) this.doubt()
    const { isSure } = this
    if (call.key === undefined && !(isSure && this.#lines.size === 0)) this.#lineFor(call)?.push(call)
    if (call.key !== undefined && this.#lines.get(call.key)![0] !== call) return false
    if (isSure) {
      this.#leaveLine(call)
      this.#sent.add(call)
    }
    return true
  }

  turn(call: OrderedCall): Promise<void> {
    return new Promise((resolve) => {
      call.wake = resolve
    })
  }

  leave(call: OrderedCall): void {
    if (!this.#sent.delete(call)) this.#leaveLine(call)
  }

  /** Undefined for a call about many sessions, or about a new one. */
  #lineFor(call: OrderedCall): OrderedCall[] | undefined {
    call.key = keyOf(call.name, call.args)
    if (call.key === undefined) return undefined
    if (!this.#lines.has(call.key)) this.#lines.set(call.key, [])
    return this.#lines.get(call.key)
  }

  #leaveLine(call: OrderedCall): void {
    const { key } = call
    if (key === undefined) return
    call.key = undefined
    const line = this.#lines.get(key)!
    line.splice(line.indexOf(call), 1)
    if (line.length === 0) this.#lines.delete(key)
    else line[0]!.wake?.()
  }
}
