/**
 * Converts documents of version 0.1.0 to nested maps. The old documents were *flat*: one map from JSON pointers to
 * *registers* (the concurrent values of a field), in which a *marker* value stood for an object:
 *
 *     { '/cart': marker, '/cart/total': 5 }   becomes   { cart: { total: 5 } }
 *
 * As in Automerge, each value has the id of the operation that wrote it (counter and actor), and must have a higher
 * counter than the map that contains it. Where the old ids break that rule, new ones are derived. The conversion is
 * deterministic, so documents that regions convert independently can still be merged.
 */
import { hash } from 'node:crypto'
import type {
  ActorId,
  ActorProgress,
  FoldedDocument,
  LiveOp,
  OpId,
  Pointer,
  Register,
  Registers,
  Scalar,
} from '@sojourn/core/internal'
import { childOf, compareOpIds, isMap, MapNode, pointerFault, SojournError, scalarFault } from '@sojourn/core/internal'

/**
 * Old counters are multiplied by this, to leave gaps. The free counters before an operation are for the objects that
 * contain it, and those after it for operations that must follow it.
 */
const SPACING = 512
const FREE_BEFORE = 128
const FREE_AFTER = SPACING - FREE_BEFORE - 1

/** The old marker of an object: a single byte with the tag 2. */
const isObjectMarker = ({ value }: LiveOp): boolean =>
  value instanceof Uint8Array && value.length === 1 && value[0] === 2

/** A field and the fields below it. */
interface Field {
  readonly path: Pointer
  readonly depth: number
  /** The operations that wrote its current values. */
  readonly live: LiveOp[]
  readonly fields: Map<string, Field>
}

/** The id of the operation that created a field's enclosing map. */
interface ParentMap extends OpId {
  /** True if the same operation created it in the flat document. */
  readonly hasOriginalId: boolean
}

/**
 * Converts a document, keeping its data and its record of included changes. If one flat document includes all changes
 * of another, so does its result.
 * @param flat the document as decoded by the current codec, with pointers as keys
 * @throws STORE_CORRUPT
 */
export const nestedDocument = (flat: FoldedDocument): FoldedDocument => {
  const root: Field = { path: '', depth: 0, live: [], fields: new Map() }
  for (const [path, register] of flat.registers) fieldAt(root, path).live.push(...register.map(withSpacedCounter))
  const seen = new Map<ActorId, ActorProgress>()
  for (const [actor, { seq, maxOp }] of flat.seen) seen.set(actor, { seq, maxOp: maxOp * SPACING + FREE_AFTER })
  return { heads: flat.heads, registers: new DocumentNester(seen).registers(root, undefined), seen }
}

const withSpacedCounter = (live: LiveOp): LiveOp => {
  const fault = isMap(live)
    ? 'a map in a flat document'
    : isObjectMarker(live)
      ? undefined
      : scalarFault(live.value as Scalar)
  if (fault) throw corruptError(fault)
  return { ...live, counter: live.counter * SPACING }
}

const corruptError = (problem: string): SojournError =>
  new SojournError('STORE_CORRUPT', `a stored document has ${problem}`)

/** Returns the field at a JSON pointer, and creates it and its parents if necessary. */
const fieldAt = (root: Field, path: Pointer): Field => {
  const fault = pointerFault(path)
  if (fault) throw corruptError(`a wrong field: ${fault}`)
  const segments = path.slice(1).split('/')
  if (segments.length > FREE_BEFORE) throw corruptError('a field nested too deep')
  let field = root
  for (const [index, escapedKey] of segments.entries()) {
    const key = escapedKey.replaceAll('~1', '/').replaceAll('~0', '~')
    field = field.fields.getOrInsert(key, {
      path: childOf(field.path, key),
      depth: index + 1,
      live: [],
      fields: new Map(),
    })
  }
  return field
}

class DocumentNester {
  readonly #seen: Map<ActorId, ActorProgress>

  constructor(seen: Map<ActorId, ActorProgress>) {
    this.#seen = seen
  }

  /** Converts the children of a field. `map` is undefined for the root. */
  registers({ fields }: Field, map: ParentMap | undefined): Registers {
    const registers = new Map<string, Register>()
    for (const [key, field] of fields) registers.set(key, this.#register(key, field, map))
    return registers
  }

  #register(key: string, field: Field, map: ParentMap | undefined): Register {
    const markers = field.live.filter(isObjectMarker)
    // Version 0.1.0 showed an object with fields even if a scalar was written later, so drop the hidden values.
    const isObject = field.fields.size > 0 || isObjectMarker(field.live.at(-1)!)
    if (isObject) return this.#objectRegister(key, field, markers, map)
    const scalars = field.live.filter((live) => !isObjectMarker(live))
    return scalars
      .map((live, index) => ({ ...live, ...this.#opIdWithin(map, field, key, live, index) }))
      .sort(compareOpIds)
  }

  /**
   * Converts the markers of an object to maps. All fields go into the first map; the others were created concurrently,
   * and are shown merged with it.
   */
  #objectRegister(key: string, field: Field, markers: readonly LiveOp[], map: ParentMap | undefined): Register {
    const objects = markers.length > 0 ? markers : [this.#syntheticMarker(field)]
    const register = objects.map((creation, index): LiveOp => {
      // Keep the marker's id if it can follow the parent's and all ancestors kept theirs. Otherwise, derive one.
      const orderedId =
        map === undefined || creation.counter > map.counter ? creation : renumberAfterParent(map, creation)
      const hasOriginalId = markers.length > 0 && orderedId !== undefined && map?.hasOriginalId !== false
      const { counter, actor } =
        hasOriginalId || !map ? (orderedId ?? creation) : this.#replacementOp(map, key, creation, index)
      const children = index === 0 ? this.registers(field, { counter, actor, hasOriginalId }) : NO_REGISTERS
      return { counter, actor, value: new MapNode(children, true, counter), increments: undefined, time: 0 }
    })
    return register.sort(compareOpIds)
  }

  /**
   * Invents the marker of an object that was deleted while another region wrote a field in it. It precedes the earliest
   * operation below the object, by one counter for each level.
   */
  #syntheticMarker({ depth, fields }: Field): LiveOp {
    const descendants = [...fields.values()].flatMap((field) => liveOpsUnder(field))
    const assignments = descendants.filter(({ live, field }) => !isCreatedByIncrement(live, field))
    const { live, field } = (assignments.length > 0 ? assignments : descendants).reduce((a, b) =>
      compareOpIds(a.live, b.live) < 0 ? a : b,
    )
    return { ...live, counter: live.counter - (field.depth - depth) }
  }

  /** Returns the id of an operation within a map. It is renumbered if it would precede the map's creation. */
  #opIdWithin(map: ParentMap | undefined, field: Field, key: string, live: LiveOp, index: number): OpId {
    if (map && isCreatedByIncrement(live, field)) return this.#counterOpIn(map, key, live)
    const { counter, actor } = live
    if (map === undefined || counter > map.counter) return { counter, actor }
    return renumberAfterParent(map, live) ?? this.#replacementOp(map, key, live, index)
  }

  /**
   * Derives a replacement id that is unique to this map, because an operation that is in two maps could not be edited
   * after a merge.
   */
  #replacementOp(map: ParentMap, key: string, { counter, actor }: OpId, index: number): OpId {
    return this.#derivedOp(
      `sojourn field\0${formatOpId(map)}\0${key}\0${formatOpId({ counter, actor })}`,
      map,
      1,
      index + 1,
    )
  }

  /** Returns the id that a first increment gets in this map, so that increments before and after the upgrade add up. */
  #counterOpIn(map: ParentMap, key: string, { counter }: OpId): OpId {
    const increments = Math.min(counter / SPACING, FREE_AFTER)
    return this.#derivedOp(`sojourn counter\0${formatOpId(map)}\0${key}`, map, increments, increments)
  }

  /** Returns an id `offset` counters after the map's, under an actor derived from `name`, and records it as seen. */
  #derivedOp(name: string, map: ParentMap, seq: number, offset: number): OpId {
    const id = { counter: map.counter + offset, actor: actorOf(name) }
    this.#seen.set(id.actor, { seq, maxOp: id.counter })
    return id
  }
}

/**
 * An old change could set fields before it created their object. Such an operation is mirrored into the gap after the
 * object's counter, which is safe because a change is applied as a whole. Undefined for any other operation.
 */
const renumberAfterParent = (map: ParentMap, { counter, actor }: OpId): OpId | undefined => {
  const base = map.counter - (map.counter % SPACING)
  const distance = (base - counter) / SPACING
  return map.hasOriginalId && actor === map.actor && base + distance > map.counter && distance <= MAX_DISTANCE
    ? { counter: base + distance, actor }
    : undefined
}
const MAX_DISTANCE = 64

const NO_REGISTERS: Registers = new Map()

const formatOpId = ({ counter, actor }: OpId): string => `${counter}@${actor}`

const actorOf = (name: string): ActorId => hash('sha256', name, 'hex').slice(0, 32)

const liveOpsUnder = (field: Field): { readonly live: LiveOp; readonly field: Field }[] => [
  ...field.live.map((live) => ({ live, field })),
  ...[...field.fields.values()].flatMap(liveOpsUnder),
]

/**
 * Returns true if an increment created the field. Concurrent first increments in several regions wrote the same change,
 * under an actor named after the field.
 */
const isCreatedByIncrement = ({ value, actor }: LiveOp, { path }: Field): boolean =>
  value === 0 && actor === actorOf(`sojourn counter\0${path}`)
