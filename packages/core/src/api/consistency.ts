/**
 * What a call can demand of other regions: a consistency level, or a write that its read must include. The functions are
 * pure. They say how many regions a call needs, and whether enough have answered; the replica sends the requests.
 */
import { invalidOption, SojournError } from '../base/errors/errors.js'
import { formatValue, quotedList } from '../base/errors/wording.js'
import { secretOption, textRule } from '../base/options/option-rules.js'
import type { OptionRule } from '../base/options/options.js'
import type { FeedId } from '../crdt/record/clocks.js'

/** How many regions must store a write or answer a read, including this one. */
export type Level = 'local' | 'majority' | 'all' | number

export const isAboveLocal = (level: Level): boolean => level !== 'local' && level !== 1

/** Returns how many of the cluster's `members` (its regions) a level needs. @throws INVALID_OPTION */
export const regionsNeeded = (level: Level, members: number, option: string): number => {
  if (level === 'local') return 1
  if (level === 'majority') return Math.floor(members / 2) + 1
  if (level === 'all') return members
  if (Number.isInteger(level) && level >= 1 && level <= members) return level
  const allowed = `'local', 'majority', 'all', or a number of regions from 1 to ${members}`
  throw invalidOption(option, `is ${formatValue(level)}; give ${allowed}`)
}

/** The answers that a quorum read or write has received so far. Immutable. */
export interface QuorumTally {
  /** The number of regions that must answer. */
  readonly need: number
  /** The regions that answered, without duplicates, starting with this one. */
  readonly answered: readonly string[]
  /** The regions that can no longer answer. */
  readonly failed: readonly string[]
  /** The number of regions in the cluster. */
  readonly members: number
}

/** The longest wait for a record before a write, whatever the call's timeout, because a logout may be waiting behind it. */
export const MAX_PRIOR_READ_MS = 2_000

/** The quorum read that precedes a write. Its outcome is set before the write is decided. */
export interface PriorRead {
  missed: MissedRead | undefined
}

/** A prior read that too few regions have answered. */
export interface MissedRead {
  /** The key of the session. */
  readonly key: string
  readonly tally: QuorumTally
  /** The rest of the call's timeout. */
  readonly remainingMs: number
}

/** `open`: keep waiting. `met`: enough regions have answered. `unmet`: too few regions are left to answer. */
export type QuorumVerdict = 'open' | 'met' | 'unmet'

/** @param isCorrupt true if this region's record cannot be read, so that only others count */
export const startTally = (need: number, members: number, self: string, isCorrupt = false): QuorumTally => ({
  need,
  members,
  answered: isCorrupt ? [] : [self],
  failed: isCorrupt ? [self] : [],
})

/** Counts the answer of a region. Repeated answers are ignored. */
export const withAnswer = (tally: QuorumTally, region: string): QuorumTally =>
  tally.answered.includes(region)
    ? tally
    : { ...tally, answered: [...tally.answered, region], failed: tally.failed.filter((r) => r !== region) }

export const withFailure = (tally: QuorumTally, region: string): QuorumTally =>
  tally.answered.includes(region) || tally.failed.includes(region)
    ? tally
    : { ...tally, failed: [...tally.failed, region] }

export const verdictOf = (tally: QuorumTally): QuorumVerdict =>
  tally.answered.length >= tally.need ? 'met' : tally.members - tally.failed.length < tally.need ? 'unmet' : 'open'

const describeTally = ({ need, answered, failed, members }: QuorumTally, isWrite: boolean): string => {
  const answers = `${answered.length} of the ${need} regions needed answered in time (${quotedList(answered)})`
  if (isWrite) return `${answers}. The write is stored here and will spread`
  if (failed.length === 0) return answers
  // A read gives up as soon as its quorum is impossible, so a region without an answer may be healthy.
  const isComplete = answered.length + failed.length === members
  const summary = isComplete ? answers : `the read needs ${need} of the ${members} regions`
  return `${summary}. Out of reach, or unable to read the session: ${quotedList(failed)}`
}

const CHECK_LINKS = 'Check the links with `sojourn status`, with --location for an embedded region'

const detailsOf = ({ need, answered }: QuorumTally) => ({ need, got: answered.length, regions: answered })

/**
 * Builds the QUORUM_UNMET error.
 * @param isWrite true for a write, which is durable in this region despite the error
 * @param result the result of the write; if it is a session, it is attached to the error
 */
export const quorumUnmet = (tally: QuorumTally, isWrite: boolean, result?: unknown): SojournError =>
  new SojournError('QUORUM_UNMET', `${describeTally(tally, isWrite)}. ${CHECK_LINKS}`, {
    ...detailsOf(tally),
    mayHaveApplied: isWrite,
    session: typeof result === 'object' ? result : undefined,
  })

/**
 * Builds the QUORUM_UNMET error of a read with `after`, whose caller has asked for no quorum.
 * @param writer the region of the missing write, if it is known
 * @param timeoutMs becomes the error's `limit` if a linked region has not answered
 */
export const writeNotArrived = (tally: QuorumTally, writer: string | undefined, timeoutMs: number): SojournError => {
  const hasSilentPeer = tally.answered.length + tally.failed.length < tally.members
  const source = writer === undefined ? 'a region that may have it' : `its region "${writer}"`
  return new SojournError(
    'QUORUM_UNMET',
    `the last write that the caller has seen (\`follow\` or \`after\`) has not arrived here, and ${source} did not answer. ${CHECK_LINKS}`,
    { ...detailsOf(tally), need: tally.members, mayHaveApplied: false, ...(hasSilentPeer && { limit: timeoutMs }) },
  )
}

/** Builds the QUORUM_UNMET error of a read whose id is unknown here, while a linked region does not answer. */
export const idNotConfirmed = ({ region, members }: { region: string; members: number }, timeoutMs: number) =>
  new SojournError(
    'QUORUM_UNMET',
    `the session is not in this region, and a linked region that may have it did not answer, or too many reads wait for it (limits.maxPendingQuorums). ${CHECK_LINKS}`,
    { ...detailsOf(startTally(members, members, region)), mayHaveApplied: false, limit: timeoutMs },
  )

const LEVELS: readonly Level[] = ['local', 'majority', 'all']

/** Checks only the form. `regionsNeeded` checks that enough regions exist. */
const isLevel = (value: unknown): value is Level =>
  LEVELS.includes(value as Level) || (Number.isSafeInteger(value) && (value as number) >= 1)

export const LEVEL_RULE: OptionRule<Level, Level> = {
  allowed: "'local', 'majority', 'all', or a number of regions, 1 or more",
  allowedText: 'local, majority, all, or a number of regions',
  type: 'Level',
  kind: 'level',
  takes: isLevel,
  words: LEVELS.map(String),
}

// A write position names a commit by its feed (the sequence of one store's writes) and its number there. A cookie can
// carry it as a token, so that a read in another region can wait for that write. The public API calls this token
// `written`.

const TOKEN_PATTERN = /^([0-9a-f]{32})\.([0-9a-z]{1,11})$/

export const isPositionToken = (text: string): boolean => TOKEN_PATTERN.test(text)

/** The option rule for position tokens. Errors do not show the value, because it may be an id. */
export const WRITE_POSITION_RULE = secretOption(textRule('the `written` of a session', isPositionToken))

/**
 * Stands for the write that issued an id, whose position is unknown. A read with it makes the region ask its peers about
 * the id.
 */
export const UNKNOWN_WRITE = `${'0'.repeat(32)}.1`

/** A commit, named by the feed of the store that made it and its sequence number there. */
export interface WritePosition {
  readonly feed: FeedId
  readonly sequence: number
}

/** @example formatWritePosition({ feed, sequence: 71 }) // '0f3c….1z' */
export const formatWritePosition = ({ feed, sequence }: WritePosition): string => `${feed}.${sequence.toString(36)}`

/** @throws INVALID_OPTION */
export const parseWritePosition = (token: string): WritePosition => {
  const [, feed, digits] = TOKEN_PATTERN.exec(token) ?? []
  const sequence = Number.parseInt(digits ?? '', 36)
  if (feed === undefined || !Number.isSafeInteger(sequence))
    throw invalidOption('after', `is not valid; give ${WRITE_POSITION_RULE.allowed}`)
  return { feed, sequence }
}

/** True if a session read at `written` includes the write `after`. Only tokens of the same feed can be compared. */
export const includesWrite = (written: string, after: string): boolean => {
  const [, feed, digits = ''] = TOKEN_PATTERN.exec(written) ?? []
  const [, wantedFeed, wantedDigits = ''] = TOKEN_PATTERN.exec(after) ?? []
  return feed !== undefined && feed === wantedFeed && Number.parseInt(digits, 36) >= Number.parseInt(wantedDigits, 36)
}
