/** Replaces core's registry of open regions, because the demo has no framework adapter that would share one. */

export const openShared = <T>(_kind: string, _options: unknown, open: () => T): T => open()
export const callOpener = undefined
export const closeShared = undefined
export const isShared = undefined
