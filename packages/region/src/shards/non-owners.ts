/**
 * Decides which processes run shards. The others are guests, which only make calls: commands while an app runs, and
 * processes whose settings are not those of the region (ADR 44), or that cannot read its format (ADR 48). Each process
 * decides alone, from the same roster.
 */
import { type Clock, FORMATS, type Member, type Roster, SojournError } from '@sojourn/core/internal'
import type { FormatHost } from '@sojourn/replica'
import type { RegionHost } from '../host.js'
import type { RegionSettings } from '../options.js'
import {
  conflictOf,
  differences,
  type Fingerprints,
  fingerprintsIn,
  fingerprintsOf,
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
    const fingerprints = fingerprintsIn(member)
    if (fingerprints?.role !== 'app') continue
    const group = groups.find((each) => differences(each.fingerprints, fingerprints).length === 0)
    if (group) group.ids.push(member.id)
    else groups.push({ fingerprints, ids: [member.id] })
  }
  return groups
}

/**
 * The processes whose settings are those of the region: those that run the most shards, or else have set the most
 * options. A larger group replaces them, so that the last process of a rolling restart does not get all shards.
 */
const leadingGroupIn = ({ members, owners }: Roster, needsSecret: boolean): Group | undefined => {
  const shardsOf = ({ ids }: Group) => owners.filter((owner) => owner && ids.includes(owner.id)).length
  const optionsOf = ({ fingerprints }: Group) => differences(fingerprints, {}).length
  const [first, ...others] = groupsOf(members).sort((a, b) => shardsOf(b) - shardsOf(a) || optionsOf(b) - optionsOf(a))
  if (first === undefined || owners.length === 1) return first
  return others
    .filter(({ fingerprints }) => conflictOf(fingerprints, first.fingerprints, needsSecret) === undefined)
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

export class NonOwners implements FormatHost {
  /** The fingerprints of this process's settings. */
  readonly fingerprints: Fingerprints
  /** The members of the last roster, with their fingerprints. */
  members: readonly Member[] = []
  /** True for a command that gives an app time to restart, before it takes its shards. */
  readonly #awaitsRestart: boolean
  readonly #needsSecret: boolean
  readonly #clock: Clock
  readonly #failed: (error: unknown) => void
  /** The settings of the region, if they differ from those of this process. */
  #others: Fingerprints | undefined
  /** When to report the difference, monotonic. Infinite once it was reported. */
  #reportAt: number | undefined
  /** True if a shard has the newest format. */
  #hasNewestFormat = false
  /** When a roster last had an app, monotonic. */
  #appSeenAt = Number.NEGATIVE_INFINITY

  /** @param needsSecret true if the processes authenticate each other by their secret */
  constructor(settings: RegionSettings, host: RegionHost, needsSecret: boolean, failed: (error: unknown) => void) {
    this.fingerprints = fingerprintsOf(settings.shared, host.isCommand === true)
    this.#awaitsRestart = host.visit !== undefined
    this.#needsSecret = needsSecret
    this.#clock = settings.clock
    this.#failed = failed
  }

  /** @param listed as the storage has it, with marks */
  rolesIn(listed: Roster): Roles {
    this.members = listed.members
    const leading = leadingGroupIn(listed, this.#needsSecret)
    const hasApp = this.#hasApp(listed)
    const runs = (member: Member) =>
      isCommand(member) ? !hasApp : fingerprintsIn(member) === undefined || leading?.ids.includes(member.id) === true
    const isApp = this.fingerprints.role === 'app'
    const differs = isApp && leading !== undefined && differences(this.fingerprints, leading.fingerprints).length > 0
    this.#noteDifference(differs ? leading.fingerprints : undefined)
    const among = (isMember: (member: Member) => boolean, isOwner = isMember): Roster => ({
      members: listed.members.filter(isMember).map(withoutFingerprints),
      owners: listed.owners.map((owner) => (owner && isOwner(owner) ? withoutFingerprints(owner) : undefined)),
    })
    return {
      // The calls of an app wait until a command has given its shards away.
      roster: among(
        () => true,
        (owner) => !(isApp && isCommand(owner)),
      ),
      runners: among((member) => runs(member) && !(this.#hasNewestFormat && formatOf(member) === undefined)),
      isNonOwner: isApp ? differs : hasApp,
    }
  }

  #hasApp({ members }: Roster): boolean {
    if (members.every(isCommand)) return this.#awaitsRestart && this.#clock.monotonic() < this.#appSeenAt + RESTART_MS
    this.#appSeenAt = this.#clock.monotonic()
    return true
  }

  obstacle(): string | undefined {
    // A command knows neither the peers of the app nor its `maxFormat`.
    if (this.fingerprints.role === 'command') return 'a command runs the region'
    const behind = this.members.find((member) => (formatOf(member) ?? 0) < FORMATS.newest)
    if (behind === undefined) return undefined
    return `process ${behind.id} ${formatOf(behind) ? 'has a lower maxFormat' : 'runs an earlier version'}`
  }

  reached(): void {
    this.#hasNewestFormat = true
  }

  #noteDifference(others: Fingerprints | undefined): void {
    this.#others = others
    this.#reportAt = others && (this.#reportAt ?? this.#clock.monotonic() + REPORT_AFTER_MS)
    if (others === undefined || this.#clock.monotonic() < this.#reportAt!) return
    this.#reportAt = Number.POSITIVE_INFINITY
    const text = `other processes of the region have other values for ${differences(this.fingerprints, others).join(', ')}. Their values apply, and this process runs no shard. Set the same in all processes`
    this.#failed(new SojournError('OPTIONS_DIFFER', text))
  }

  /** The reason why this process cannot be even a guest, by the last roster. */
  get refusal(): SojournError | undefined {
    const option = this.#others && conflictOf(this.fingerprints, this.#others, this.#needsSecret)
    return option && new SojournError('INVALID_OPTION', `${option}: ${CONFLICTS[option]}`, { option })
  }
}
