/**
 * Applies the operations of one change to a document (a fold, see fold.ts), copy-on-write. An operation names its map
 * only by id, so the draft searches the document for that map. It then copies the registers (the fields) of the map and
 * its ancestors, and shares all other maps with the original. `finish` returns the new root.
 */
import { isConversion, reconcileConversions, withArrayEmptied } from './arrays/conversion.js'
import { type ActorId, type Change, compareOpIds, NO_TIME, type Op, type OpId } from './automerge/op.js'
import {
  formatOpId,
  indexIn,
  isCounter,
  isInitialOp,
  isMap,
  type LiveMap,
  type LiveOp,
  liveOp,
  MapNode,
  type Register,
  type Registers,
  type SummaryMap,
  summarize,
  type ValueSummary,
} from './live.js'

/** A map that the search has found, or that the change has made. */
interface DraftMap {
  /** The original map, or a new, empty one. */
  readonly live: LiveMap
  /** Undefined for a map in the root. */
  readonly parent: DraftMap | undefined
  readonly key: string
  /** A writable copy of its registers, made when an operation first writes to it or below it. */
  registers: Map<string, Register> | undefined
  /** A writable copy of `MapNode.overwritten`, made when an operation first overwrites an initial value. */
  overwritten: Map<string, ValueSummary> | undefined
}

export class FoldDraft {
  readonly #originalRoot: Registers
  readonly #actor: ActorId
  readonly #time: number
  readonly #startOp: number
  #nextCounter: number
  #writableRoot: Map<string, Register> | undefined
  /** The maps with copied registers. Each comes after its parent. */
  readonly #writableMaps: DraftMap[] = []
  /** The known maps, by actor and counter. */
  readonly #knownMaps = new Map<ActorId, Map<number, DraftMap>>()
  /** The known maps whose children are still unknown. Searching an encoded one decodes it, so those come last. */
  #unsearched: { readonly decoded: DraftMap[]; readonly encoded: DraftMap[] } | undefined

  constructor(registers: Registers, { actor, startOp, time = NO_TIME }: Pick<Change, 'actor' | 'startOp' | 'time'>) {
    this.#originalRoot = registers
    this.#actor = actor
    this.#time = time
    this.#startOp = startOp
    this.#nextCounter = startOp
  }

  /** The id of the next operation. */
  get nextId(): OpId {
    return { counter: this.#nextCounter, actor: this.#actor }
  }

  get root(): Registers {
    return this.#writableRoot ?? this.#originalRoot
  }

  /** The current registers of a map; undefined if it no longer exists. */
  registersOf(map: OpId | undefined): Registers | undefined {
    if (map === undefined) return this.root
    const found = this.#find(map)
    return found && (found.registers ?? found.live.value.registers)
  }

  /** The current registers of an existing or new map. */
  registersIn(map: LiveMap): Registers {
    return this.#lookUp(map)?.registers ?? map.value.registers
  }

  /** True if this change creates the map. */
  isNew(map: OpId): boolean {
    return map.actor === this.#actor && map.counter >= this.#startOp
  }

  /** The depth of an original map; 0 for the root. */
  depthOf(map: OpId | undefined): number {
    let depth = 0
    for (let found = map && this.#find(map); found; found = found.parent) depth++
    return depth
  }

  /** Numbers and applies the next operation. In a map that has been replaced or deleted, it has no effect. */
  apply(op: Op): OpId {
    const id: OpId = { counter: this.#nextCounter++, actor: this.#actor }
    const map = op.obj && this.#makeWritable(this.#find(op.obj))
    if (op.obj && map === undefined) return id
    this.#writableRoot ??= new Map(this.#originalRoot)
    const registers = map?.registers ?? this.#writableRoot
    const existing = registers.get(op.key) ?? EMPTY_REGISTER
    // The first operation of a conversion empties its array. If that has been overwritten, the conversion has no effect.
    const register = id.counter === this.#startOp && isConversion(id) ? withArrayEmptied(existing, id) : existing
    if (register === undefined) return id
    const after = op.action === 'inc' ? applyIncrement(register, op, id) : this.#overwrite(register, op, id, map)
    if (after.length === 0) registers.delete(op.key)
    else registers.set(op.key, after)
    return id
  }

  /** Returns the register without the operation's predecessors, and with its new value unless it is a deletion. */
  #overwrite(register: Register, op: Op & { action: 'make' | 'set' | 'del' }, id: OpId, map: DraftMap | undefined) {
    const added = op.action === 'del' ? undefined : this.#newLiveOp(op, id, map)
    if (added && register.length === 0) return [added]
    const liveOps = added ? [added] : []
    const isPredecessor = membershipTest(op.pred)
    for (const live of register) {
      if (!isPredecessor(live)) liveOps.push(live)
      // Remember an overwritten initial value, except in converted lists, whose initial content is never compared.
      else if (map && !this.isNew(map.live) && isInitialOp(map.live, live) && !isConversion(live)) {
        map.overwritten ??= new Map(map.live.value.overwritten)
        map.overwritten.set(op.key, summarize(live))
      }
    }
    return reconcileConversions(liveOps.length < 2 ? liveOps : liveOps.sort(compareOpIds))
  }

  /** Returns the live operation for a `set` or a `make`. A new map is writable at once. */
  #newLiveOp(op: Op, { counter, actor }: OpId, parent: DraftMap | undefined): LiveOp {
    if (op.action === 'set') return liveOp(counter, actor, op.value, undefined, this.#time)
    const node = new MapNode(NO_REGISTERS, op.pred.length === 0, counter)
    const live = liveOp(counter, actor, node, undefined, this.#time) as LiveMap
    this.#writableMaps.push(this.#remember({ live, parent, key: op.key, registers: new Map(), overwritten: undefined }))
    return live
  }

  /** Copies the registers of a map and its ancestors. Returns undefined if this change has overwritten one of them. */
  #makeWritable(map: DraftMap | undefined): DraftMap | undefined {
    if (map === undefined || map.registers) return map
    const { live, parent, key } = map
    const parentRegisters = parent ? this.#makeWritable(parent)?.registers : this.root
    if (!parentRegisters?.get(key)?.includes(live)) return undefined
    map.registers = new Map(live.value.registers)
    this.#writableMaps.push(map)
    return map
  }

  #lookUp({ actor, counter }: OpId): DraftMap | undefined {
    return this.#knownMaps.get(actor)?.get(counter)
  }

  #remember(map: DraftMap): DraftMap {
    const { actor, counter } = map.live
    this.#knownMaps.getOrInsertComputed(actor, () => new Map()).set(counter, map)
    return map
  }

  /** Searches the document for a map. Each call continues where the previous one stopped. */
  #find(id: OpId): DraftMap | undefined {
    // The original document cannot have a map of this change.
    if (this.isNew(id)) return this.#lookUp(id)
    if (this.#unsearched === undefined) this.#addChildren(undefined)
    const { decoded, encoded } = this.#unsearched!
    while (!this.#lookUp(id)) {
      const next = decoded.pop() ?? encoded.pop()
      if (next === undefined) break
      this.#addChildren(next)
    }
    return this.#lookUp(id)
  }

  #addChildren(parent: DraftMap | undefined): void {
    this.#unsearched ??= { decoded: [], encoded: [] }
    const { decoded, encoded } = this.#unsearched
    const original = parent?.live.value.registers ?? this.#originalRoot
    original.forEach((register, key) => {
      for (const live of register) {
        if (!isMap(live)) continue
        const stack = live.value.isDecoded ? decoded : encoded
        stack.push(this.#remember({ live, parent, key, registers: undefined, overwritten: undefined }))
      }
    })
  }

  /** Returns the new root. It rebuilds the changed maps bottom-up, and puts each into its parent. */
  finish(): Registers {
    const end = this.#nextCounter - 1
    for (const writable of this.#writableMaps.toReversed()) {
      const { live, registers, parent, key } = writable
      const siblings = parent?.registers ?? this.#writableRoot!
      const register = siblings.get(key)
      if (!register?.includes(live)) continue
      const overwritten: SummaryMap = writable.overwritten ?? live.value.overwritten
      const node = new MapNode(registers, live.value.isFresh, this.isNew(live) ? end : live.value.end, overwritten)
      const rebuilt = liveOp(live.counter, live.actor, node, undefined, live.time)
      siblings.set(key, register.with(register.indexOf(live), rebuilt))
    }
    return this.root
  }
}

const EMPTY_REGISTER: Register = []
const NO_REGISTERS: Registers = new Map()

/** Returns a test for membership in `preds`. It uses a set for long lists, which a peer can send. */
const membershipTest = (preds: readonly OpId[]): ((op: OpId) => boolean) => {
  if (preds.length <= MAX_LINEAR_SEARCH)
    return (op) => preds.some(({ counter, actor }) => counter === op.counter && actor === op.actor)
  const predIds = new Set(preds.map(formatOpId))
  return (op) => predIds.has(formatOpId(op))
}
const MAX_LINEAR_SEARCH = 8

const applyIncrement = (register: Register, op: Op & { action: 'inc' }, id: OpId): Register => {
  const after = [...register]
  for (const pred of op.pred) {
    const at = indexIn(register, pred)
    const live = register[at]
    if (live && isCounter(live)) after[at] = addIncrement(live, id.actor, op.value)
  }
  return after
}

const addIncrement = (live: LiveOp, actor: ActorId, by: number): LiveOp => {
  const increments = new Map(live.increments)
  const sum = (increments.get(actor) ?? 0) + by
  // One actor's sum is out of range only if it is forged (see author.ts). All regions add in the same order, so the
  // clamped value is the same everywhere and can be stored.
  increments.set(actor, Math.max(Number.MIN_SAFE_INTEGER, Math.min(Number.MAX_SAFE_INTEGER, sum)))
  return liveOp(live.counter, live.actor, live.value, increments, live.time)
}
