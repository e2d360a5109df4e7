/**
 * Draws random options for simulated regions of several processes. They come from the product's option table, so that
 * over many runs each option is combined with every other.
 */
import { type EventSink, type Options, optionsOfGroup } from '@sojourn/core/internal'
import type { RegionOptions } from '@sojourn/region'
import { REGION_OPTIONS } from '@sojourn/region/options'
import type { Prng } from '../machine/prng.js'
import { isNonOwner, type ProcessesPlan, type Role } from './plan.js'

/** Option values, keyed by dotted path. */
type DrawnOptions = NonNullable<ProcessesPlan['options']>

/** Values for options whose table entry lists no choices. An option with an empty list keeps the plan's value. */
const VALUES_BY_PATH: { readonly [path: string]: readonly DrawnOptions[string][] } = {
  acceptedSecret: ['another secret for worlds only'],
  subjectKey: ['a key of subjects for worlds only'],
  encryption: [true],
  'events.sinks': [true],
  'events.maxBatchEvents': [1, 3],
  'events.takeoverAfter': [6_000],
  erasureInterval: [20_000],
  'session.maxPerSubject': [1, 2, 5],
  // The role of a process decides these.
  'processes.runsShards': [],
  'processes.standby': [],
  // Each call names its own consistency levels, and the plan has already drawn `fsync` for each region.
  'consistency.read': [],
  'consistency.write': [],
  fsync: [],
  // With `reuse: 'end'`, a user who missed the answer to a rotation would end the session.
  reuse: [],
}

/** Flattens an option table into dotted paths, each with the values that may be drawn. */
const flattenOptions = (table: Options, prefix = ''): [path: string, values: readonly DrawnOptions[string][]][] =>
  Object.entries(table).flatMap(([name, option]) => {
    const path = `${prefix}${name}`
    const nestedTable = optionsOfGroup(option)
    if (path === 'archive' || path === 'tls') return []
    return nestedTable ? flattenOptions(nestedTable, `${path}.`) : [[path, VALUES_BY_PATH[path] ?? option.words ?? []]]
  })

/**
 * The options that are drawn, with their values. A new option with a fixed list of choices is included automatically.
 */
const DRAWN_OPTIONS = flattenOptions(REGION_OPTIONS).filter(([, values]) => values.length > 0)

export const drawOptions = (random: Prng): DrawnOptions =>
  Object.fromEntries(
    DRAWN_OPTIONS.flatMap(([path, values]) => (random.chance(0.5) ? [[path, random.pick(values)]] : [])),
  )

const KEY_RING = { active: 'a', keys: { a: new Uint8Array(32).fill(7) } }

/** Adds the drawn options to those of a process. Scripts and commands get no event sink. */
export const withDrawnOptions = (
  base: RegionOptions,
  drawnOptions: DrawnOptions,
  role: Role,
  sink: EventSink,
): RegionOptions => {
  const options: { [name: string]: unknown } = { ...base }
  const values = {
    ...drawnOptions,
    ...(drawnOptions.encryption && { encryption: KEY_RING }),
    ...(drawnOptions['events.sinks'] && { 'events.sinks': [sink] }),
    // A session option that differs from the apps' makes the script a non-owner, which runs no shard beside them.
    ...(role === 'script' && { 'session.atomic': ['/unused'] }),
    ...(role === 'caller' && { 'processes.runsShards': false }),
    ...(role === 'standby' && { 'processes.standby': true }),
  }
  for (const [path, value] of Object.entries(values)) {
    const [group, name] = path.split('.') as [string, string?]
    if (group === 'events' && isNonOwner(role)) continue
    options[group] = name === undefined ? value : { ...(options[group] as object), [name]: value }
  }
  return options as unknown as RegionOptions
}
