/**
 * Finds the fields of a quorum patch that other regions change *after* it, while the patch waits for its read. Its second
 * commit must leave those alone, or it would bring back a role that another region has just revoked.
 *
 * A write is later if it builds on the patch's first commit, whatever the clocks say. A concurrent write is later if its
 * time lies between the patch and its arrival. A time beyond that comes from a fast clock, and so proves nothing.
 */
import type { ActorId, Data, Decision, LiveRecord } from '@sojourn/core/internal'
import { frontierOf, latestTimeAt } from '@sojourn/core/internal'
import type { CommitResult, Entry } from '@sojourn/store'
import type { Runtime } from '../runtime.js'
import { differsAt, type PatchField, valueAtKeys } from './merge-patch.js'

const headsOf = ({ record }: Entry) => frontierOf(record as LiveRecord).heads

const headsOnlyIn = (entry: Entry, other: Entry) =>
  headsOf(entry).filter(({ hash }) => !headsOf(other).some((head) => head.hash === hash))

/** Returns the changes on which a merge builds. A whole record shows only the heads that it has replaced. */
const parentsOf = ({ item }: Decision, before: Entry, after: Entry) =>
  item?.type === 'changes' ? item.changes.flatMap(({ context }) => context) : headsOnlyIn(before, after)

/** Returns the time at which a whole record has changed a field, or 0. A missing field gets that of its newest value. */
const timeInRecord = (keys: readonly string[], before: LiveRecord, after: LiveRecord): number => {
  const timeIn = ({ document }: LiveRecord, path: readonly string[]) => latestTimeAt(document.registers, path) ?? 0
  const path = latestTimeAt(after.document.registers, keys) === undefined ? [] : keys
  return timeIn(after, path) > timeIn(before, path) ? timeIn(after, path) : 0
}

export class PeerWrites {
  readonly stop: () => void
  readonly #runtime: Runtime
  readonly #fields: readonly PatchField[]
  readonly #patchedAt: number
  /** For each actor, the number of its first change that is the patch, or builds on it. */
  readonly #firstSeqs = new Map<ActorId, number>()
  readonly #overwritten = new Set<PatchField>()

  /** @param hasChanges false if the patch's first commit has left the data as it was */
  constructor(runtime: Runtime, patched: CommitResult, hasChanges: boolean, fields: readonly PatchField[]) {
    this.#runtime = runtime
    this.#fields = fields
    this.#patchedAt = runtime.clock.now()
    if (hasChanges) for (const { actor, seq } of headsOf(patched.entry!)) this.#firstSeqs.set(actor, seq)
    this.stop = runtime.intake.watchMerges(patched.key, (merged, before) => this.#onMerge(merged, before)).stop
  }

  hasOverwritten(field: PatchField): boolean {
    return this.#overwritten.has(field)
  }

  #onMerge({ decision, entry: after }: CommitResult, before: Entry): void {
    if (before.record.kind !== 'live' || after?.record.kind !== 'live') return
    const buildsOnPatch = parentsOf(decision, before, after).some(
      ({ actor, seq }) => seq >= (this.#firstSeqs.get(actor) ?? Infinity),
    )
    if (buildsOnPatch)
      for (const { actor, seq } of headsOnlyIn(after, before))
        if (!this.#firstSeqs.has(actor)) this.#firstSeqs.set(actor, seq)
    const previous = this.#dataOf(before)
    const current = this.#dataOf(after)
    for (const field of this.#fields) {
      if (!differsAt(field.keys, previous, current)) continue
      const time = decision.change?.time ?? timeInRecord(field.keys, before.record, after.record)
      const isDeleted = valueAtKeys(current, field.keys) === undefined
      if (buildsOnPatch || this.#isLater(time, isDeleted)) this.#overwritten.add(field)
    }
  }

  /** A deletion also wins a tie. Otherwise, two crossing patches would each restore the field that the other deleted. */
  #isLater(time: number, isDeletion: boolean): boolean {
    return (isDeletion ? time >= this.#patchedAt : time > this.#patchedAt) && time <= this.#runtime.clock.now()
  }

  #dataOf(entry: Entry): Data {
    return this.#runtime.store.viewOf(entry)!.fields
  }
}
