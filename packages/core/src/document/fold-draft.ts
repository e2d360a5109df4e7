/**
 * The registers of a document while a change is applied. Only the maps on the path to the changed fields are copied.
 */
import { isConversion, settled, withConverted } from './arrays/conversion.js'
import { type ActorId, type Change, compareOpIds, NO_TIME, type Op, type OpId } from './automerge/op.js'
import type { LiveMap, LiveOp, Lost, LostMap, Register, Registers } from './live.js'
import { indexIn, isCounter, isMap, isOfMaking, liveOp, lostOf, MapNode, nameOf } from './live.js'

/** A map that is being changed. */
interface OpenMap {
  /** The original map, or a new, empty one. */
  readonly live: LiveMap
  readonly registers: Map<string, Register>
  lost: Map<string, Lost> | undefined
  /** Undefined for a map in the root. */
  readonly parent: OpenMap | undefined
  readonly key: string
  readonly isNew: boolean
}

/** The position of a map. */
interface MapPosition {
  readonly live: LiveMap
  readonly parent: OpId | undefined
  readonly key: string
  readonly depth: number
}

export class FoldDraft {
  readonly #before: Registers
  readonly #actor: ActorId
  readonly #time: number
  /** The first operation, if the change is a conversion. */
  readonly #converting: number | undefined
  /** The number of the next operation. */
  #next: number
  #root: Map<string, Register> | undefined
  /** Each map comes after the one that contains it. */
  readonly #open = new Map<string, OpenMap>()
  /** The original maps, level by level, as far as operations have needed them. */
  readonly #places = new Map<string, MapPosition>()
  #unsearched: Iterator<MapPosition> | undefined

  constructor(registers: Registers, { actor, startOp, time = NO_TIME }: Pick<Change, 'actor' | 'startOp' | 'time'>) {
    this.#before = registers
    this.#actor = actor
    this.#time = time
    this.#converting = isConversion({ actor }) ? startOp : undefined
    this.#next = startOp
  }

  /** The number of the next operation. */
  get next(): number {
    return this.#next
  }

  /** The current registers of a map; undefined if it no longer exists. */
  registersOf(map: OpId | undefined): Registers | undefined {
    if (map === undefined) return this.#root ?? this.#before
    const name = nameOf(map)
    return this.#open.get(name)?.registers ?? this.#placeOf(name)?.live.value.registers
  }

  /** The current registers of an existing or new map. */
  registersIn(map: LiveMap): Registers {
    return this.#open.get(nameOf(map))?.registers ?? map.value.registers
  }

  /** True if this change makes the map. */
  isNew(map: OpId): boolean {
    return this.#open.get(nameOf(map))?.isNew ?? false
  }

  /** The depth of an original map; 0 for the root. */
  depthOf(map: OpId | undefined): number {
    return map === undefined ? 0 : (this.#placeOf(nameOf(map))?.depth ?? 0)
  }

  /**
   * Numbers and applies the next operation. In a map that no longer exists, it has no effect: an edit is lost with its
   * object.
   */
  apply(op: Op): OpId {
    const id: OpId = { counter: this.#next++, actor: this.#actor }
    const map = op.obj && this.#opened(op.obj)
    if (op.obj && map === undefined) return id
    this.#root ??= new Map(this.#before)
    const registers = map?.registers ?? this.#root
    const held = registers.get(op.key) ?? NOTHING
    const register = id.counter === this.#converting ? withConverted(held, id) : held
    if (register === undefined) return id
    const after = op.action === 'inc' ? incremented(register, op, id) : this.#overwritten(register, op, id, map)
    if (after.length === 0) registers.delete(op.key)
    else registers.set(op.key, after)
    return id
  }

  #overwritten(register: Register, op: Op & { action: 'make' | 'set' | 'del' }, id: OpId, map: OpenMap | undefined) {
    const rest: LiveOp[] = []
    const isNamed = naming(op.pred)
    for (const live of register) {
      if (!isNamed(live)) rest.push(live)
      // The makings of conversions are never compared.
      else if (map && !map.isNew && isOfMaking(map.live, live) && !isConversion(live)) {
        map.lost ??= new Map(map.live.value.lost)
        map.lost.set(op.key, lostOf(live))
      }
    }
    if (op.action === 'set') rest.push(liveOp(id.counter, id.actor, op.value, undefined, this.#time))
    if (op.action === 'make') {
      const node = new MapNode(NO_REGISTERS, op.pred.length === 0, id.counter)
      const live = liveOp(id.counter, id.actor, node, undefined, this.#time) as LiveMap
      rest.push(live)
      const registers = new Map<string, Register>()
      this.#open.set(nameOf(id), { live, registers, lost: undefined, parent: map, key: op.key, isNew: true })
    }
    return settled(rest.length < 2 ? rest : rest.sort(compareOpIds))
  }

  /** Opens the map that an operation names, and those that contain it. */
  #opened(map: OpId): OpenMap | undefined {
    const name = nameOf(map)
    const known = this.#open.get(name)
    if (known) return known
    const place = this.#placeOf(name)
    if (place === undefined) return undefined
    const parent = place.parent && this.#opened(place.parent)
    // This change may have overwritten the outer map.
    const isThere = (parent ? parent.registers : (this.#root ?? this.#before)).get(place.key)?.includes(place.live)
    if ((place.parent && parent === undefined) || !isThere) return undefined
    const { live, key } = place
    const open = { live, registers: new Map(live.value.registers), lost: undefined, parent, key, isNew: false }
    this.#open.set(name, open)
    return open
  }

  #placeOf(name: string): MapPosition | undefined {
    if (this.#unsearched === undefined) this.#note(this.#before, undefined, 1)
    this.#unsearched ??= this.#places.values()
    while (!this.#places.has(name)) {
      const next: MapPosition | undefined = this.#unsearched.next().value
      if (next === undefined) return undefined
      this.#note(next.live.value.registers, next.live, next.depth + 1)
    }
    return this.#places.get(name)
  }

  #note(registers: Registers, parent: OpId | undefined, depth: number): void {
    for (const [key, register] of registers)
      for (const live of register) if (isMap(live)) this.#places.set(nameOf(live), { live, parent, key, depth })
  }

  /** Returns the registers after all operations. */
  finish(): Registers {
    const end = this.#next - 1
    for (const open of [...this.#open.values()].reverse()) {
      const { live, registers, parent, key, isNew } = open
      const within = parent ? parent.registers : this.#root!
      const register = within.get(key)
      if (!register?.includes(live)) continue
      const lost: LostMap = open.lost ?? live.value.lost
      const node = new MapNode(registers, live.value.isFresh, isNew ? end : live.value.end, lost)
      within.set(
        key,
        register.map((one) => (one === live ? liveOp(live.counter, live.actor, node, undefined, live.time) : one)),
      )
    }
    return this.#root ?? this.#before
  }
}

const NOTHING: Register = []
const NO_REGISTERS: Registers = new Map()

/** Returns a test for the given operations. A peer can send many for one register. */
const naming = (preds: readonly OpId[]): ((op: OpId) => boolean) => {
  if (preds.length <= FEW)
    return (op) => preds.some(({ counter, actor }) => counter === op.counter && actor === op.actor)
  const names = new Set(preds.map(nameOf))
  return (op) => names.has(nameOf(op))
}
const FEW = 8

const incremented = (register: Register, op: Op & { action: 'inc' }, id: OpId): Register => {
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
  // The sum of one actor is only out of range if it is forged (see mutate.ts). All regions add in the same order, so
  // the limited value is the same everywhere and can be stored.
  increments.set(actor, Math.max(Number.MIN_SAFE_INTEGER, Math.min(Number.MAX_SAFE_INTEGER, sum)))
  return liveOp(live.counter, live.actor, live.value, increments, live.time)
}
