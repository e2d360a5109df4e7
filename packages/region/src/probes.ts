/** The places where a region can be measured. They cost nothing while nobody does. */
import type { Call } from '@sojourn/core/internal'

export type DiskWork = 'append' | 'sync' | 'rows'

export interface Probes {
  /** Makes each call of the session API. */
  meter: { time(call: Call, perform: (call: Call) => unknown): unknown } | undefined
  /** Called after each journal append, sync and batch of rows. */
  wrote: ((what: DiskWork, seconds: number, ok: boolean) => void) | undefined
  /** Called when the region has closed. */
  readonly closed: (() => void)[]
}
