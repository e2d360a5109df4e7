/**
 * Decides which processes run shards. The others are guests, which only make calls: commands while an app runs, and
 * processes whose settings are not those of the region (ADR 44), or that cannot read its format (ADR 48). Each process
 * decides alone, from the same roster.
 */
import { type Clock, FORMATS, type Member, type Roster, SojournError } from '@sojourn/core/internal'
import type { FormatHost } from '@sojourn/replica'
import {
  conflictOf,
  differences,
  type Fingerprints,
  fingerprintsIn,
  formatOf,
  withoutFingerprints,
} from './fingerprints.js'

/** A roster, and what follows from the settings of its members. */
export interface Roles {
  readonly roster: Roster
  /** The roster without the guests, whose shards count as free. */
  readonly runners: Roster
  /** True if this process is one. */
  readonly isNonOwner: boolean
}

/** Processes with the same settings. */
interface Group {
  readonly fingerprints: Fingerprints
  readonly ids: string[]
}

const isCommand = (member: Member | undefined): boolean =>
  member !== undefined && fingerprintsIn(member)?.role === 'command'

const groupsOf = (members: readonly Member[]): Group[] => {
  const groups: Group[] = []
  for (const member of members) {
    const marks = fingerprintsIn(member)
    if (marks?.role !== 'app') continue
    const group = groups.find((each) => differences(each.fingerprints, marks).length === 0)
    if (group) group.ids.push(member.id)
    else groups.push({ fingerprints: marks, ids: [member.id] })
  }
  return groups
}

/**
 * The processes whose settings are those of the region: those that run the most shards, or else have set the most
 * options. A larger group replaces them, so that the last process of a rolling restart does not get all shards.
 */
const rulingIn = ({ members, owners }: Roster, needsSecret: boolean): Group | undefined => {
  const shardsOf = ({ ids }: Group) => owners.filter((owner) => owner && ids.includes(owner.id)).length
  const optionsOf = ({ fingerprints: marks }: Group) => differences(marks, {}).length
  const [first, ...others] = groupsOf(members).sort((a, b) => shardsOf(b) - shardsOf(a) || optionsOf(b) - optionsOf(a))
  if (first === undefined || owners.length === 1) return first
  return others
    .filter(({ fingerprints: marks }) => conflictOf(marks, first.fingerprints, needsSecret) === undefined)
    .reduce((largest, group) => (group.ids.length > largest.ids.length ? group : largest), first)
}

const CONFLICTS = {
  secret:
    'differs from that of the running processes of the region. To rotate it, first give them the new one as acceptedSecret',
  subjectKey:
    'differs from that of the running processes of the region, and must never change. Its default is the secret: to rotate that, set subjectKey to the old secret',
  encryption: 'is set in some processes of the region and not in others. Give all the same keys',
} as const

/** A guest is reported after this time, when the app has its listeners and a passing difference is over. */
const REPORT_AFTER_MS = 2_000

/** How long an app may take to restart. */
const RESTART_MS = 5_000

export interface NonOwnersOptions {
  /** Those of this process. */
  readonly fingerprints: Fingerprints
  /** True if the processes recognise each other by their secret. */
  readonly needsSecret: boolean
  /** True for a command that gives an app time to restart, before it takes its shards. */
  readonly isPatient?: boolean
  readonly clock: Clock
  readonly failed: (error: unknown) => void
}

export class NonOwners implements FormatHost {
  readonly #options: NonOwnersOptions
  /** The settings of the region, if they differ from those of this process. */
  #others: Fingerprints | undefined
  /** When to report the difference, monotonic. Infinite once it was reported. */
  #reportAt: number | undefined
  #members: readonly Member[] = []
  /** True if a shard has the newest format. */
  #isReached = false
  /** When a roster last had an app, monotonic. */
  #appSeenAt = Number.NEGATIVE_INFINITY

  constructor(options: NonOwnersOptions) {
    this.#options = options
  }

  /** @param listed as the storage has it, with marks */
  rolesIn(listed: Roster): Roles {
    const { fingerprints: marks, needsSecret } = this.#options
    this.#members = listed.members
    const ruling = rulingIn(listed, needsSecret)
    const hasApp = this.#hasApp(listed)
    const runs = (member: Member) =>
      isCommand(member) ? !hasApp : fingerprintsIn(member) === undefined || ruling?.ids.includes(member.id) === true
    const differs = marks.role === 'app' && ruling !== undefined && differences(marks, ruling.fingerprints).length > 0
    this.#noteDifference(differs ? ruling.fingerprints : undefined)
    const among = (isMember: (member: Member) => boolean, isOwner = isMember): Roster => ({
      members: listed.members.filter(isMember).map(withoutFingerprints),
      owners: listed.owners.map((owner) => (owner && isOwner(owner) ? withoutFingerprints(owner) : undefined)),
    })
    const isApp = marks.role === 'app'
    return {
      // The calls of an app wait until a command has given its shards away.
      roster: among(
        () => true,
        (owner) => !(isApp && isCommand(owner)),
      ),
      runners: among((member) => runs(member) && !(this.#isReached && formatOf(member) === undefined)),
      isNonOwner: isApp ? differs : hasApp,
    }
  }

  #hasApp({ members }: Roster): boolean {
    const { isPatient, clock } = this.#options
    if (members.every(isCommand)) return isPatient === true && clock.monotonic() < this.#appSeenAt + RESTART_MS
    this.#appSeenAt = clock.monotonic()
    return true
  }

  /** Those of the last roster, with marks. */
  get members(): readonly Member[] {
    return this.#members
  }

  obstacle(): string | undefined {
    // A command knows neither the peers of the app nor its `maxFormat`.
    if (this.#options.fingerprints.role === 'command') return 'a command runs the region'
    const behind = this.#members.find((member) => (formatOf(member) ?? 0) < FORMATS.newest)
    if (behind === undefined) return undefined
    return `process ${behind.id} ${formatOf(behind) ? 'has a lower maxFormat' : 'runs an earlier version'}`
  }

  reached(): void {
    this.#isReached = true
  }

  #noteDifference(others: Fingerprints | undefined): void {
    const { fingerprints: marks, clock, failed } = this.#options
    this.#others = others
    this.#reportAt = others && (this.#reportAt ?? clock.monotonic() + REPORT_AFTER_MS)
    if (others === undefined || clock.monotonic() < this.#reportAt!) return
    this.#reportAt = Number.POSITIVE_INFINITY
    const text = `other processes of the region have other values for ${differences(marks, others).join(', ')}. Their values apply, and this process runs no shard. Set the same in all processes`
    failed(new SojournError('OPTIONS_DIFFER', text))
  }

  /** The reason why this process cannot be even a guest, by the last roster. */
  get refusal(): SojournError | undefined {
    const { fingerprints: marks, needsSecret } = this.#options
    const option = this.#others && conflictOf(marks, this.#others, needsSecret)
    return option && new SojournError('INVALID_OPTION', `${option}: ${CONFLICTS[option]}`, { option })
  }
}
