/** Replaces core's tracing, because a browser has no `diagnostics_channel` and so no subscriber. */

export const hasTracer = (): boolean => false
export const traceCall = (_call: unknown, _defaults: unknown, perform: () => unknown): unknown => perform()
export const traceLockWait = (wait: () => Promise<void>): Promise<void> => wait()
export const withTraces = <T>(sessions: T): T => sessions
