/** Replaces core's tracing, because a browser has no `diagnostics_channel` and so no subscriber. */

export const hasTracer = (): boolean => false
export const traceCall = (_operation: string, perform: () => unknown): unknown => perform()
export const withTraces = <T>(sessions: T): T => sessions
