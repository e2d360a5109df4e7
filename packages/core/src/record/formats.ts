/** The formats of stored data that this version writes (docs/internals/formats.md). */

/** A new store starts in the format `first`. In `newest`, arrays merge by element and the later write wins. */
export const FORMATS = { first: 4, newest: 5 } as const
