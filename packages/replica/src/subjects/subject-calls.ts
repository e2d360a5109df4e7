/**
 * The calls that list and end the sessions of a *subject* (a user). To end them all, a call writes a *cutoff*: a record
 * that ends every session with an earlier login, even one that this region has not received yet. The *scope* of a
 * cutoff is a subject, or a session at an identity provider.
 */
import type {
  CutoffEntry,
  DecisionOrRefusal,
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
  addCutoff,
  checkHandle,
  compareStamps,
  cutoffKey,
  DEFAULT_END_REASON,
  entryThatEnds,
  isFarAhead,
  isSojournError,
  isVisible,
  MAX_EXCEPT,
  nextStamp,
  notFound,
  refuseOption,
  regionsNeeded,
  requiresKnownSid,
  resolveId,
  subjectText,
} from '@sojourn/core/internal'
import type { RecordRead } from '@sojourn/store'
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
    for (const session of await subjects.liveSessionsOf(logins.hashOf(subjectText(subject))))
      yield logins.toSubjectSession(session)
  }

  async endHandle(handle: SessionKey, options: EndHandleOptions): Promise<EndReceipt> {
    checkHandle(handle)
    const reason = options.reason ?? DEFAULT_END_REASON
    this.#commits.fetchIfCatchingUp(handle, options)
    return this.#commits.order.runUntilCommitted([handle], options, (orderedOptions) =>
      this.#withReceipt(orderedOptions, (write, onCommit) =>
        this.#ends.endByKey(handle, reason, write, (commit) =>
          onCommit(commit.sequence, commit.decision.wasVisible ? 1 : 0),
        ),
      ),
    )
  }

  async endOthers(id: string, options: EndHandleOptions): Promise<EndReceipt> {
    const { key } = resolveId(id)
    this.#commits.fetchIfCatchingUp(key, options)
    // Ordering needs the subject at once. A pending login of this session has a newer one than the stored record.
    const login = [...this.#commits.order.pendingLogins].findLast((pending) => pending.key === key)
    const subject = login?.cutoffScopes[0] ?? subjectOf(readIfSync(this.#runtime.store, key))
    const end = (orderedOptions: EndHandleOptions) => this.#endOthers(id, orderedOptions)
    return subject === undefined
      ? this.#commits.order.runUntilCommitted([key], options, end)
      : this.#orderLogout(subject, [key], options, end)
  }

  async #endOthers(id: string, options: EndHandleOptions): Promise<EndReceipt> {
    const resolved = resolveId(id)
    const entry = await this.#commits.readHealed(resolved.key)
    const now = this.#runtime.settings.ports.clock.now()
    if (!entry || !isVisible(entry.record, now) || !this.#commits.idOpensSession(resolved, entry, now))
      throw notFound().refusal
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
    const providerSession = sid ? logins.hashProviderSession(sid) : undefined
    const hash = subject === undefined && providerSession ? undefined : logins.hashOf(subject!)
    return this.#orderLogout((hash ?? providerSession)!, except, options, async (orderedOptions) =>
      this.#writeCutoff(
        await this.#chooseScope(hash, providerSession, requiresKnownSid(options)),
        except,
        orderedOptions,
      ),
    )
  }

  /**
   * Chooses the scope of the cutoff: the provider's session if any region knows it or no subject is given, and
   * otherwise the subject. Just after a start, it waits for the links to the regions that may know it.
   * @throws SESSION_NOT_FOUND if the provider's session must be known, and is not
   */
  async #chooseScope(
    subject: SubjectHash | undefined,
    providerSession: ProviderSession | undefined,
    requiresKnownSession: boolean,
  ): Promise<SubjectHash> {
    const { subjects, reads, links, settings } = this.#runtime
    const { clock } = settings.ports
    if (providerSession === undefined) return subject!
    if (await subjects.knowsProviderSession(providerSession, subject)) return providerSession
    const deadline = clock.monotonic() + settings.timeoutMs
    await links.firstLinks.waitForLinks(settings.members - 1, deadline)
    await reads.askRegions(cutoffKey(providerSession), 'linked', Math.max(0, deadline - clock.monotonic()))
    if (subject === undefined || (await subjects.knowsProviderSession(providerSession, subject))) return providerSession
    if (requiresKnownSession) throw notFound().refusal
    return subject
  }

  /** Orders a logout after earlier logins of the subject, and before later calls on its sessions. */
  #orderLogout(
    scope: SubjectHash,
    except: readonly SessionKey[],
    options: EndHandleOptions,
    end: (options: EndHandleOptions) => Promise<EndReceipt>,
  ): Promise<EndReceipt> {
    const loginKeys = [...this.#commits.order.pendingLogins].flatMap(({ key, cutoffScopes }) =>
      cutoffScopes.includes(scope) ? key : [],
    )
    const blockedKeys = [
      ...new Set([cutoffKey(scope), ...loginKeys, ...this.#runtime.subjects.candidateKeysSync(scope)]),
    ]
    return this.#commits.order.runUntilCommitted(blockedKeys, options, end, [scope, ...except, ...blockedKeys])
  }

  async #writeCutoff(
    subject: SubjectHash,
    except: readonly SessionKey[],
    options: EndHandleOptions,
  ): Promise<EndReceipt> {
    const { subjects, store } = this.#runtime
    const reason = options.reason ?? DEFAULT_END_REASON
    const liveSessions = await subjects.liveSessionsOf(subject)
    const { entry, ended } = this.#newCutoff(subject, liveSessions, except, reason)
    // A login stamped by a wrong clock is later than any valid cutoff, so end its session individually.
    const futureLogins = liveSessions.filter(
      ({ key, authentication }) => isFarAhead(authentication, entry.stamp.time) && !except.includes(key),
    )
    for (const { key } of futureLogins) await this.#ends.endByKey(key, reason, { write: 'local' })
    const decide = (reading: RecordRead): DecisionOrRefusal =>
      reading.state === 'corrupt'
        ? UNREADABLE
        : addCutoff(reading.state === 'held' ? reading.record : undefined, subject, entry)
    return this.#withReceipt(options, (write, onCommit) =>
      this.#commits.commitAndWait(
        write,
        () => store.transact(cutoffKey(subject), decide),
        (commit) => onCommit(commit.sequence, ended + futureLogins.length),
      ),
    )
  }

  /** Creates a cutoff that is later than every known login, except those with invalid stamps. */
  #newCutoff(
    subject: SubjectHash,
    liveSessions: readonly SubjectEntry[],
    except: readonly SessionKey[],
    reason: EndReason,
  ): { readonly entry: CutoffEntry; readonly ended: number } {
    const { settings, store, subjects } = this.#runtime
    const now = settings.ports.clock.now()
    const stamps: Stamp[] = [
      ...liveSessions.map(({ authentication }) => authentication.stamp),
      ...(subjects.cutoffOf(subject)?.entries ?? []).map(({ stamp }) => stamp),
    ]
    const latest = stamps
      .filter((stamp) => !isFarAhead({ stamp }, now))
      .sort(compareStamps)
      .at(-1)
    const stamp = nextStamp(latest, now, store.actor)
    const exceptions = except.map((key) => ({
      key,
      since: liveSessions.find((session) => session.key === key)?.authentication.stamp,
    }))
    const entry = { stamp, reason, except: exceptions, horizon: stamp.time + settings.maxLifetimeMs }
    const ended = liveSessions.filter(({ key, authentication }) => entryThatEnds([entry], key, authentication)).length
    return { entry, ended }
  }

  /**
   * Commits an end, and returns its *receipt*: how many sessions it ended, and which regions have it. It waits for all
   * linked regions within the call's timeout, but fails only if the requested level is not met.
   * @param end commits, and reports the sequence and the number of ended sessions
   */
  async #withReceipt(
    options: EndHandleOptions,
    end: (write: WriteOptions, onCommit: (sequence: number, ended: number) => void) => unknown,
  ): Promise<EndReceipt> {
    const { settings, links } = this.#runtime
    const requiredRegions = regionsNeeded(options.write ?? settings.write, settings.members, 'write')
    const linkedRegions = 1 + [...links].filter(({ isLive }) => isLive).length
    let [commitSequence, endedCount] = [0, 0]
    try {
      await end({ ...options, write: Math.max(requiredRegions, linkedRegions) }, (sequence, ended) => {
        commitSequence = sequence
        endedCount = ended
      })
    } catch (error) {
      if (!isSojournError(error, 'QUORUM_UNMET') || (error.got ?? 0) < requiredRegions) throw error
    }
    return { ended: endedCount, regions: this.#regionStates(commitSequence) }
  }

  #regionStates(sequence: number): EndReceipt['regions'] {
    const { settings, writes } = this.#runtime
    const regions: Record<string, 'held' | 'pending'> = { [settings.region]: 'held' }
    for (const peer of settings.peers.keys()) regions[peer] = writes.ackedBy(peer) >= sequence ? 'held' : 'pending'
    return regions
  }
}

const subjectOf = (reading: RecordRead | undefined): SubjectHash | undefined =>
  reading?.state === 'held' && reading.record.kind === 'live'
    ? reading.record.identity?.authentication?.subject
    : undefined
