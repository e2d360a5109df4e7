/**
 * Finds the fields of a quorum patch that other regions change *after* it, while the patch waits for its read. Its second
 * commit must leave those alone, or it would bring back a role that another region has just revoked.
 *
 * A write is later if it builds on the patch's first commit, whatever the clocks say. A concurrent write is later if its
 * time lies between the patch and its arrival. A time beyond that comes from a fast clock, and so proves nothing.
 *
 * A whole record can bring a missed write and a later one together. Then each field is judged by the time of its own
 * value. A deletion or an increment has none, and counts as missed, because the patch must win over those.
 */
import type { ActorId, Data, Decision, LiveRecord } from '@sojourn/core/internal'
import { frontierOf, latestTimeAt, visibleOnPath } from '@sojourn/core/internal'
import type { CommitResult, Entry } from '@sojourn/store'
import type { Runtime } from '../runtime.js'
import { differsAt, type PatchField, valueAtKeys } from './merge-patch.js'

/** A peer's change of the session. */
interface Merge {
  readonly decision: Decision
  readonly before: LiveRecord
  readonly after: LiveRecord
}

const headsOnlyIn = (record: LiveRecord, other: LiveRecord) =>
  frontierOf(record).heads.filter(({ hash }) => !frontierOf(other).heads.some((head) => head.hash === hash))

/** Returns the changes on which a merge builds. A whole record shows only the heads that it has replaced. */
const parentsOf = ({ decision: { item }, before, after }: Merge) =>
  item?.type === 'changes' ? item.changes.flatMap(({ context }) => context) : headsOnlyIn(before, after)

const changeCountOf = (record: LiveRecord): number =>
  [...frontierOf(record).seen.values()].reduce((count, { seq }) => count + seq, 0)

/** True for a delta, and for the whole record that a small session sends in its place. */
const isOneWrite = ({ decision, before, after }: Merge): boolean =>
  decision.item?.type === 'changes' || changeCountOf(after) === changeCountOf(before) + 1

/** Returns the time of the newest value at a path if the merge has brought that value, and otherwise 0. */
const newTimeAt = ({ before, after }: Merge, keys: readonly string[]): number => {
  const timeIn = ({ document }: LiveRecord) => latestTimeAt(document.registers, keys) ?? 0
  return timeIn(after) > timeIn(before) ? timeIn(after) : 0
}

/** True if a merge has kept the object, array or counter at a path, and so has changed only its content. */
const editsInside = ({ before, after }: Merge, keys: readonly string[]): boolean => {
  const [old, current] = [before, after].map(({ document }) => visibleOnPath(document.registers, keys)?.at(-1)?.winner)
  return old !== undefined && old.actor === current?.actor && old.counter === current.counter
}

export class PeerWrites {
  readonly stop: () => void
  readonly patchedAt: number
  /** True if the clocks cannot tell whether a write came before the patch. Its region may take the patch for missed, too. */
  mayCross = false
  readonly #runtime: Runtime
  readonly #fields: readonly PatchField[]
  readonly #written: readonly PatchField[]
  /** For each actor, the number of its first change that is the patch, or builds on it. */
  readonly #firstSeqs = new Map<ActorId, number>()
  /** The fields that an earlier write has changed. A later edit inside such a value would keep the rest of it. */
  readonly #missed = new Set<PatchField>()
  readonly #overwritten = new Set<PatchField>()

  /** @param written those of the fields that the patch's first commit has changed */
  constructor(runtime: Runtime, patched: CommitResult, fields: readonly PatchField[], written: readonly PatchField[]) {
    this.#runtime = runtime
    this.#fields = fields
    this.#written = written
    this.patchedAt = runtime.clock.now()
    if (written.length > 0)
      for (const { actor, seq } of frontierOf(patched.entry!.record as LiveRecord).heads)
        this.#firstSeqs.set(actor, seq)
    this.stop = runtime.intake.watchMerges(patched.key, (merged, previous) => this.#onMerge(merged, previous)).stop
  }

  hasOverwritten(field: PatchField): boolean {
    return this.#overwritten.has(field)
  }

  #onMerge({ decision, entry }: CommitResult, previous: Entry): void {
    if (previous.record.kind !== 'live' || entry?.record.kind !== 'live') return
    const merge = { decision, before: previous.record, after: entry.record }
    const buildsOnPatch = parentsOf(merge).some(({ actor, seq }) => seq >= (this.#firstSeqs.get(actor) ?? Infinity))
    if (buildsOnPatch && isOneWrite(merge))
      for (const { actor, seq } of headsOnlyIn(merge.after, merge.before)) this.#firstSeqs.getOrInsert(actor, seq)
    const data = this.#dataOf(entry)
    for (const field of this.#fields) {
      if (!differsAt(field.keys, this.#dataOf(previous), data)) continue
      const isDeleted = valueAtKeys(data, field.keys) === undefined
      if (!this.#isLater(merge, buildsOnPatch, field, isDeleted)) {
        this.#missed.add(field)
        this.mayCross ||= newTimeAt(merge, field.keys) >= this.patchedAt
      } else if (!(this.#missed.has(field) && editsInside(merge, field.keys))) this.#overwritten.add(field)
    }
  }

  #isLater(merge: Merge, buildsOnPatch: boolean, field: PatchField, isDeleted: boolean): boolean {
    if (isOneWrite(merge))
      return buildsOnPatch || this.#isLaterByClock(merge.decision.change?.time ?? newTimeAt(merge, []), isDeleted)
    if (isDeleted) return buildsOnPatch && this.#written.includes(field)
    const time = newTimeAt(merge, field.keys)
    return buildsOnPatch ? time >= this.patchedAt : this.#isLaterByClock(time, isDeleted)
  }

  /** A deletion also wins a tie. Otherwise, two crossing patches would each restore the field that the other deleted. */
  #isLaterByClock(time: number, isDeletion: boolean): boolean {
    return (isDeletion ? time >= this.patchedAt : time > this.patchedAt) && time <= this.#runtime.clock.now()
  }

  #dataOf(entry: Entry): Data {
    return this.#runtime.store.viewOf(entry)!.fields
  }
}
