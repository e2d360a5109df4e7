/** Invalid frames and items from a peer that knows the secret. */
import { createHash, randomBytes } from 'node:crypto'
import {
  EMPTY_FOLD,
  encodeItem,
  encodeRecord,
  type Item,
  incrementEdits,
  mutate,
  newIdleDeadline,
  type Op,
  type OpId,
  sessionKey,
} from '@sojourn/core/internal'
import type { Fault } from '@sojourn/replica'
import { encodeMessage } from '@sojourn/wire'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { hex } from '#support/hostile/peer.js'
import {
  ACTOR,
  a,
  c,
  change,
  changes,
  changesOf,
  closeBoth,
  expectService,
  ID,
  items,
  KEY,
  linkPeer,
  linkPeerForEach,
  liveRecord,
  MAX_FRAME_BYTES,
  MESSAGES,
  openBoth,
  peer,
  record,
  refused,
  segment,
} from '#support/hostile/region.js'
import { seeded } from '#support/seeded.js'
import { until } from '#support/until.js'

beforeEach(() => openBoth())
afterEach(closeBoth)

describe('invalid input from an authenticated peer', () => {
  linkPeerForEach()

  test.each(
    MESSAGES.filter(({ type }) => ['greet', 'prove', 'accept', 'hello'].includes(type)).map(
      (message) => [message.type, message] as const,
    ),
  )('a region closes the link of a peer that repeats the handshake frame %s', (_type, message) =>
    refused('FRAME_UNEXPECTED', () => peer.send(message)),
  )

  test.each(MESSAGES.map((message) => [message.type, message] as const))(
    'a region closes the link of a peer that sends a truncated %s frame',
    async (_type, message) => {
      const whole = encodeMessage(message)
      // Each truncation needs its own connection, so only the first, the last and one between are tested here. The
      // codec's property tests cover all of them.
      for (const length of new Set([0, 1, whole.length >> 1, whole.length - 1])) {
        await refused('FRAME_INVALID', () => peer.sendBytes(whole.subarray(0, length)))
        await linkPeer()
      }
    },
  )

  test('a region closes the link of a peer that sends extra bytes after a frame', () =>
    refused('FRAME_INVALID', () => peer.sendBytes(Buffer.concat([encodeMessage(MESSAGES[5]!), Buffer.of(0)]))))
  test('a region closes the link of a peer that sends an unknown frame type', () =>
    refused('FRAME_INVALID', () => peer.sendBytes(Buffer.of(99, 0))))
  test('a region closes the link of a peer that sends a text frame', () =>
    refused('FRAME_INVALID', () => peer.sendBytes('hello')))
  test('a region closes the link of a peer that sends a frame larger than maxFrameBytes', () =>
    refused('FRAME_TOO_LARGE', () => peer.sendBytes(randomBytes(MAX_FRAME_BYTES + 1))))
  test('a region closes the link of a peer that announces a longer list than the frame holds', () =>
    refused('FRAME_INVALID', () => peer.sendBytes(Buffer.from('0bffffffffffff0f', 'hex'))))
  test('a region closes the link of a peer whose clock jumps an hour ahead', () =>
    refused('LINK_SKEW', () => peer.beat({ clock: Date.now() + 3_600_000 })))
  test('a region closes the link of a peer that sends a range of writes that ends before it begins', () =>
    refused('FRAME_INVALID', () => segment([], { from: 9, through: 3 })))

  test('a region refuses a replicated write that consists of random bytes', () =>
    refused('FRAME_INVALID', () => segment([seeded(1).bytes(60)])))
  test('a region refuses a truncated write from a peer', () =>
    refused('FRAME_INVALID', () => segment([encodeItem(record()).subarray(0, 20)])))
  test('a region refuses a truncated record from a peer', () =>
    refused('RECORD_INVALID', () =>
      items({ type: 'record', key: KEY, record: encodeRecord(liveRecord()).subarray(0, -3) }),
    ))
  test('a region applies no write of a frame in which a valid write precedes an invalid one', () =>
    refused(['FRAME_INVALID', 'RECORD_INVALID', 'CHANGE_INVALID'], () =>
      items(record(), changesOf(change({}, (bytes) => bytes.with(20, bytes[20]! ^ 1)))),
    ))
  test.each(['/__xroto__', '/cart/__xroto__', '/a/b/__xroto__'])(
    "a region refuses a peer's record with the key __proto__ (substituted for __xroto__ in %s)",
    (path) =>
      refused('RECORD_INVALID', () => {
        const encoded = Buffer.from(encodeRecord(liveRecord({ document: documentAt(path) })))
        encoded.write('__proto__', encoded.indexOf('__xroto__'))
        items({ type: 'record', key: KEY, record: encoded })
      }),
  )
  const documentAt = (path: string) => mutate(EMPTY_FOLD, ACTOR, incrementEdits({}, path, 1))!.fold

  const map = (counter: number) => ({ counter, actor: ACTOR })
  const made = (key: string, obj?: OpId): Op => ({ action: 'make', obj, key, pred: [] })
  const put = (key: string, obj?: OpId): Op => ({ action: 'set', obj, key, value: 1, pred: [] })
  test.each<[string, Op[]]>([
    ['of the session', [put('__proto__')]],
    ['of an object', [made('cart'), put('__proto__', map(1))]],
    ['of an object in an object', [made('a'), made('b', map(1)), put('sound', map(2)), put('__proto__', map(2))]],
    ['that is an object', [made('__proto__'), put('isAdmin', map(1))]],
    ['of an object, and is one', [made('cart'), made('__proto__', map(1))]],
  ])("a region refuses a peer's change of the field __proto__ %s", (_, ops) =>
    refused('CHANGE_INVALID', () => items(changesOf(change({ ops })))),
  )
  test.each<[string, Op[]]>([
    ['of the session', [put('a'), put('a')]],
    ['of an object', [made('cart'), put('a', map(1)), put('a', map(1))]],
  ])("a region refuses a peer's change that writes one field %s twice", (_, ops) =>
    refused('CHANGE_INVALID', () => items(changesOf(change({ ops })))),
  )
  test("a region refuses a peer's change that nests objects 2,000 levels deep", () =>
    refused('CHANGE_INVALID', () => {
      const ops = Array.from({ length: 2_000 }, (_, index) => made('a', index === 0 ? undefined : map(index)))
      items(changesOf(change({ ops })))
    }))
  test("a region refuses a peer's change that sets a field in a value that is not an object", () =>
    refused('CHANGE_INVALID', () => items(changesOf(change({ ops: [put('a'), put('b', map(1))] })))))
  test("a region refuses a peer's change with a flipped bit", async () => {
    const { length } = change().bytes
    for (const at of [0, 4, 9, 12, length >> 1, length - 1]) {
      await refused('CHANGE_INVALID', () => items(changesOf(change({}, (bytes) => bytes.with(at, bytes[at]! ^ 0x40)))))
      await linkPeer()
    }
  })
  test("a region refuses a peer's change without operations", () =>
    refused('CHANGE_INVALID', () => items(changesOf(change({ ops: [] })))))
  test("a region refuses a peer's change that skips a million operation numbers", () =>
    refused('CHANGE_INVALID', () => items(changesOf(change({ startOp: 1_000_000 })))))
  test("a region refuses a peer's change that overwrites an unknown operation", () =>
    refused('CHANGE_INVALID', () =>
      items(changesOf(change({ ops: [{ ...put('by'), pred: [{ counter: 1, actor: hex(16) }] }] }))),
    ))
  test("a region quickly refuses a peer's change that encodes a million operations in 64 bytes", async () => {
    // Operations are stored in columns of runs: [count, value]. The key "by" is repeated a million times.
    const encoded = Buffer.from(change().bytes)
    const key = encoded.indexOf('by')
    expect(encoded[key - 1]).toBe(2)
    await refused('CHANGE_INVALID', () => items(changesOf({ bytes: rleBomb(), context: [] })))
    // This fault comes from the count at the start of a run, before any of its values is made.
    expect(changes.map(({ why }) => why).join()).toMatch(/more than \d+ values/)
  })

  /** A change whose columns each repeat one value a million times. */
  const rleBomb = (): Uint8Array => {
    const million = [0xc0, 0x84, 0x3d]
    const columns: [number, number[]][] = [
      [0x15, [...million, 2, ...Buffer.from('by')]],
      [0x34, million],
      [0x42, [...million, 1]],
      [0x56, [...million, 0]],
      [0x70, [...million, 0]],
    ]
    const body = Buffer.concat([
      Buffer.of(0, 16),
      Buffer.from(ACTOR, 'hex'),
      Buffer.of(1, 1, 0, 0, 0, columns.length),
      Buffer.from(columns.flatMap(([specification, bytes]) => [specification, bytes.length])),
      Buffer.from(columns.flatMap(([, bytes]) => bytes)),
    ])
    return withChecksum(Buffer.concat([Buffer.of(1, body.length), body]))
  }
  const withChecksum = (hashed: Uint8Array): Uint8Array =>
    Buffer.concat([Buffer.from('856f4a83', 'hex'), createHash('sha256').update(hashed).digest().subarray(0, 4), hashed])

  test("a region refuses a peer's small change that repeats a long key in thousands of objects", async () => {
    const objects = Array.from({ length: 4_000 }, (_, index) => made(String(index)))
    const longKey = 'k'.repeat(100_000)
    const bomb = change({ ops: [...objects, ...objects.map((_, index) => put(longKey, map(index + 1)))] })
    expect(bomb.bytes.length).toBeLessThan(MAX_FRAME_BYTES)
    await refused('CHANGE_INVALID', () => items(changesOf(bomb)))
    expect(changes.map(({ why }) => why).join()).toMatch(/keys of a change expand/)
  })

  test('a region refuses a compressed change from a peer', () =>
    refused('CHANGE_INVALID', () =>
      items(changesOf({ bytes: withChecksum(Buffer.concat([Buffer.of(2, 100), seeded(1).bytes(100)])), context: [] })),
    ))

  test("a region ignores a peer's writes that are dated far in the future, and keeps the link", async () => {
    const idle = newIdleDeadline(60_000, Date.now() + 30 * 86_400_000, ACTOR)
    const before = await a.get(ID)
    const faults: Fault[] = []
    a.on('fault', (fault) => faults.push(fault))
    const sound = ['sound 1', 'sound 2']
    items(
      { type: 'lease', key: sessionKey(ID), idle },
      record({ idle }),
      ...sound.map((id) => record({}, sessionKey(id))),
    )
    await until(() => a.status().vector[peer.feed] === 1, 'the feed to be claimed to its end')
    expect(peer.ended).toBeUndefined()
    expect(a.status().totals.refusedItems).toBe(2)
    expect(faults).toContainEqual({ code: 'ITEM_REFUSED', message: expect.stringContaining('sent 2 sessions') })
    expect((await a.get(ID))?.expiresAt).toBe(before?.expiresAt)
    // The read is local, because this peer answers no question about an unknown id.
    expect(await a.get('what the hostile peer makes', { read: 'local' })).toBeUndefined()
    for (const id of sound) expect(await a.get(id)).toBeDefined()
    await expectService()
  })

  // A number at the end of its range must be refused: the next one, made here, could not be stored or sent.
  const goOn = async (id: string, by: string) => {
    await a.update(id, { by })
    await a.touch(id, { idleTimeout: '2h' })
    await until(async () => (await c.get(id))?.data.by === by, 'the honest peer to get what was built on it')
  }
  const refusedOrHarmless = async (item: Item, id: string) => {
    items(item)
    await until(() => peer.ended || a.status().vector[peer.feed] === 1, 'the item to be refused, or to be taken in')
    if (peer.ended) expect(peer.ended.reason).toMatch(/^(FRAME|RECORD|CHANGE)_INVALID/)
    if (await a.get(id)) await goOn(id, 'a')
    await expectService()
  }
  const MAX = Number.MAX_SAFE_INTEGER

  test('a region keeps serving after a peer sends an idle deadline with the highest possible timestamp counter', () => {
    const timestamp = { time: Date.now() + 3_600_000, count: MAX, actor: ACTOR }
    const idle = { timestamp, idleTimeoutMs: 60_000, deadline: Date.now() + 60_000, retainUntil: Date.now() + 60_000 }
    return refusedOrHarmless({ type: 'lease', key: sessionKey(ID), idle }, ID)
  })
  test('a region keeps serving after a peer sends an idle timeout that overflows its deadline', () => {
    const timestamp = { time: Date.now(), count: 1, actor: ACTOR }
    const idle = { timestamp, idleTimeoutMs: MAX, deadline: Date.now() + 60_000, retainUntil: Date.now() + 60_000 }
    return refusedOrHarmless({ type: 'lease', key: sessionKey(ID), idle }, ID)
  })
  test.each([
    [MAX, 1],
    [1, MAX],
    [MAX, MAX],
    [2 ** 32, 2 ** 32],
  ])(
    'a region keeps serving after a peer sends a record with extreme sequence numbers (change %d, operation %d)',
    (seq, maxOp) => {
      const id = 'what the hostile peer makes'
      const { document } = liveRecord()
      return refusedOrHarmless(record({ document: { ...document, seen: new Map([[ACTOR, { seq, maxOp }]]) } }), id)
    },
  )
  test('a region keeps serving after a peer sends a session whose deadlines exceed every limit', async () => {
    const limit = { createdAt: Date.now(), deadline: MAX, retainUntil: MAX }
    const idle = {
      timestamp: { time: Date.now(), count: 0, actor: ACTOR },
      idleTimeoutMs: 60_000,
      deadline: MAX,
      retainUntil: MAX,
    }
    await refusedOrHarmless(record({ limit, idle }), 'what the hostile peer makes')
  })
  test('a region keeps serving after a peer sends a tombstone that never expires', async () => {
    const end = { reason: 'logout' as const, timestamp: { time: MAX, count: MAX, actor: ACTOR }, retainUntil: MAX }
    await refusedOrHarmless({ type: 'end', key: KEY, end }, 'what the hostile peer makes')
  })
})
