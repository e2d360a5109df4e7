/** Keeps eight days of session figures, to compare the last day with the same day a week earlier. */
import { type AdminAnswer, type SessionFigures, sessionFigures } from '@sojourn/wire'

export const STEP_MS = 300_000
const DAY_MS = 86_400_000
const WEEK_MS = 7 * DAY_MS
/** Last week's range covers this much on each side of the same time. */
const AROUND_MS = 1_800_000
const MAX_STEPS = (WEEK_MS + DAY_MS + AROUND_MS) / STEP_MS + 1

/** The end of a step, in milliseconds since the epoch, and its figures. */
export type HistoryEntry = readonly [at: number, figures: SessionFigures]

/** The end of the last complete step. */
export const stepBefore = (time: number): number => time - (time % STEP_MS)

const stepsBetween = (first: number, last: number): number[] =>
  Array.from({ length: (last - first) / STEP_MS + 1 }, (_, index) => first + index * STEP_MS)

const extreme = (all: readonly SessionFigures[], pick: typeof Math.min): SessionFigures => {
  const of = (name: keyof SessionFigures) => pick(...all.map((each) => each[name]))
  return { live: of('live'), created: of('created'), ended: of('ended'), expired: of('expired') }
}

const isEntry = (value: unknown): value is HistoryEntry =>
  Array.isArray(value) && Number.isSafeInteger(value[0]) && sessionFigures.fault(value[1]) === undefined

export class ActivityHistory {
  #steps = new Map<number, SessionFigures>()

  get entries(): readonly HistoryEntry[] {
    return [...this.#steps]
  }

  /** Ignores invalid entries: a damaged history must not keep a server from starting. */
  add(entries: unknown): void {
    const all = new Map([...this.#steps, ...(Array.isArray(entries) ? entries.filter(isEntry) : [])])
    this.#steps = new Map([...all].sort(([a], [b]) => a - b).slice(-MAX_STEPS))
  }

  lastDay(now: number): AdminAnswer<'history'> {
    const last = stepBefore(now)
    const steps = stepsBetween(last - DAY_MS + STEP_MS, last).map((at) => {
      const then = at - WEEK_MS
      const around = stepsBetween(then - AROUND_MS, then + AROUND_MS).flatMap((each) => this.#steps.get(each) ?? [])
      const lastWeek =
        around.length > 0 ? { low: extreme(around, Math.min), high: extreme(around, Math.max) } : undefined
      return { at, figures: this.#steps.get(at), lastWeek }
    })
    return { stepMs: STEP_MS, steps }
  }
}
