/**
 * Keeps a `Contact` for each other process of the region, and decides when to send it a handshake.
 *
 * The *roster* (the storage's list of processes and of the shards' owners) shows only that a process reaches the
 * storage. Handshakes show whether it can be called, and carry its taint (`shards/ranking.ts`). They also keep a
 * process on a clone of the database from calling the processes of the original, which the clone still lists.
 *
 * Regular handshakes between all pairs would keep a large fleet busy. So a process sends one when it first sees another
 * process, when a call has failed, and when it has news, such as a changed taint. It also sends one in each lease
 * period, round-robin, because it learns only from an answer that the others cannot call it. In a directory, it sends a
 * handshake only when it has news or needs an answer.
 *
 * Nobody needs to call a process with `runsShards: false`, so its answers do not affect the ranking, and a failed
 * handshake to it is not repeated. It gets handshakes only to learn early that an owner which it cannot call is alive,
 * or has given up its shards.
 */
import { type Member, type Roster, SojournError } from '@sojourn/core/internal'
import { Contact, type ContactOptions } from './contact.js'
import type { HandshakeAnswer, HandshakeRequest } from './handshake.js'

const MAX_FORMER_ANSWERS = 64

export class Contacts {
  /** True once another process's handshake has arrived. */
  wasCalled = false
  readonly #options: ContactOptions
  readonly #contacts = new Map<string, Contact>()
  /** The answers of processes that have left the roster, oldest first. A slow one may be back in a moment. */
  readonly #formerAnswers = new Map<string, HandshakeAnswer | undefined>()
  /** The processes of our first roster. */
  #elderIds: ReadonlySet<string> | undefined
  /** The monotonic time of the next periodic handshake. */
  #nextPeriodicAt = Number.NEGATIVE_INFINITY
  #isClosed = false

  constructor(options: ContactOptions) {
    this.#options = options
  }

  /** The contacts of the processes that may run shards. */
  get all(): Contact[] {
    return [...this.#contacts.values()].filter(({ isCaller }) => !isCaller)
  }

  get(id: string): Contact | undefined {
    return this.#contacts.get(id)
  }

  /** Brings the contacts in line with a new roster. Call {@link sendHandshakes} next. */
  update({ members, owners }: Roster): void {
    const listed = new Map<string, Member>()
    for (const member of [...members, ...owners]) if (member) listed.set(member.id, member)
    listed.delete(this.#options.id)
    this.#elderIds ??= new Set(listed.keys())
    for (const contact of this.#contacts.values()) if (!listed.has(contact.id)) this.#remove(contact)
    const ownerIds = new Set(owners.map((owner) => owner?.id))
    for (const [id, member] of listed) {
      if (!this.#contacts.has(id) && !this.#isClosed)
        this.#contacts.set(id, new Contact(member, !this.#elderIds.has(id), this.#formerAnswers.get(id), this.#options))
      this.get(id)?.onListed(ownerIds.has(id))
    }
  }

  #remove(contact: Contact): void {
    contact.close()
    this.#contacts.delete(contact.id)
    const former = this.#formerAnswers
    former.set(contact.id, contact.answer)
    if (former.size > MAX_FORMER_ANSWERS) former.delete(former.keys().next().value!)
  }

  /**
   * Sends the handshakes that are due.
   * @param needsRoundRobin true to send the periodic handshakes even in a directory
   */
  sendHandshakes(needsRoundRobin: boolean): void {
    const { isLocal, clock, leaseMs } = this.#options
    const all = [...this.#contacts.values()]
    for (const contact of all) contact.inform()
    if ((isLocal && !needsRoundRobin) || all.length === 0 || clock.monotonic() < this.#nextPeriodicAt) return
    this.#nextPeriodicAt = clock.monotonic() + leaseMs
    all.reduce((oldest, contact) => (contact.handshakeAt < oldest.handshakeAt ? contact : oldest)).check()
  }

  /**
   * Records the handshake of another process, and answers it.
   * @param isListed true if this process's roster lists the sender
   */
  answer(handshake: HandshakeRequest, isListed: boolean): HandshakeAnswer {
    const { id, clock, own } = this.#options
    const { notice } = own
    const stalledMs = own.stalls.totalMs
    const contact = this.get(handshake.senderId)
    this.wasCalled ||= isListed && handshake.senderId !== id
    contact?.onHandshake(handshake)
    // If the sender has renewed its lease late, we have no contact for it until our next roster. Use its former answer.
    const reaches = this.#formerAnswers.get(handshake.senderId) !== undefined
    return { id, isListed, reaches, ...contact?.reach, notice, stalledMs, time: clock.now() }
  }

  /** Records that a call to a process has failed. */
  doubt(id: string): void {
    this.get(id)?.doubt()
  }

  /** Records that a connection to a process has opened. */
  confirm(id: string): void {
    this.get(id)?.confirm()
  }

  /** True if a process has answered that its roster lists this one, which proves that both use the same database. */
  mayCall(id: string): boolean {
    return this.get(id)?.answer?.isListed === true
  }

  /**
   * Waits for the first handshake.
   * @throws CONNECTION_LOST unless this process may then call the other one
   */
  async checkCallable({ id, address }: Member): Promise<void> {
    const contact = this.get(id)
    if (contact?.isCaller && !this.mayCall(id)) contact.sendHandshake()
    await contact?.firstHandshake
    if (this.mayCall(id)) return
    const why = contact?.failure ? ` (${contact.failure})` : ''
    throw new SojournError('CONNECTION_LOST', `the process at ${address} does not answer as one of the region${why}`)
  }

  close(): void {
    this.#isClosed = true
    for (const contact of this.#contacts.values()) contact.close()
  }
}
