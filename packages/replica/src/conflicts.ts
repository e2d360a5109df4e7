/**
 * Reports edits that were lost to concurrent writes. It counts them by field (a JSON pointer), emits `conflict`, and
 * prints one warning for each field (ADR 49).
 */
import {
  type Conflict,
  ConflictSet,
  type DataOptions,
  FORMATS,
  isAtOrBelow,
  KEY_EXPIRY_FIELD,
  type Pointer,
  pointerSet,
  type SessionKey,
  warnOnce,
} from '@sojourn/core/internal'
import type { CommitResult } from '@sojourn/store'
import type { ReplicaContext } from './context.js'

/** Matches keys that look like field names in source code. Other keys may be personal data. */
const FIELD_NAME = /^(?=.{1,24}$)[$_]?[A-Za-z][A-Za-z_-]*\d{0,2}$/
const MAX_SHOWN_KEYS = 4

/** Redacts a pointer for logs. The result is still valid in declarations, where `*` stands for any key. */
const redactPointer = (pointer: string): string =>
  pointer
    .split('/', 1 + MAX_SHOWN_KEYS)
    .map((key, depth) => (depth === 0 || FIELD_NAME.test(key) ? key : '*'))
    .join('/')

const CAUSE_TEXTS = {
  overwritten: 'a concurrent write overwrote it',
  dropped: 'a concurrent write replaced or removed the array or object that held it',
} as const satisfies Record<Conflict['kind'], string>

/** The pointers that this process has warned about, shared by all its shards. */
const warnedPointers = new Set<string>()
const MAX_WARNINGS = 20

/** Returns true if the app has already declared the field, or a parent of it, in this option. */
type IsDeclared = (option: 'atomic' | 'merge') => boolean

const adviceFor = (isDeclared: IsDeclared): string[] => {
  if (isDeclared('atomic'))
    return [
      'This data is atomic, so one write replaces all of it. To keep both edits, run requests one at a time with `lock`.',
    ]
  return [
    'If fields depend on each other, as a stored total does on its items, declare their object in `atomic`, or run requests one at a time with `lock`: merging would make them disagree more often.',
    isDeclared('merge')
      ? 'This field already merges, which cannot keep two values of one field. To add up changes of a number, declare it in `counters`.'
      : 'To keep both edits of independent data, declare an array in `merge`, or a number in `counters`. An array that you assign always needs `merge`.',
  ]
}

const warnAboutField = ({ pointer, kind }: Conflict, format: number, isDeclared: IsDeclared): void => {
  if (warnedPointers.has(pointer) || warnedPointers.size >= MAX_WARNINGS) return
  warnedPointers.add(pointer)
  const sentences = [
    `An edit of ${pointer === '' ? 'a session' : `the session field ${pointer}`} was lost: ${CAUSE_TEXTS[kind]}.`,
    ...adviceFor(isDeclared),
    format < FORMATS.newest && `No array merges while the store has format ${format}; its status says why.`,
    warnedPointers.size === MAX_WARNINGS && 'Further fields are reported only by the event `conflict` and the status.',
  ]
  warnOnce(`SOJOURN_CONFLICT: ${pointer}`, sentences.filter(Boolean).join(' '), 'SojournConflictWarning')
}

export class Conflicts {
  readonly #context: ReplicaContext
  /** Lost edits by pointer. A new pointer replaces the rarest one, so counts are lower bounds. */
  readonly #counts = new Map<string, number>()
  /** The latest declarations of calls. They are remembered because changes from peers carry none. */
  readonly #lastDeclared: Record<'atomic' | 'merge', readonly string[]> = { atomic: [], merge: [] }

  constructor(context: ReplicaContext) {
    this.#context = context
  }

  get byPointer(): { readonly [pointer: string]: number } {
    return Object.fromEntries(this.#counts)
  }

  /**
   * Reports the lost edits of a commit once the journal has it.
   * @param origin `'local'`, or the region that sent it
   * @param options the options of a local call
   */
  reportLostEdits(
    key: SessionKey,
    { decision: { conflicts }, entry, done }: CommitResult,
    origin: string,
    options?: DataOptions,
  ): void {
    if (options?.atomic?.length) this.#lastDeclared.atomic = options.atomic
    if (options?.merge?.length) this.#lastDeclared.merge = options.merge
    if (!conflicts?.length) return
    // The adapters for keys have none of the options that the warning recommends.
    const hasRemedy = !(entry && KEY_EXPIRY_FIELD in (this.#context.store.viewOf(entry)?.fields ?? {}))
    this.#reportOnceJournaled(key, conflicts, done, origin, hasRemedy)
  }

  /** Reports the changes of other regions that a patch's second commit has overwritten. No declaration prevents that. */
  reportOverwritten({ key, done }: CommitResult, pointers: readonly Pointer[]): void {
    const conflicts = new ConflictSet()
    for (const pointer of pointers) conflicts.add(pointer, 'overwritten')
    if (conflicts.list) this.#reportOnceJournaled(key, conflicts.list, done, 'local', /* hasRemedy */ false)
  }

  #reportOnceJournaled(
    key: SessionKey,
    conflicts: readonly Conflict[],
    done: CommitResult['done'],
    origin: string,
    hasRemedy: boolean,
  ): void {
    const report = () => {
      for (const conflict of conflicts) this.#report(key, conflict, origin, hasRemedy)
    }
    // If the commit fails, its caller gets the error and nothing was lost.
    if (done) done.then(report, () => {})
    else this.#context.clock.soon(report)
  }

  #report(key: SessionKey, { pointer, kind }: Conflict, origin: string, hasRemedy: boolean): void {
    const { store, events, settings, totals } = this.#context
    const conflict = { pointer: redactPointer(pointer), kind }
    const counts = this.#counts
    const count = counts.get(conflict.pointer) ?? 0
    if (count === 0 && counts.size >= settings.limits.maxConflictPointers)
      counts.delete([...counts].reduce((rarest, candidate) => (candidate[1] < rarest[1] ? candidate : rarest))[0])
    counts.set(conflict.pointer, count + 1)
    totals.conflicts++
    const isDeclared: IsDeclared = (option) => {
      const declared = pointerSet([...settings[option], ...this.#lastDeclared[option]])
      return declared !== undefined && isAtOrBelow(declared, pointer)
    }
    if (hasRemedy) warnAboutField(conflict, store.format.current, isDeclared)
    events.emit('conflict', { handle: key, key, origin, ...conflict })
  }
}
