/**
 * Ends sessions without a call from the app: after an old, rotated id was used, or because a subject (a user) has more
 * sessions than its limit.
 */
import type { EndReason, SessionKey } from '@sojourn/core/internal'
import { contextOf, endSession, NO_SESSION } from '@sojourn/core/internal'
import type { ReplicaContext } from '../context.js'
import type { Outbox } from '../outbox/outbox.js'

interface AutomaticEndsContext extends ReplicaContext {
  readonly outbox: Pick<Outbox, 'recordReuse'>
}

/**
 * True if the reuse of an id in a call with these options ends its session. By default, only that of a refresh token
 * does. A cookie's old id comes back whenever a slow request overlaps a rotation.
 */
export const endsAtReuse = ({ settings: { reuse } }: ReplicaContext, options: object | undefined): boolean =>
  reuse === undefined ? contextOf(options).isRefresh === true : reuse === 'end'

/** Reports that a superseded secret was used after its grace period, or that two parties keep rotating one id. */
export const reportReuse = (context: AutomaticEndsContext, key: SessionKey, options?: object): void => {
  const { clock, events, outbox, totals, reportFault } = context
  totals.reused++
  outbox.recordReuse(key).catch(reportFault)
  events.emit('reused', { handle: key, origin: 'local' })
  if (endsAtReuse(context, options)) clock.soon(() => endAutomatically(context, key, 'reused').catch(reportFault))
}

/** Ends a session that is stored here. Resolves when the end is in the journal. */
export const endAutomatically = async (context: ReplicaContext, key: SessionKey, reason: EndReason): Promise<void> => {
  const { store, clock, settings } = context
  const { maxLifetimeMs } = settings.lifetimes
  const committed = await store.transact(key, (reading) => {
    const isLive = reading.state === 'held' && reading.record.kind === 'live'
    if (!isLive) return NO_SESSION
    return endSession(reading.record, clock.now(), { key, reason, author: store.actor, maxLifetimeMs })
  })
  await committed.done
}
