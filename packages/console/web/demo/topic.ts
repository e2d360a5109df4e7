/** A topic of the demo, such as "Quorums": a simulated world, and the tour that plays in it. */
import type { ClickScript, DemoWorld } from '@sojourn/sim/shop'

/** How long a tour pauses after a step, so that its result can be read. Simulated time passes meanwhile. */
export const READING_MS = 4_000

export type ClickOf<W extends DemoWorld> = Parameters<W['allows']>[0]

export interface TourStep<W extends DemoWorld> {
  readonly title: string
  readonly caption: string
  readonly script: ClickScript<ClickOf<W>>
  /** Makes the script's pauses this many times faster. */
  readonly speed?: number
  /** Shown when the script has ended. */
  readonly result: string
}

export interface Topic<W extends DemoWorld> {
  readonly open: (seed: number) => Promise<W>
  readonly tour: readonly TourStep<W>[]
}
