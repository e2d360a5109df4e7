/**
 * Seeded bugs in the outbox, which delivers session events to sinks. Each is a deliberate edit of the compiled code,
 * which the simulated runs of events/world.ts must detect (see bugs/mutations.ts).
 */
import { mutation, type SeededBug } from '../bugs/mutations.js'

const eventBug = (...args: Parameters<typeof mutation>): SeededBug => ({ ...mutation(...args), worlds: 'events' })

const OUTBOX = 'replica/dist/outbox'

export const EVENT_MUTATIONS: readonly SeededBug[] = [
  eventBug(
    'advance-before-the-sink-confirms',
    'the position of a sink moves before the sink has the batch',
    `${OUTBOX}/transition-delivery.js`,
    'await this.courier.deliver(events);',
    'this.courier.deliver(events).catch(() => {});',
    60,
  ),
  eventBug(
    'resume-at-the-present',
    'after a restart, a sink continues at the end of the journal',
    `${OUTBOX}/transition-delivery.js`,
    'reader.bookmark.length === 0 && reader.through > 0',
    'true',
    60,
  ),
  eventBug(
    'forget-the-standby',
    'a restart forgets the events that other regions have not confirmed',
    `${OUTBOX}/transition-delivery.js`,
    'this.#standby.firstAwaitedPosition ?? reached',
    'reached',
    400,
  ),
  eventBug(
    'never-take-over',
    'the events of a silent region are awaited forever',
    `${OUTBOX}/peer-reports.js`,
    'now - at >= takeoverAfterMs',
    'false',
    60,
  ),
  eventBug(
    'confirm-a-lost-tail',
    'a region confirms events that a power failure took from it',
    `${OUTBOX}/peer-reports.js`,
    'at > ancestor.through',
    'false',
    800,
  ),
  eventBug(
    'everybody-emits',
    'every region delivers the events of all',
    `${OUTBOX}/recorder.js`,
    'fact.sender = sender;',
    '',
    60,
  ),
  eventBug(
    'id-by-the-last-renewal',
    'the id of a creation depends on when a region first saw the session',
    `${OUTBOX}/facts.js`,
    'key, after.limit.createdAt, after',
    'key, after.idle.deadline, after',
    60,
  ),
  eventBug(
    'take-over-after-the-end',
    'an event that is taken over comes after the end of its session',
    `${OUTBOX}/transition-delivery.js`,
    'this.#sessionsToResend.add(fact.key);',
    ';',
    200,
  ),
  eventBug(
    'never-revive',
    'a session that expired and lives on gets no event',
    `${OUTBOX}/recorder.js`,
    'this.#recordRevival(key, before, entry);',
    ';',
    60,
  ),
  eventBug(
    'drop-a-refused-expiry',
    'an expiry that the disk refuses is not recorded again',
    'replica/dist/reaper.js',
    'store.updateExpiryState(key, record, 0, 0)',
    'true',
    200,
  ),
  eventBug(
    'keep-notes-of-refused-commits',
    'a commit that the disk refuses still has an event',
    'store/dist/journal/writer.js',
    'this.notes.out.clear();',
    'this.notes.out.raw(batch.notes.bytes);',
    60,
  ),
]
