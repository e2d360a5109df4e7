/**
 * Tracks whether the processes of a region in a database can call each other, which the roster does not show (ADR 71).
 * Each process *greets* every other one, until that one is ready for shards, and again after a failed call. It
 * also repeats that once a lease period, which is how it learns that nobody can call it.
 *
 * - A process calls only those whose roster lists it. A copy of a database lists the processes of the original.
 * - A process without shards takes none while calls to or from an owner fail, and gets none until it has warmed up.
 * - If owners lose contact, the smaller side gives up its shards, and in a tie the one with the higher id.
 */
import {
  backoffMs,
  type Clock,
  isSojournError,
  type Member,
  type Roster,
  SojournError,
  Task,
} from '@sojourn/core/internal'
import { MAX_LEASE_FACTOR } from '../shards/lease-length.js'
import type { Roles } from '../shards/non-owners.js'

export interface Greeting {
  /** The id of the sender. */
  readonly lists: string
  /** Earlier versions omit this, and answer only whether their roster lists the sender. */
  readonly greets?: boolean
  /** True if the sender has begun to stop (`shards/drains.ts`). Earlier versions ignore it. */
  readonly isDraining?: boolean
}

interface GreetingAnswer {
  readonly id: string
  readonly isListed: boolean
  /** True if the answering process has reached the sender. */
  readonly reaches: boolean
  readonly isReady: boolean
  /** True if its calls to the sender have failed for long. */
  readonly isCutOff?: boolean
}

interface Contact {
  readonly member: Member
  readonly task: Task
  readonly listedAt: number
  /** Set until the first greeting is answered, or has failed. */
  greeted: Promise<void> | undefined
  answer: GreetingAnswer | undefined
  /** Set from a failed call or greeting until the next answer. */
  failedSince: number | undefined
  /** The time since which its calls to this process have failed, once it has said so. */
  missesUsSince?: number | undefined
  ownedAt: number
}

export interface ContactsOptions {
  readonly id: string
  readonly leaseMs: number
  readonly clock: Clock
  readonly greet: (member: Member, greeting: Greeting, signal: AbortSignal) => Promise<unknown>
  readonly onChange: () => void
  readonly onError: (error: unknown) => void
}

const MIN_PAUSE_MS = 10
const MAX_PAUSE_MS = 500
const MAX_FORMER_ANSWERS = 64
/** Greetings in both directions usually take less than this. */
const GREETING_MS = 1_000
/** Owners give no shard to a process that is younger than this, or than {@link WARM_UP_LEASES} if that is less. */
const MAX_WARM_UP_MS = 6_000
/** The following times are in periods of `processes.lease`. */
const WARM_UP_LEASES = 2
/** A process counts as an owner for this long after its last shard, which it may be about to reopen. */
const OWNER_LEASES = 2
/** A dead process has left the roster by then, so one that is still listed is alive and out of reach. */
const CUT_OFF_LEASES = MAX_LEASE_FACTOR + 1
/** A smaller side has given its shards up by then. If both sides think that they are larger, the ids decide. */
const DEADLOCK_LEASES = CUT_OFF_LEASES + 3

export class Contacts {
  readonly #options: ContactsOptions
  readonly #startedAt: number
  readonly #contacts = new Map<string, Contact>()
  /** The answers of processes that have left the roster, oldest first. A slow one may be back in a moment. */
  readonly #formerAnswers = new Map<string, GreetingAnswer | undefined>()
  /** The processes whose role lets them run shards. */
  #eligible: readonly Member[] = []
  #updatedAt = 0
  #hasShards = false
  #isReady = false
  #isReported = false
  #isClosed = false

  constructor(options: ContactsOptions) {
    this.#options = options
    this.#startedAt = options.clock.monotonic()
  }

  #leasesSince(time = this.#options.clock.monotonic()): number {
    return (this.#options.clock.monotonic() - time) / this.#options.leaseMs
  }

  /** Greets the new processes of a roster, and narrows its roles to the processes that are ready for shards. */
  narrow(roles: Roles): Roles {
    const { roster, eligible, isNonOwner } = roles
    const { id, leaseMs, onError } = this.#options
    this.#update(roster)
    this.#eligible = eligible.members
    const mustYield = this.#mustYield
    const isWarm = this.#leasesSince(this.#startedAt) >= Math.min(WARM_UP_LEASES, MAX_WARM_UP_MS / leaseMs)
    this.#isReady = !mustYield && (this.#hasShards || isWarm)
    // A process that has just died is out of reach, too, but then leaves the roster.
    const lasting = this.#separatedOwners.find(({ listedAt }) => this.#leasesSince(listedAt) > OWNER_LEASES + 1)
    if (lasting && !this.#isReported) onError(new SojournError('UNAVAILABLE', this.#describe(lasting)))
    this.#isReported = lasting !== undefined
    const isReady = (member: Member | undefined) =>
      member?.id === id ? this.#isReady : isReadyContact(this.#contacts.get(member?.id ?? ''))
    const owners = eligible.owners.map((owner) => (isReady(owner) ? owner : undefined))
    return {
      ...roles,
      eligible: { members: eligible.members.filter(isReady), owners },
      isNonOwner: isNonOwner || mustYield,
    }
  }

  #update({ members, owners }: Roster): void {
    const { id, clock } = this.#options
    const now = clock.monotonic()
    this.#updatedAt = now
    const listed = new Map([...members, ...owners].flatMap((member) => (member ? [[member.id, member]] : [])))
    for (const [otherId, { task, answer }] of this.#contacts) {
      if (listed.has(otherId)) continue
      task.close()
      this.#contacts.delete(otherId)
      if (this.#formerAnswers.set(otherId, answer).size > MAX_FORMER_ANSWERS)
        this.#formerAnswers.delete(this.#formerAnswers.keys().next().value!)
    }
    for (const member of listed.values()) {
      if (member.id === id || this.#contacts.has(member.id) || this.#isClosed) continue
      const answer = this.#formerAnswers.get(member.id)
      const times = { listedAt: now, failedSince: now, ownedAt: Number.NEGATIVE_INFINITY }
      const contact: Contact = { member, task: new Task(clock), greeted: undefined, answer, ...times }
      this.#contacts.set(member.id, contact)
      contact.greeted = this.#greet(contact)
    }
    for (const contact of this.#contacts.values()) {
      if (owners.some((owner) => owner?.id === contact.member.id)) contact.ownedAt = now
      if (contact.answer && this.#isCutOff(contact)) contact.answer = { ...contact.answer, reaches: false }
    }
    this.#hasShards = owners.some((owner) => owner?.id === id)
  }

  #isCutOff({ failedSince }: Contact): boolean {
    return this.#leasesSince(failedSince) > CUT_OFF_LEASES
  }

  /** For how many lease periods calls have failed in one direction or the other. */
  #leasesApart({ failedSince, missesUsSince }: Contact): number {
    return Math.max(this.#leasesSince(failedSince), this.#leasesSince(missesUsSince))
  }

  get #owners(): Contact[] {
    return [...this.#contacts.values()].filter(({ ownedAt }) => this.#leasesSince(ownedAt) < OWNER_LEASES)
  }

  /** The processes that are ready for the free shards before this one, or whose first answer may say so. */
  get #successors(): Contact[] {
    if (this.#isReady) return []
    return this.#eligible.flatMap(({ id }) => {
      const contact = this.#contacts.get(id)
      const isSuccessor = contact?.greeted ? this.#isNew(contact) : this.isReached(id) && contact!.answer?.isReady
      return isSuccessor ? contact! : []
    })
  }

  /** The owners, or else successors, with which this process cannot work. With shards, only a long failure counts. */
  get #separatedOwners(): Contact[] {
    const owners = this.#owners
    if (this.#hasShards) return owners.filter((contact) => this.#leasesApart(contact) >= CUT_OFF_LEASES)
    return (owners.length > 0 ? owners : this.#successors).filter(({ answer }) => !(answer?.isListed && answer.reaches))
  }

  #isDeadlocked(contact: Contact): boolean {
    return contact.ownedAt === this.#updatedAt && this.#leasesApart(contact) > DEADLOCK_LEASES
  }

  get #mustYield(): boolean {
    const separated = this.#separatedOwners
    if (separated.length === 0 || !this.#hasShards) return separated.length > 0
    const ownSide = 1 + this.#owners.length - separated.length
    const outranks = (other: Contact) =>
      other.member.id < this.#options.id && (ownSide === separated.length || this.#isDeadlocked(other))
    return ownSide < separated.length || separated.some(outranks)
  }

  /** Says why this process cannot serve all sessions, or run shards. Undefined if it can, or will in a moment. */
  get obstacle(): string | undefined {
    const mustYield = this.#mustYield
    const contact = this.#separatedOwners.find((other) => (mustYield ? !this.#isNew(other) : this.#isDeadlocked(other)))
    return contact && this.#describe(contact)
  }

  #describe({ member, answer, failedSince }: Contact): string {
    const owner = `the process at ${member.address}, which runs shards`
    if (failedSince !== undefined)
      return `cannot reach ${owner}. Open the network between them, or set its processes.host or processes.advertise`
    if (!answer!.isListed) return `${owner}, does not list this one. It may use a copy of the database`
    return `${owner}, cannot reach this one. If that lasts, open the network between them, or set processes.host or processes.advertise`
  }

  #isNew({ listedAt }: Contact): boolean {
    return this.#options.clock.monotonic() - listedAt < GREETING_MS
  }

  /** True while an owner has not replied, uses another database, or may still call back. */
  get isGreeting(): boolean {
    return this.#separatedOwners.some(
      (contact) => contact.greeted !== undefined || contact.answer?.isListed === false || this.#isNew(contact),
    )
  }

  async #greet(contact: Contact, attempt = 1): Promise<void> {
    const { id, leaseMs, clock, greet, onChange } = this.#options
    const { member, task } = contact
    const before = JSON.stringify([contact.answer, contact.failedSince])
    const greeting = greet(member, { lists: id, greets: true }, task.signal)
    const answer = answerIn(member.id, await task.track(greeting).catch((error: unknown) => error))
    if (task.isClosed) return
    contact.greeted = undefined
    // Another process may listen at that address by now.
    const isAnswered = answer?.id === member.id
    if (isAnswered) {
      contact.answer = answer
      contact.failedSince = undefined
      const cutOffAt = clock.monotonic() - CUT_OFF_LEASES * leaseMs
      contact.missesUsSince = answer.isCutOff ? (contact.missesUsSince ?? cutOffAt) : undefined
    } else contact.failedSince ??= clock.monotonic()
    if (isReadyContact(contact)) task.after(leaseMs, () => this.#greet(contact))
    else task.after(backoffMs(attempt, MIN_PAUSE_MS, MAX_PAUSE_MS), () => this.#greet(contact, attempt + 1))
    if (before !== JSON.stringify([contact.answer, contact.failedSince])) onChange()
  }

  /** @param isListed true if this process's roster lists the sender */
  answer({ lists }: Greeting, isListed: boolean): GreetingAnswer {
    const contact = this.#contacts.get(lists)
    const isCutOff = contact !== undefined && this.#isCutOff(contact)
    const reaches = contact?.answer !== undefined && !isCutOff
    return { id: this.#options.id, isListed, reaches, isReady: this.#isReady, isCutOff }
  }

  /** Greets a process again after a failed call. */
  doubt(id: string): void {
    const contact = this.#contacts.get(id)
    if (contact === undefined || contact.failedSince !== undefined) return
    contact.failedSince = this.#options.clock.monotonic()
    if (!contact.task.isBusy) contact.task.after(0, () => this.#greet(contact))
  }

  /** Records that a connection to a process has opened. */
  confirm(id: string): void {
    const contact = this.#contacts.get(id)
    if (contact?.answer) contact.failedSince = undefined
  }

  isReached(id: string): boolean {
    return this.#contacts.has(id) && this.#contacts.get(id)!.failedSince === undefined
  }

  /** True if a process is still listed although calls to it have failed for longer than any lease. */
  isOutOfReach(id: string): boolean {
    const contact = this.#contacts.get(id)
    return contact !== undefined && this.#isCutOff(contact)
  }

  mayCall(id: string): boolean {
    return this.#contacts.get(id)?.answer?.isListed === true
  }

  /** Waits for the first greeting. @throws CONNECTION_LOST unless this process may then call the other one */
  async checkCallable({ id, address }: Member): Promise<void> {
    await this.#contacts.get(id)?.greeted
    if (!this.mayCall(id))
      throw new SojournError('CONNECTION_LOST', `the process at ${address} does not answer as one of the region`)
  }

  close(): void {
    this.#isClosed = true
    for (const { task } of this.#contacts.values()) task.close()
  }
}

const isReadyContact = (contact: Contact | undefined): boolean => {
  const { isListed, reaches, isReady } = contact?.answer ?? {}
  return contact?.failedSince === undefined && isListed === true && reaches === true && isReady === true
}

/** Interprets the reply to a greeting, or its error. Returns undefined if the process was not reached. */
const answerIn = (id: string, reply: unknown): GreetingAnswer | undefined => {
  const ofEarlierVersion = (isListed: boolean) => ({ id, isListed, reaches: true, isReady: true })
  if (typeof reply === 'boolean') return ofEarlierVersion(reply)
  if (!(reply instanceof Error)) return reply as GreetingAnswer | undefined
  if (!isSojournError(reply) || /^(CONNECTION_LOST|LINK_)/.test(reply.code)) return undefined
  // A process with another secret refuses calls by itself, with an error that names the cause.
  if (reply.code === 'TOKEN_REFUSED') return { id, isListed: true, reaches: false, isReady: false }
  // Versions without this request answer with an error.
  return ofEarlierVersion(true)
}
