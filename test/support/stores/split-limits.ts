/** With these limits, a directory splits the row of every session, however small, and sweeps after a few writes. */
export const SPLIT_LIMITS = { minBodyBytes: 100, minSweepBytes: 1 } as const

/** True if `split-every-row.ts` gives these limits to all directories. */
export const SPLITS_EVERY_ROW = process.env.SOJOURN_ROWS === 'split'
