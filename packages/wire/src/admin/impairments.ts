/** The reasons why a ready server sends its clients to another one. `replica/shard-probe.ts` decides on them. */

const STALENESS_TEXTS = {
  refused: 'all its peers have refused it since its start. Correct the error of its links',
  empty: 'it has started empty, and has had no link since',
  'lost-rows': 'it has lost a part of its store, and has had no link since its start',
}

const TEXTS = {
  ...STALENESS_TEXTS,
  quorum: 'it reaches too few regions for its default consistency levels',
  full: 'its storage is full, or has been within the last minute',
}

export type Impairment = keyof typeof TEXTS

/** True if the impairment is a lack of sessions or logouts. */
export const isStaleness = (impairment: string): boolean => Object.hasOwn(STALENESS_TEXTS, impairment)

/** Returns the explanation of an impairment, or its name if it comes from a later version. */
export const impairmentText = (impairment: string): string =>
  Object.hasOwn(TEXTS, impairment) ? TEXTS[impairment as Impairment] : impairment
