/** The formats of stored data that this version writes (docs/internals/formats.md). */

/**
 * A new store starts in the format `first`. In `newest`, arrays merge by element and the later write wins. A directory
 * in the format `split` has the same records, but stores large ones in two parts, which no peer or backup sees.
 */
export const FORMATS = { first: 4, newest: 5, split: 6 } as const
