/**
 * The calls that list and end the sessions of a *subject* (a user). To end them all, a call writes a *cutoff*: a record
 * that ends every session with an earlier login, even one that this region has not received yet.
 */
import type {
  CutoffEntry,
  Decided,
  EndHandleOptions,
  EndReason,
  EndReceipt,
  EndSubjectOptions,
  ProviderSession,
  SessionKey,
  Stamp,
  SubjectHash,
  SubjectSession,
  WriteOptions,
} from '@sojourn/core/internal'
import {
  checkHandle,
  compareStamps,
  cutByEntry,
  cutOff,
  cutoffKey,
  DEFAULT_END_REASON,
  isFarAhead,
  isIfKnown,
  isSojournError,
  isVisible,
  MAX_EXCEPT,
  nextStamp,
  notFound,
  refuseOption,
  regionsNeeded,
  resolveId,
  subjectText,
} from '@sojourn/core/internal'
import type { Reading } from '@sojourn/store'
import { readIfSync } from '../calls/call-order.js'
import { type Commits, UNREADABLE } from '../calls/commits.js'
import type { Ends } from '../calls/ends.js'
import type { Runtime } from '../runtime.js'
import type { SubjectEntry } from './subjects.js'

export class SubjectCalls {
  readonly #runtime: Runtime
  readonly #commits: Commits
  readonly #ends: Ends

  constructor(runtime: Runtime, commits: Commits, ends: Ends) {
    this.#runtime = runtime
    this.#commits = commits
    this.#ends = ends
  }

  async *sessionsOf(subject: string | number): AsyncIterable<SubjectSession> {
    const { subjects, logins } = this.#runtime
    for (const shown of await subjects.liveSessionsOf(logins.hashOf(subjectText(subject)))) yield logins.listed(shown)
  }

  async endHandle(handle: SessionKey, options: EndHandleOptions): Promise<EndReceipt> {
    checkHandle(handle)
    const reason = options.reason ?? DEFAULT_END_REASON
    this.#commits.lookUp(handle, options)
    return this.#commits.order.late([handle], options, (late) =>
      this.#withReceipt(late, (write, made) =>
        this.#ends.one(handle, reason, write, (commit) => made(commit.sequence, commit.decision.wasVisible ? 1 : 0)),
      ),
    )
  }

  async endOthers(id: string, options: EndHandleOptions): Promise<EndReceipt> {
    const { key } = resolveId(id)
    this.#commits.lookUp(key, options)
    const login = [...this.#commits.order.logins].findLast((each) => each.key === key)
    const subject = login?.names[0] ?? subjectOf(readIfSync(this.#runtime.store, key))
    const end = (late: EndHandleOptions) => this.#endOthers(id, late)
    return subject === undefined
      ? this.#commits.order.late([key], options, end)
      : this.#ordered(subject, [key], options, end)
  }

  async #endOthers(id: string, options: EndHandleOptions): Promise<EndReceipt> {
    const resolved = resolveId(id)
    const entry = await this.#commits.readHealed(resolved.key)
    const now = this.#runtime.settings.ports.clock.now()
    if (!entry || !isVisible(entry.record, now) || !this.#commits.opens(resolved, entry, now)) throw notFound().refusal
    const subject = entry.record.identity?.authentication?.subject
    return subject === undefined
      ? refuseOption('id', 'the session has no subject. Log the user in with `elevate` first')
      : this.#writeCutoff(subject, [resolved.key], options)
  }

  async endSubject(user: string | number | undefined, options: EndSubjectOptions): Promise<EndReceipt> {
    const subject = subjectText(user)
    const except = [...new Set(options.except ?? [])].sort()
    if (except.length > MAX_EXCEPT) refuseOption('except', `has ${except.length} handles. Give at most ${MAX_EXCEPT}`)
    const { sid } = options
    const { logins } = this.#runtime
    const session = sid ? logins.providerSession(sid) : undefined
    const hash = subject === undefined && session ? undefined : logins.hashOf(subject!)
    return this.#ordered((hash ?? session)!, except, options, async (late) =>
      this.#writeCutoff(await this.#nameOf(hash, session, isIfKnown(options)), except, late),
    )
  }

  /**
   * Chooses the name under which to end sessions: the provider's session if any region knows it or no subject is given,
   * and otherwise the subject. Just after a start, it waits for the links to the regions that may know it.
   * @throws SESSION_NOT_FOUND if the provider's session must be known, and is not
   */
  async #nameOf(
    subject: SubjectHash | undefined,
    session: ProviderSession | undefined,
    mustKnow: boolean,
  ): Promise<SubjectHash> {
    const { subjects, reads, links, settings } = this.#runtime
    const { clock } = settings.ports
    if (session === undefined) return subject!
    if (await subjects.knows(session, subject)) return session
    const until = clock.monotonic() + settings.timeoutMs
    await links.first.wait(settings.members - 1, until)
    await reads.askRegions(cutoffKey(session), 'linked', Math.max(0, until - clock.monotonic()))
    if (subject === undefined || (await subjects.knows(session, subject))) return session
    if (mustKnow) throw notFound().refusal
    return subject
  }

  /** Orders a logout after earlier logins of the subject, and before later calls on its sessions. */
  #ordered(
    name: SubjectHash,
    except: readonly SessionKey[],
    options: EndHandleOptions,
    end: (options: EndHandleOptions) => Promise<EndReceipt>,
  ): Promise<EndReceipt> {
    const logins = [...this.#commits.order.logins].flatMap(({ key, names }) => (names.includes(name) ? key : []))
    const blocked = [...new Set([cutoffKey(name), ...logins, ...this.#runtime.subjects.keysNow(name)])]
    return this.#commits.order.late(blocked, options, end, [name, ...except, ...blocked])
  }

  async #writeCutoff(
    subject: SubjectHash,
    except: readonly SessionKey[],
    options: EndHandleOptions,
  ): Promise<EndReceipt> {
    const { subjects, store } = this.#runtime
    const reason = options.reason ?? DEFAULT_END_REASON
    const shown = await subjects.liveSessionsOf(subject)
    const { entry, ended } = this.#newCutoff(subject, shown, except, reason)
    // A login stamped by a wrong clock is later than any valid cutoff, so end its session individually.
    const ahead = shown.filter(
      ({ key, authentication }) => isFarAhead(authentication, entry.stamp.time) && !except.includes(key),
    )
    for (const { key } of ahead) await this.#ends.one(key, reason, { write: 'local' })
    const decide = (reading: Reading): Decided =>
      reading.state === 'corrupt'
        ? UNREADABLE
        : cutOff(reading.state === 'held' ? reading.record : undefined, subject, entry)
    return this.#withReceipt(options, (write, made) =>
      this.#commits.run(
        write,
        () => store.transact(cutoffKey(subject), decide),
        (commit) => made(commit.sequence, ended + ahead.length),
      ),
    )
  }

  /** Creates a cutoff that is later than every known login, except those with invalid stamps. */
  #newCutoff(
    subject: SubjectHash,
    shown: readonly SubjectEntry[],
    except: readonly SessionKey[],
    reason: EndReason,
  ): { readonly entry: CutoffEntry; readonly ended: number } {
    const { settings, store, subjects } = this.#runtime
    const now = settings.ports.clock.now()
    const stamps: Stamp[] = [
      ...shown.map(({ authentication }) => authentication.stamp),
      ...(subjects.cutoffOf(subject)?.entries ?? []).map(({ stamp }) => stamp),
    ]
    const latest = stamps
      .filter((stamp) => !isFarAhead({ stamp }, now))
      .sort(compareStamps)
      .at(-1)
    const stamp = nextStamp(latest, now, store.actor)
    const exceptions = except.map((key) => ({
      key,
      since: shown.find((each) => each.key === key)?.authentication.stamp,
    }))
    const entry = { stamp, reason, except: exceptions, horizon: stamp.time + settings.maxLifetimeMs }
    const ended = shown.filter(({ key, authentication }) => cutByEntry([entry], key, authentication)).length
    return { entry, ended }
  }

  /**
   * Commits an end, and returns its receipt. It waits for all linked regions within the call's timeout, but fails only
   * if the requested level is not met.
   * @param end commits, and reports the sequence and the number of ended sessions
   */
  async #withReceipt(
    options: EndHandleOptions,
    end: (write: WriteOptions, made: (sequence: number, ended: number) => void) => unknown,
  ): Promise<EndReceipt> {
    const { settings, links } = this.#runtime
    const required = regionsNeeded(options.write ?? settings.write, settings.members, 'write')
    const linked = 1 + [...links].filter(({ isLive }) => isLive).length
    let [at, count] = [0, 0]
    try {
      await end({ ...options, write: Math.max(required, linked) }, (sequence, ended) => {
        at = sequence
        count = ended
      })
    } catch (error) {
      if (!isSojournError(error, 'QUORUM_UNMET') || (error.got ?? 0) < required) throw error
    }
    return { ended: count, regions: this.#regions(at) }
  }

  #regions(sequence: number): EndReceipt['regions'] {
    const { settings, writes } = this.#runtime
    const regions: Record<string, 'held' | 'pending'> = { [settings.region]: 'held' }
    for (const peer of settings.peers.keys()) regions[peer] = writes.ackedBy(peer) >= sequence ? 'held' : 'pending'
    return regions
  }
}

const subjectOf = (reading: Reading | undefined): SubjectHash | undefined =>
  reading?.state === 'held' && reading.record.kind === 'live'
    ? reading.record.identity?.authentication?.subject
    : undefined
