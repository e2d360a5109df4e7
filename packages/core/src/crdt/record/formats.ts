/** The formats of stored data that this version writes (docs/internals/formats.md). */

/** The format of records, journals, links and backups. Records of the formats 3 and 4 are a subset of it. */
export const STORE_FORMAT = 5
/** A directory in this format has the same records, but stores large ones in two parts, which no peer or backup sees. */
export const SPLIT_FORMAT = 6
