/** Requests corrupt records from peers until one has supplied them, and then from all, which may have more (ADR 45). */
import { type Clock, type SessionKey, Task } from '@sojourn/core/internal'
import type { RecordStore } from '@sojourn/store'
import type { Want } from '@sojourn/wire'

/** The limit of keys in one request. Further corrupt records are repaired by comparing digests. */
const HEALED_AT_A_TIME = 1_024

/** Records in doubt for which the peers are asked at the same time, and the pause until the next attempt. */
const CONFIRMED_AT_A_TIME = 64
const CONFIRM_MS = 1_000

/** The part of a link that is needed here. */
interface HealingLink {
  readonly hasCapacity: boolean
  send(message: Want): void
}

export interface HealingOptions {
  readonly clock: Clock
  readonly links: () => Iterable<HealingLink>
  /** Called once for each corrupt record, until it is healed. */
  readonly found: (key: SessionKey) => void
  readonly unverified: RecordStore['unverified']
  readonly peers: ReadonlyMap<string, unknown>
  /** Asks all peers for a record, which ends the doubt if they answer. */
  readonly confirm: (key: SessionKey) => Promise<unknown>
}

export class Healing {
  readonly #options: HealingOptions
  /** Corrupt keys that no peer has supplied yet. Each is requested once per link, not at every read. */
  readonly #corrupt = new Set<SessionKey>()
  /** Keys found in this turn, which are requested together. */
  #found: SessionKey[] = []
  readonly #confirming: Task

  constructor(options: HealingOptions) {
    this.#options = options
    this.#confirming = new Task(options.clock)
  }

  /** Reports a corrupt record once, and requests it from every peer. */
  corrupt(key: SessionKey): void {
    this.confirmLater()
    if (this.#corrupt.has(key) || this.#confirming.isClosed) return
    const { clock, links, found } = this.#options
    this.#corrupt.add(key)
    found(key)
    if (this.#found.push(key) > 1) return
    clock.soon(() => {
      ask(links(), this.#found)
      this.#found = []
    })
  }

  /** Asks the peers for the records in doubt, until there are none. */
  confirmLater(): void {
    const task = this.#confirming
    if (task.timer || task.isBusy || this.#options.unverified.size === 0) return
    task.after(CONFIRM_MS, () => task.track(this.#confirm()).then(() => this.confirmLater()))
  }

  async #confirm(): Promise<void> {
    const { unverified, peers, links, confirm } = this.#options
    if (peers.size === 0) for (const key of unverified.keys()) unverified.remove(key)
    const isLinkedWithAll = () => [...links()].length >= peers.size
    const keys = isLinkedWithAll() ? [...unverified.keys()] : []
    // A question that is refused, for example by an overload, is asked again in the next round.
    while (keys.length > 0 && !this.#confirming.isClosed && isLinkedWithAll())
      await Promise.allSettled(keys.splice(-CONFIRMED_AT_A_TIME).map(confirm))
  }

  /** Requests all missing records over a new link. */
  askAll(link: HealingLink): void {
    ask([link], this.#corrupt)
  }

  /** Called after a commit or removal of a record. Returns true if it had been corrupt. */
  healed(key: SessionKey, isRemoved: boolean): boolean {
    if (isRemoved) this.#options.unverified.remove(key)
    return this.#corrupt.delete(key)
  }

  close(): void {
    void this.#confirming.close()
  }
}

const ask = (links: Iterable<HealingLink>, keys: Iterable<SessionKey>): void => {
  const some = [...keys].slice(0, HEALED_AT_A_TIME)
  if (some.length > 0) for (const link of links) if (link.hasCapacity) link.send({ type: 'want', keys: some })
}

/** Describes the lost parts of a store, one per sentence. `isAlone`: there are no other regions. */
export const lossesOf = (
  { recovered, counts }: Pick<RecordStore, 'recovered' | 'counts'>,
  isAlone: boolean,
): string[] => {
  const { corrupt, lostEntries, isStateLost } = recovered
  const found = [
    isStateLost && [
      'the state of the store is lost or corrupt',
      'This region and its peers exchange all records again',
    ],
    lostEntries > 0 && [
      `${lostEntries} entries of the journal are lost or corrupt`,
      'The peers send their records again',
    ],
    isAlone && corrupt.length > 0 && [`${corrupt.length} records cannot be read`],
  ].flatMap((loss) => (loss ? [loss] : []))
  const advice = `Sessions may be lost with it, and no other region has them. This one holds ${counts.sessions}. If there were more, stop it and restore a backup (sojourn restore)`
  return found.map(([loss, remedy]) => `${loss}. ${isAlone ? advice : remedy}`)
}
