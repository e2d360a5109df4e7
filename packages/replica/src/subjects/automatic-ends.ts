/**
 * Ends sessions without a call from the app: after an old, rotated id was used, or because a subject (a user) has more
 * sessions than its limit.
 */
import type { EndReason, SessionKey } from '@sojourn/core/internal'
import { endSession, NO_SESSION } from '@sojourn/core/internal'
import type { RecordStore } from '@sojourn/store'
import type { Events } from '../events.js'
import type { ReplicaSettings } from '../options.js'
import type { Outbox } from '../outbox/outbox.js'

export interface AutomaticEndsOptions {
  readonly store: RecordStore
  readonly settings: Pick<ReplicaSettings, 'reuse' | 'maxLifetimeMs' | 'ports'>
  readonly events: Events
  readonly outbox: Pick<Outbox, 'recordReuse'>
  readonly onError: (error: unknown) => void
}

export class AutomaticEnds {
  readonly #options: AutomaticEndsOptions
  #reuseCount = 0

  constructor(options: AutomaticEndsOptions) {
    this.#options = options
  }

  get reuseCount(): number {
    return this.#reuseCount
  }

  /** Reports that a superseded secret was used after its grace period, or that two parties keep rotating one id. */
  reportReuse(key: SessionKey): void {
    const { settings, events, outbox, onError } = this.#options
    this.#reuseCount++
    outbox.recordReuse(key).catch(onError)
    events.emit('reused', { key, origin: 'local' })
    if (settings.reuse === 'end') settings.ports.clock.soon(() => this.end(key, 'reused').catch(onError))
  }

  /** Ends a session that is stored here. Resolves when the end is in the journal. */
  async end(key: SessionKey, reason: EndReason): Promise<void> {
    const { store, settings } = this.#options
    const { maxLifetimeMs, ports } = settings
    const committed = await store.transact(key, (reading) => {
      const isLive = reading.state === 'held' && reading.record.kind === 'live'
      if (!isLive) return NO_SESSION
      return endSession(reading.record, ports.clock.now(), { key, reason, stamps: store.actor, maxLifetimeMs })
    })
    await committed.done
  }
}
