/**
 * Tracks whether the processes of a region in a database can call each other (ADR 71).
 *
 * The *roster* (the database's list of processes and of the shards' owners) shows only that a process reaches the
 * database. A process behind a firewall is listed like any other, and would take shards that nobody can call. So each
 * process *greets* every other one: quickly until that one is ready for shards, and again after a failed call. After
 * that, it greets once in each lease period, because only the answers can tell it that nobody can call it.
 *
 * The answers decide three things:
 * - A process calls only those whose roster lists it. Otherwise, a process on a copy of the database would call the
 *   processes of the original, which the copy still lists.
 * - A process without shards takes none while calls to or from an owner fail. It is given none until it has warmed up.
 * - If owners lose contact, the smaller side *yields*: it gives up its shards. In a tie, the higher id yields.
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

/** A request that asks another process whether its roster lists the sender. */
export interface Greeting {
  /** The id of the sender. The name asks: does your roster list this id? */
  readonly lists: string
  /** Asks for a full {@link GreetingAnswer}. Earlier versions omit it, and answer only whether they list the sender. */
  readonly greets?: boolean
  /** True if the sender has begun to stop (`shards/drains.ts`). Earlier versions ignore it. */
  readonly isDraining?: boolean
}

/** The view that the answering process has of itself and of the sender. */
interface GreetingAnswer {
  readonly id: string
  /** True if its roster lists the sender. */
  readonly isListed: boolean
  /** True if it has reached the sender. */
  readonly reaches: boolean
  /** True if it is ready to take shards. */
  readonly isReady: boolean
  /** True if its calls to the sender have failed for {@link CUT_OFF_LEASES}. */
  readonly isCutOff?: boolean
}

/** Our knowledge of one other process. All times are monotonic. */
interface Contact {
  readonly member: Member
  /** Plans the next greeting. */
  readonly task: Task
  /** When the process appeared in our roster. */
  readonly listedAt: number
  /** Our first greeting, until it is answered or has failed. */
  firstGreeting: Promise<void> | undefined
  /** Its latest answer. */
  answer: GreetingAnswer | undefined
  /** Since when our calls to it have failed. A new contact counts as failing until its first answer. */
  failedSince: number | undefined
  /** Since when its calls to us have failed. Known only once it has said that it is cut off. */
  missesUsSince?: number | undefined
  /** When a roster last showed it as the owner of a shard. */
  ownedAt: number
}

export interface ContactsOptions {
  readonly id: string
  readonly leaseMs: number
  readonly clock: Clock
  readonly greet: (member: Member, greeting: Greeting, signal: AbortSignal) => Promise<unknown>
  /** Called when an answer differs from the previous one, or greetings begin to fail. */
  readonly onChange: () => void
  readonly onError: (error: unknown) => void
}

/** The bounds of the backoff between greetings to a process that is not ready. */
const MIN_PAUSE_MS = 10
const MAX_PAUSE_MS = 500
const MAX_FORMER_ANSWERS = 64
/** How long a contact counts as new. Its greeting and ours usually succeed within this time. */
const GREETING_MS = 1_000
/** The longest warm-up, for regions with long leases. */
const MAX_WARM_UP_MS = 6_000

// The following times are in periods of `processes.lease`.

/** How long a new process is given no shard, so that a short script does not make shards move. */
const WARM_UP_LEASES = 2
/** How long a process counts as an owner after losing its last shard, which it may be about to reopen. */
const OWNER_LEASES = 2
/** How long calls must fail before a process counts as cut off. A dead one would have left the roster by then. */
const CUT_OFF_LEASES = MAX_LEASE_FACTOR + 1
/**
 * How long two owners must be apart before they count as deadlocked. The smaller side would have yielded by then, so
 * each side must think that it is the larger one. The ids then decide.
 */
const DEADLOCK_LEASES = CUT_OFF_LEASES + 3

export class Contacts {
  readonly #options: ContactsOptions
  readonly #startedAt: number
  readonly #contacts = new Map<string, Contact>()
  /** The answers of processes that have left the roster, oldest first. A slow one may be back in a moment. */
  readonly #formerAnswers = new Map<string, GreetingAnswer | undefined>()
  /** The processes whose role lets them run shards. */
  #eligible: readonly Member[] = []
  /** When the latest roster came. */
  #updatedAt = 0
  #hasShards = false
  /** True if this process is ready to take shards. Our answers tell the others. */
  #isReady = false
  /** True once a lasting separation has been reported, so that it is reported only once. */
  #isReported = false
  #isClosed = false

  constructor(options: ContactsOptions) {
    this.#options = options
    this.#startedAt = options.clock.monotonic()
  }

  /** Returns the lease periods that have passed since a monotonic time, and 0 for undefined. */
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
    // Report only a separation that lasts. A process that has just died is out of reach, too, but soon leaves the
    // roster.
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

  /** Brings the contacts in line with a new roster. */
  #update({ members, owners }: Roster): void {
    const { id, clock } = this.#options
    const now = clock.monotonic()
    this.#updatedAt = now
    const listed = new Map([...members, ...owners].flatMap((member) => (member ? [[member.id, member]] : [])))
    for (const contact of this.#contacts.values()) if (!listed.has(contact.member.id)) this.#remove(contact)
    for (const member of listed.values())
      if (member.id !== id && !this.#contacts.has(member.id) && !this.#isClosed) this.#add(member, now)
    for (const contact of this.#contacts.values()) {
      if (owners.some((owner) => owner?.id === contact.member.id)) contact.ownedAt = now
      // An old answer no longer proves that the other process reaches us.
      if (contact.answer && this.#isCutOff(contact)) contact.answer = { ...contact.answer, reaches: false }
    }
    this.#hasShards = owners.some((owner) => owner?.id === id)
  }

  /** Begins to greet a process that has appeared in the roster. */
  #add(member: Member, now: number): void {
    const contact: Contact = {
      member,
      task: new Task(this.#options.clock),
      listedAt: now,
      firstGreeting: undefined,
      answer: this.#formerAnswers.get(member.id),
      failedSince: now,
      ownedAt: Number.NEGATIVE_INFINITY,
    }
    this.#contacts.set(member.id, contact)
    contact.firstGreeting = this.#greet(contact)
  }

  /** Stops greeting a process that has left the roster, and remembers its last answer. */
  #remove({ member, task, answer }: Contact): void {
    task.close()
    this.#contacts.delete(member.id)
    const former = this.#formerAnswers
    former.set(member.id, answer)
    if (former.size > MAX_FORMER_ANSWERS) former.delete(former.keys().next().value!)
  }

  #isCutOff({ failedSince }: Contact): boolean {
    return this.#leasesSince(failedSince) > CUT_OFF_LEASES
  }

  /** For how many lease periods calls have failed in one direction or the other. */
  #leasesApart({ failedSince, missesUsSince }: Contact): number {
    return Math.max(this.#leasesSince(failedSince), this.#leasesSince(missesUsSince))
  }

  /** The other processes that run shards, or did so a moment ago. */
  get #owners(): Contact[] {
    return [...this.#contacts.values()].filter(({ ownedAt }) => this.#leasesSince(ownedAt) < OWNER_LEASES)
  }

  /**
   * The processes that will take the free shards because they are ready and this one is not. A new contact counts, too,
   * until its first answer says otherwise.
   */
  get #nextOwners(): Contact[] {
    if (this.#isReady) return []
    return this.#eligible.flatMap(({ id }) => {
      const contact = this.#contacts.get(id)
      const isNextOwner = contact?.firstGreeting ? this.#isNew(contact) : this.isReached(id) && contact!.answer?.isReady
      return isNextOwner ? contact! : []
    })
  }

  /**
   * The owners with which this process cannot work. If no shard has an owner, {@link #nextOwners} stand in for them.
   *
   * For a process with shards, only a long failure counts, because yielding is expensive. A process without shards has
   * nothing to lose, so it needs a good answer from every owner.
   */
  get #separatedOwners(): Contact[] {
    const owners = this.#owners
    if (this.#hasShards) return owners.filter((contact) => this.#leasesApart(contact) >= CUT_OFF_LEASES)
    return (owners.length > 0 ? owners : this.#nextOwners).filter(({ answer }) => !(answer?.isListed && answer.reaches))
  }

  /** True if a process still runs shards although it has been apart from us for {@link DEADLOCK_LEASES}. */
  #isDeadlocked(contact: Contact): boolean {
    return contact.ownedAt === this.#updatedAt && this.#leasesApart(contact) > DEADLOCK_LEASES
  }

  /** True if this process must run no shards, because it is on the losing side of a separation. */
  get #mustYield(): boolean {
    const separated = this.#separatedOwners
    if (separated.length === 0 || !this.#hasShards) return separated.length > 0
    const ownSide = 1 + this.#owners.length - separated.length
    const outranks = (other: Contact) =>
      other.member.id < this.#options.id && (ownSide === separated.length || this.#isDeadlocked(other))
    return ownSide < separated.length || separated.some(outranks)
  }

  /**
   * The reason why this process cannot serve all sessions or run shards, for its health check. Undefined if there is
   * none, or if the first greetings may still remove it.
   */
  get obstacle(): string | undefined {
    const mustYield = this.#mustYield
    const contact = this.#separatedOwners.find((other) => (mustYield ? !this.#isNew(other) : this.#isDeadlocked(other)))
    return contact && this.#describe(contact)
  }

  /** Says in which direction calls fail, and what an operator can do. */
  #describe({ member, answer, failedSince }: Contact): string {
    const owner = `the process at ${member.address}, which runs shards`
    if (failedSince !== undefined)
      return `cannot reach ${owner}. If it has crashed, its shards move within a lease. Otherwise, open the network between them, or set its processes.host or processes.advertise`
    if (!answer!.isListed) return `${owner}, does not list this one. It may use a copy of the database`
    return `${owner}, cannot reach this one. If that lasts, open the network between them, or set processes.host or processes.advertise`
  }

  #isNew({ listedAt }: Contact): boolean {
    return this.#options.clock.monotonic() - listedAt < GREETING_MS
  }

  /**
   * True while the start of this process should wait for an owner. That owner has not answered yet, does not list this
   * process, or may still call back.
   */
  get isGreeting(): boolean {
    return this.#separatedOwners.some(
      (contact) => contact.firstGreeting !== undefined || contact.answer?.isListed === false || this.#isNew(contact),
    )
  }

  /** Greets a process, records its answer, and plans the next greeting. */
  async #greet(contact: Contact, attempt = 1): Promise<void> {
    const { id, leaseMs, clock, greet, onChange } = this.#options
    const { member, task } = contact
    const before = JSON.stringify([contact.answer, contact.failedSince])
    const greeting = greet(member, { lists: id, greets: true }, task.signal)
    const answer = answerIn(member.id, await task.track(greeting).catch((error: unknown) => error))
    if (task.isClosed) return
    contact.firstGreeting = undefined
    // Check the id, because another process may listen at that address by now.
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

  /**
   * Answers the greeting of another process.
   * @param isListed true if this process's roster lists the sender
   */
  answer({ lists }: Greeting, isListed: boolean): GreetingAnswer {
    const contact = this.#contacts.get(lists)
    const isCutOff = contact !== undefined && this.#isCutOff(contact)
    const reaches = contact?.answer !== undefined && !isCutOff
    return { id: this.#options.id, isListed, reaches, isReady: this.#isReady, isCutOff }
  }

  /** Records that a call to a process has failed, and greets it again to find out if that lasts. */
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

  /** True if a process is listed, and nothing has failed since its last answer. */
  isReached(id: string): boolean {
    return this.#contacts.has(id) && this.#contacts.get(id)!.failedSince === undefined
  }

  /** True if a process is still listed although calls to it have failed for longer than any lease. */
  isOutOfReach(id: string): boolean {
    const contact = this.#contacts.get(id)
    return contact !== undefined && this.#isCutOff(contact)
  }

  /** True if a process has answered that its roster lists this one, which proves that both use the same database. */
  mayCall(id: string): boolean {
    return this.#contacts.get(id)?.answer?.isListed === true
  }

  /**
   * Waits for the first greeting.
   * @throws CONNECTION_LOST unless this process may then call the other one
   */
  async checkCallable({ id, address }: Member): Promise<void> {
    await this.#contacts.get(id)?.firstGreeting
    if (!this.mayCall(id))
      throw new SojournError('CONNECTION_LOST', `the process at ${address} does not answer as one of the region`)
  }

  close(): void {
    this.#isClosed = true
    for (const { task } of this.#contacts.values()) task.close()
  }
}

/** True if a process may be given shards: calls work in both directions, and it says that it is ready. */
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
  // The process has another secret. Let our calls through: it refuses them with an error that names the cause.
  if (reply.code === 'TOKEN_REFUSED') return { id, isListed: true, reaches: false, isReady: false }
  // Versions without this request answer with an error.
  return ofEarlierVersion(true)
}
