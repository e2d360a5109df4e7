/** The labels that metrics and traces give an operation. They never contain text that a caller has chosen. */
import type { Call } from './call.js'
import type { Level } from './consistency.js'

/** The consistency levels of calls that name none. */
export interface DefaultLevels {
  readonly read: Level
  readonly write: Level
}

/** A lock waits for the app's other requests, so it must not count among the `local` calls, whose slowness alerts. */
export const LOCK_WAIT_LABELS = { operation: 'lock', level: 'none' } as const

/**
 * Returns the label for a call's consistency level. Invalid levels share one label, which bounds a metric's series.
 * @param defaults undefined for a client, whose server chooses them
 */
export const levelLabel = (
  { declaration: { waits }, options }: Call,
  defaults: DefaultLevels | undefined,
  countRegions = () => Number.POSITIVE_INFINITY,
): string => {
  if (waits === 'none') return 'local'
  const level = waits === 'read' ? (options?.read ?? defaults?.read) : (options?.write ?? defaults?.write)
  if (level === undefined) return 'default'
  if (level === 'local' || level === 'majority' || level === 'all') return level
  return Number.isInteger(level) && level >= 1 && level <= countRegions() ? String(level) : 'other'
}
