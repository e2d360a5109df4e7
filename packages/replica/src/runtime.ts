/**
 * The composition root of a replica. `Runtime` opens the store, creates the parts that work on it (links, quorums, the
 * outbox, the reaper and so on), routes notifications between them, and closes them in order. `Replica` is the public
 * API on top of it.
 */
import { isSojournError, SojournError } from '@sojourn/core/internal'
import { type Commit, RecordStore, Rekey } from '@sojourn/store'
import { Actors } from './actors.js'
import { Digests } from './agreement/digests.js'
import { describeLosses, Healing } from './agreement/healing.js'
import { QuorumReads } from './agreement/quorum-reads.js'
import type { RepairCause } from './agreement/record-repair.js'
import { RecordRepair } from './agreement/record-repair.js'
import { WriteQuorum } from './agreement/write-quorum.js'
import { Conflicts } from './conflicts.js'
import { flushToPeers } from './drain.js'
import { Events } from './events.js'
import type { ReplicaSettings } from './options.js'
import { Outbox } from './outbox/outbox.js'
import { CertificateWatch } from './peering/certificate-watch.js'
import { Intake } from './peering/intake.js'
import type { LinkChange } from './peering/link-history.js'
import { Links } from './peering/links.js'
import { ReplicationProgress } from './peering/replication-progress.js'
import { FrameCache } from './peering/segments.js'
import { Succession } from './peering/succession.js'
import { Reaper } from './reaper.js'
import { AutomaticEnds } from './subjects/automatic-ends.js'
import { ForeignLogins } from './subjects/foreign-logins.js'
import { Logins } from './subjects/logins.js'
import { Subjects } from './subjects/subjects.js'

export class Runtime {
  readonly settings: ReplicaSettings
  readonly store: RecordStore
  readonly actors: Actors
  readonly #succession: Succession
  readonly events: Events
  readonly conflicts: Conflicts
  /** How far each region has replicated the writes of each other region. */
  readonly progress: ReplicationProgress
  readonly writes: WriteQuorum
  /** Merges the writes of peers into the store. */
  readonly intake: Intake
  readonly repair: RecordRepair
  readonly reads: QuorumReads
  readonly links: Links
  readonly outbox: Outbox
  readonly reaper: Reaper
  /** Anti-entropy: finds the records that differ between regions. */
  readonly digests: Digests
  /** Replaces corrupt records with copies from peers. */
  readonly healing: Healing
  /** Ends sessions on the replica's own initiative: after a reused secret, or above a subject's limit. */
  readonly automaticEnds: AutomaticEnds
  readonly subjects: Subjects
  readonly logins: Logins
  readonly foreignLogins: ForeignLogins
  readonly #certificateWatch: CertificateWatch
  /** Undefined without encryption. */
  readonly rekey: Rekey | undefined
  readonly totals = newTotals()
  /** Messages about data that was lost before the store was opened, and that no other region has. */
  losses: readonly string[] = []
  /** The peers whose link was refused because of clock skew. */
  readonly #skewedPeers = new Set<string>()
  #isClosing = false
  /** Set when another process has taken over the store. This replica must then answer neither calls nor peers. */
  fenced: SojournError | undefined

  private constructor(settings: ReplicaSettings, store: RecordStore) {
    const { clock } = settings.ports
    const onError = (error: unknown) => this.reportFault(error)
    this.settings = settings
    this.store = store
    const { encryption: encryptionState } = settings.ports.storage
    this.rekey = encryptionState && new Rekey(encryptionState, store, clock)
    this.#succession = new Succession(store, clock, settings.peers)
    this.actors = new Actors(store, this.#succession)
    this.events = new Events(clock)
    const { limits, merge } = settings
    this.conflicts = new Conflicts({
      store,
      events: this.events,
      clock,
      maxPointers: limits.maxConflictPointers,
      merge,
    })
    this.writes = this.#createWriteQuorum()
    this.progress = this.#createProgress()
    const { actors, conflicts, totals } = this
    this.intake = new Intake({ store, limits, now: () => clock.now(), actors, conflicts, totals, onError })
    this.repair = new RecordRepair({
      store,
      limits,
      intake: this.intake,
      onRepaired: (cause, count) => {
        this.totals.repaired[cause] += count
      },
    })
    this.reads = this.#createQuorumReads()
    this.digests = new Digests({
      store,
      clock,
      intervalMs: settings.digestIntervalMs,
      targetFrameBytes: settings.limits.targetFrameBytes,
      region: settings.region,
      ackedBy: (peer) =>
        this.links.get(peer.region)?.peer === peer ? this.progress.ackedBy(peer.feed, store.actor) : undefined,
      repair: (keys) => this.repair.exchangeRecords(keys),
      onError,
    })
    this.outbox = new Outbox(this)
    const commonOptions = { store, events: this.events, outbox: this.outbox, onError }
    this.reaper = new Reaper({
      ...commonOptions,
      clock,
      purgeGraceMs: settings.purgeGraceMs,
      cliCommand: settings.host?.visit,
    })
    this.healing = this.#createHealing()
    this.automaticEnds = new AutomaticEnds({ ...commonOptions, settings })
    this.subjects = new Subjects({
      ...settings,
      store,
      clock,
      displace: (key) => this.automaticEnds.end(key, 'displaced'),
      onError,
    })
    this.logins = new Logins(settings, store.actor, this.subjects)
    this.foreignLogins = new ForeignLogins(store, this.logins.keys, clock)
    this.links = this.#createLinks()
    this.#certificateWatch = new CertificateWatch({ certificates: settings.certificates, clock, onError })
    clock.watch(() => this.#onClockChange())
  }

  #createWriteQuorum(): WriteQuorum {
    const { settings } = this
    const { limits, region } = settings
    const { clock } = settings.ports
    return new WriteQuorum({
      clock,
      region,
      members: () => settings.members,
      maxPending: limits.maxPendingQuorums,
      maxPendingBytes: limits.maxPendingQuorumBytes,
      onWaitStarted: () => {
        for (const link of this.links) link.pump()
      },
    })
  }

  #createProgress(): ReplicationProgress {
    const { settings, store } = this
    const { limits, region, peers } = settings
    return new ReplicationProgress({
      region,
      feed: store.actor,
      restored: store.recovered.progress.vector,
      maxFeeds: limits.maxVectorFeeds,
      committed: () => store.committed,
      onFeedAdvanced: (feed) => {
        store.scheduleProgressEntry()
        for (const link of this.links) link.onFeedAdvanced(feed)
      },
      onAcked: (peer, through) => {
        if (peers.has(peer)) this.writes.recordAck(peer, through)
      },
    })
  }

  #createQuorumReads(): QuorumReads {
    const { settings, repair } = this
    const { limits, region, peers } = settings
    const { clock } = settings.ports
    return new QuorumReads({
      clock,
      region,
      peers,
      maxPending: limits.maxPendingQuorums,
      linkedPeerOf: (name) => this.links.get(name)?.peer,
      sendQuestion: (peer, request) => {
        const link = this.links.get(peer.region)
        if (link?.peer === peer) link.send(request)
      },
      repair,
      unverified: this.store.unverified,
    })
  }

  #createHealing(): Healing {
    const { peers, ports, timeoutMs } = this.settings
    return new Healing({
      clock: ports.clock,
      links: () => this.links,
      onCorruptRecord: (key) => {
        this.totals.corrupt++
        this.events.emit('fault', { code: 'STORE_CORRUPT', message: `the stored record ${key} cannot be read` })
      },
      unverified: this.store.unverified,
      peers,
      confirm: (key) => this.reads.askRegions(key, 'linked', timeoutMs),
    })
  }

  #createLinks(): Links {
    const { settings, store, progress, intake, repair, reads, digests } = this
    const { limits, region } = settings
    const { clock, random, transport } = settings.ports
    return new Links({
      ...settings,
      random,
      transport,
      subjectKeyFingerprint: this.logins.keys?.fingerprint,
      succession: this.#succession,
      createHello: () => ({
        type: 'hello',
        feed: store.actor,
        lineage: store.lineage,
        ...clock.reportForPeers(),
        vector: progress.vectorEntries(),
        scanned: progress.scanEntries(),
      }),
      host: {
        region,
        store,
        progress,
        frameCache: new FrameCache(),
        clock,
        limits,
        heartbeatMs: settings.heartbeatMs,
        linkTimeoutMs: settings.linkTimeoutMs,
        maxClockSkewMs: settings.maxClockSkewMs,
        isOwner: settings.isOwner,
        hasWaitingWrites: () => this.writes.pending > 0,
        isAwaitingRange: (after, through) => this.writes.isAwaitingRange(after, through),
        intake,
        repair,
        reads,
        digests,
        outbox: this.outbox,
        onError: (error) => this.reportFault(error),
      },
      onReplaced: (oldLink, link) => {
        reads.onLinkReplaced(oldLink.peer, link.peer)
        this.healing.requestMissing(link)
      },
      onChange: (change) => this.#onLinkChange(change),
    })
  }

  /** Opens the store, then the links. @throws the errors of `openReplica` */
  static async open(settings: ReplicaSettings, isShard = false): Promise<Runtime> {
    // The store calls back as soon as it is open, before the runtime exists.
    let runtime: Runtime | undefined
    const { ports, location, fsync, erasureIntervalMs, limits, events } = settings
    const store = await RecordStore.open({
      engine: ports.storage,
      location,
      region: settings.region,
      isShard,
      move: settings.move,
      clock: ports.clock,
      random: ports.random,
      fsync,
      erasureIntervalMs,
      limits: events.isOn ? { ...limits, maxHeldJournalBytes: events.retainBytes } : limits,
      maxLifetimeMs: settings.maxLifetimeMs,
      hasPeers: () => settings.peers.size > 0,
      committed: (commits) => runtime?.onCommitted(commits),
      refused: (keys) => runtime?.events.emit('refused', keys),
      failed: (error) => runtime?.reportFault(error),
      fenced: (error) => runtime?.fence(error),
      corrupt: (key) => runtime?.healing.reportCorrupt(key),
      vector: () => runtime?.progress.vectorEntries() ?? [],
      handover: () => runtime?.actors.encodeHandover(),
    })
    runtime = new Runtime(settings, store)
    try {
      if (events.isOn) await runtime.outbox.start()
      if (settings.listen) await runtime.links.listen(settings.listen)
      await runtime.subjects.start()
      await runtime.foreignLogins.start()
      await runtime.links.format.start()
      // The `fenced` event had no listeners yet, so throw instead.
      if (runtime.fenced) throw runtime.fenced
    } catch (error) {
      await runtime.close()
      throw error
    }
    runtime.#reportRecovery()
    runtime.healing.confirmLater()
    runtime.reaper.start()
    runtime.digests.start()
    runtime.#certificateWatch.start()
    runtime.links.dialAll()
    return runtime
  }

  addPeer(region: string, url: string | null): void {
    const { peers } = this.settings
    if (peers.has(region) && peers.get(region) === url) return
    peers.set(region, url)
    this.links.add(region, url)
  }

  removePeer(region: string): void {
    // Remove the member first, so that messages on the closing link do not count toward quorums.
    this.settings.peers.delete(region)
    this.writes.forget(region)
    this.links.remove(region)
  }

  /** Notifies all parts of new commits. The store calls it only once they are in the journal. */
  onCommitted(commits: readonly Commit[]): void {
    this.outbox.wake()
    if (commits.length === 0) return
    this.subjects.onCommitted(commits)
    this.foreignLogins.onCommitted(commits)
    for (const { key, entry } of commits) {
      if (entry) this.totals.commits++
      else this.actors.onRecordRemoved(key)
      if (this.healing.clearCorrupt(key, !entry) && entry) this.totals.repaired.corrupt++
    }
    this.reaper.reschedule()
    for (const link of this.links) link.pump()
    if (this.events.has('committed')) this.events.emit('committed', this.subjects.keysAffectedBy(commits))
    for (const { key, event, source: origin } of commits)
      if (event?.name === 'ended') this.events.emit('ended', { key, origin, reason: event.reason })
      else if (event) this.events.emit(event.name, { key, origin })
  }

  /** Stops answering at once, because another process owns the store. The replica must then be closed. */
  fence(error: SojournError): void {
    if (this.fenced) return
    this.reportFault(error)
    this.retire(error)
    this.events.emit('fenced', { code: error.code, message: error.message })
  }

  /** Stops answering without reporting a fault, for a shard that has moved. Later calls fail with `error`. */
  retire(error: SojournError): void {
    this.fenced = error
    this.links.isolate()
    void this.outbox.stop()
    this.reads.close()
    this.writes.close()
  }

  reportFault(error: unknown): void {
    // Errors of operations that a close or a fence has interrupted are expected.
    if (this.fenced || (this.#isClosing && isSojournError(error, 'REPLICA_CLOSED'))) return
    const code = isSojournError(error) ? error.code : 'STORE_FAILED'
    this.events.emit('fault', { code, message: error instanceof Error ? error.message : String(error) })
  }

  #onClockChange(): void {
    const { clock } = this.settings.ports
    if (this.#isClosing) return
    this.reaper.wake()
    if (clock.isTrusted) return
    const problem = `the wall clock is off by ${(clock.offByMs / 1_000).toFixed(1)} s: it jumped, or most regions disagree with it`
    this.reportFault(new SojournError('CLOCK_UNTRUSTED', `${problem}. The replica purges nothing until they agree`))
  }

  /** Compares all records once a link recovers from clock skew, because either region may have refused some. */
  #compareAfterSkew({ region, state, code }: LinkChange): void {
    if (code === 'LINK_SKEW') this.#skewedPeers.add(region)
    if (state === 'live' && this.#skewedPeers.delete(region))
      this.compareDigests().catch((error: unknown) => this.reportFault(error))
  }

  /** Reads all records, and compares them with every caught-up peer. */
  async compareDigests(): Promise<void> {
    await this.digests.scrubAll()
    for (const link of this.links)
      if (link.isLive && link.hasCapacity && link.can('digest')) link.send(this.digests.topLevelDigest(true))
  }

  /** Reports what recovery found lost or corrupt. It waits for a later tick, so that the app can add listeners. */
  #reportRecovery(): void {
    const isAlone = this.settings.peers.size === 0
    const losses = describeLosses(this.store, isAlone)
    if (isAlone) this.losses = losses
    this.settings.ports.clock.soon(() => {
      for (const loss of losses) this.reportFault(new SojournError('STORE_CORRUPT', loss))
      for (const key of this.store.recovered.corrupt)
        if (this.store.index.isCorrupt(key)) this.healing.reportCorrupt(key)
    })
  }

  #onLinkChange(change: LinkChange): void {
    const { refused } = this.totals
    this.#compareAfterSkew(change)
    if (change.code && change.code !== 'LINK_CLOSED' && change.state !== 'unreachable')
      refused[change.code] = (refused[change.code] ?? 0) + 1
    if (change.state === 'lagging') this.totals.catchUps++
    if (change.whole) this.totals.fullCatchUps++
    const link = change.state === 'up' ? this.links.get(change.region) : undefined
    if (link) this.healing.requestMissing(link)
    if (change.state === 'down') this.reads.onLinkLost(change.region)
    // Emit nothing during `close`, whose caller expects the links to go down.
    if (!this.#isClosing) this.events.emit('link', change)
  }

  async close(): Promise<void> {
    this.#isClosing = true
    this.healing.close()
    this.digests.close()
    await this.subjects.close()
    this.#certificateWatch.close()
    await this.reaper.close()
    this.reads.close()
    await flushToPeers(this.store, this.links, this.settings.ports.clock)
    await this.outbox.close()
    await this.links.close()
    this.writes.close()
    await this.rekey?.close()
    await this.store.close()
  }
}

/** The counters that a replica reports as `status().totals`. */
const newTotals = () => ({
  commits: 0,
  refused: {} as Record<string, number>,
  repaired: { read: 0, digest: 0, corrupt: 0 } as Record<RepairCause, number>,
  refusedItems: 0,
  catchUps: 0,
  fullCatchUps: 0,
  corrupt: 0,
})
