/**
 * The history behind the console's session charts: how many sessions were live, created, ended and expired in each
 * five-minute step. It keeps eight days, so that the last day can be compared with the same day a week earlier.
 */
import { type AdminAnswer, type SessionFigures, sessionFigures } from '@sojourn/wire'

export const STEP_MS = 300_000
const DAY_MS = 86_400_000
const WEEK_MS = 7 * DAY_MS
/** Last week's low and high are taken from this window on each side of the same time of day. */
const WINDOW_MS = 1_800_000
const MAX_STEPS = (WEEK_MS + DAY_MS + WINDOW_MS) / STEP_MS + 1

/** The end of a step, in milliseconds since the epoch, and its figures. */
export type HistoryEntry = readonly [at: number, figures: SessionFigures]

/** Returns the end of the last step that is complete at `time`. */
export const lastStepEnd = (time: number): number => time - (time % STEP_MS)

/** Lists the step ends from `first` to `last`, both included. */
const stepsBetween = (first: number, last: number): number[] =>
  Array.from({ length: (last - first) / STEP_MS + 1 }, (_, index) => first + index * STEP_MS)

const extremes = (steps: readonly SessionFigures[], pick: typeof Math.min): SessionFigures => {
  const pickField = (name: keyof SessionFigures) => pick(...steps.map((figures) => figures[name]))
  return {
    live: pickField('live'),
    created: pickField('created'),
    ended: pickField('ended'),
    expired: pickField('expired'),
  }
}

const isEntry = (value: unknown): value is HistoryEntry =>
  Array.isArray(value) && Number.isSafeInteger(value[0]) && sessionFigures.fault(value[1]) === undefined

export class ActivityHistory {
  #steps = new Map<number, SessionFigures>()

  get entries(): readonly HistoryEntry[] {
    return [...this.#steps]
  }

  /** Merges entries and drops the oldest. Invalid ones are ignored: a damaged file must not stop a server starting. */
  add(entries: unknown): void {
    const merged = new Map([...this.#steps, ...(Array.isArray(entries) ? entries.filter(isEntry) : [])])
    this.#steps = new Map([...merged].sort(([a], [b]) => a - b).slice(-MAX_STEPS))
  }

  /** Returns the steps of the last 24 hours, each with last week's range where there is data for it. */
  lastDay(now: number): AdminAnswer<'history'> {
    const last = lastStepEnd(now)
    const steps = stepsBetween(last - DAY_MS + STEP_MS, last).map((at) => {
      const weekAgo = at - WEEK_MS
      const nearby = stepsBetween(weekAgo - WINDOW_MS, weekAgo + WINDOW_MS).flatMap(
        (stepEnd) => this.#steps.get(stepEnd) ?? [],
      )
      const lastWeek =
        nearby.length > 0 ? { low: extremes(nearby, Math.min), high: extremes(nearby, Math.max) } : undefined
      return { at, figures: this.#steps.get(at), lastWeek }
    })
    return { stepMs: STEP_MS, steps }
  }
}
