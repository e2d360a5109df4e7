/** Tests applying records from peers on an engine that reads its rows asynchronously. */
import {
  changeSession,
  createDocument,
  createSession,
  DEFAULT_LIMITS,
  type Decision,
  encodeItem,
  encodeRecord,
  materialize,
  type SessionRecord,
} from '@sojourn/core/internal'
import { RecordStore } from '@sojourn/store'
import { expect, it } from 'vitest'
import { StoreMachine } from '#support/stores/store-machine.js'
import { keyOf } from '#support/stores/store-world.js'
import { Intake } from '../../src/peering/receiving/intake.js'

const key = keyOf(1)
const HOUR_MS = 3_600_000
const nothing = () => {}
const actorOf = (digit: number): string => `${digit}`.repeat(32)

class Receiver extends StoreMachine {
  get now(): number {
    return this.clock.wall
  }

  /** Opens the store, with an empty cache. */
  async open(): Promise<Intake> {
    const limits = DEFAULT_LIMITS
    const hooks = { committed: nothing, refused: nothing, fenced: nothing, failed: nothing, corrupt: nothing }
    const options = { ...hooks, location: '/', fsync: 'everysec', limits, maxLifetimeMs: HOUR_MS } as const
    await this.opened(
      (engine, { ports: { clock, random } }) =>
        RecordStore.open({ ...options, engine, clock, random, handover: () => undefined, vector: () => [] }),
      undefined,
    )
    const listeners = {
      actors: { retireActorIn: nothing, retireReturnedActor: nothing },
      conflicts: { reportLostEdits: nothing },
      outbox: { recordOvertaken: nothing },
      reportFault: nothing,
    }
    return new Intake({
      ...listeners,
      store: this.store,
      settings: { limits, members: 2 },
      clock: { now: () => this.now },
    } as never)
  }
}

const recordsAt = (now: number) => {
  const document = createDocument({}, actorOf(1), { maxDepth: 1 })
  const lifetime = { idleTimeoutMs: HOUR_MS, lifetimeMs: HOUR_MS, author: actorOf(1) }
  const first = (createSession(undefined, now, { document, ...lifetime }) as Decision).next!
  const withField = (name: string, digit: number) => {
    const writer = { author: actorOf(digit), actorFor: () => actorOf(digit) }
    const edit = () => [{ kind: 'set', path: `/${name}`, value: true } as const]
    const request = { key, edit, view: () => ({}), touch: false, renewal: {}, writer }
    return (changeSession(first, now, request) as Decision).next!
  }
  return { first, held: withField('held', 2), sent: withField('sent', 3) }
}

const encoded = (records: readonly SessionRecord[]) => records.map((each) => ({ key, record: encodeRecord(each) }))

const WAYS: Record<string, (intake: Intake, ...records: SessionRecord[]) => Promise<unknown>> = {
  'a catch-up': async (intake, ...records) => {
    const items = encoded(records).map((each) => encodeItem({ type: 'record', ...each }))
    const origin = { feed: actorOf(4), sequence: 1 }
    return Promise.all((await intake.applyItems({ region: 'us', items, origin, arrival: 'scan' })).writes)
  },
  'a repair': (intake, ...records) => intake.mergeRecords(encoded(records), 'us'),
}

it.each(Object.keys(WAYS))(
  '[KEEP-1] a crash loses no write after an old and a new state of one session have arrived by %s',
  async (way) => {
    const machine = new Receiver({ seed: 1, appendMs: 1, isRemote: true })
    const { first, held, sent } = recordsAt(machine.now)
    await machine.settled(WAYS[way]!(await machine.open(), held))
    await machine.stop('close')
    await machine.settled(WAYS[way]!(await machine.open(), first, sent))
    await machine.stop('kill')
    await machine.open()
    const { record } = (await machine.settled(machine.store.read(key))) as { record: SessionRecord & { kind: 'live' } }
    expect(materialize(record.document).data).toEqual({ held: true, sent: true })
  },
)
