/** The judge, the audit and the arguments of `npm run nemesis -- links`. */
import { describe, expect, it } from 'vitest'
import type { Request } from '../../nemesis/src/app/instance.js'
import type { ShardLinks } from '../../nemesis/src/app/probe.js'
import { hasPassed, type Outcome, rowOf, whyNotInSync } from '../../nemesis/src/links/judge.js'
import { scenario, settingsOf } from '../../nemesis/src/links/scenario.js'
import { Users } from '../../nemesis/src/links/users.js'
import { randomFrom } from '../../nemesis/src/random.js'
import { readArguments } from '../../nemesis/src/scenario.js'

describe('links in sync', () => {
  const shard = (peer: string, link: Partial<ShardLinks['links'][string]> = {}, sessions = 100): ShardLinks => ({
    sessions,
    links: { [peer]: { state: 'live', unacked: 0, toReceive: 0, ...link } },
  })
  const judge = (...eu: ShardLinks[]) => whyNotInSync({ eu, us: [shard('eu'), shard('eu')] }, 2, 40)

  it('links are in sync with a few commits in flight, in any state but down', () =>
    expect(judge(shard('us', { unacked: 20 }), shard('us', { unacked: 20, state: 'lagging' }))).toBeUndefined())

  it.each([
    ['us has not acknowledged 42 commits of eu', [shard('us', { unacked: 21 }), shard('us', { unacked: 21 })]],
    ['eu lacks 41 commits of us', [shard('us'), shard('us', { toReceive: 41 })]],
    ['us has not reported to eu', [shard('us'), shard('us', { toReceive: undefined })]],
    ['1 of 2 links from eu to us are down', [shard('us'), shard('us', { state: 'down' })]],
    ['2 of 2 links from eu to us are down', [shard('ap'), shard('ap')]],
    ['eu runs 1 of 2 shards', [shard('us')]],
    ['the regions have 150, 200 sessions', [shard('us'), shard('us', {}, 50)]],
  ])('links are not in sync if %s', (reason, shards) => expect(judge(...shards)).toBe(reason))
})

describe('the outcome of a bad link', () => {
  const outcome: Outcome = {
    name: 'cut',
    regions: 2,
    mbit: 2,
    maxWaitMs: 60_000,
    inSyncMs: 4_240,
    wireBytes: 3e6,
    changedBytes: 6e5,
    logoutsMs: [300, 100, 200],
    requests: 5_000,
    failed: 3,
    slow: 7,
    wrong: 0,
  }

  it('a situation passes with failed requests, but not with a wrong answer or a lasting backlog', () =>
    expect([outcome, { ...outcome, wrong: 1 }, { ...outcome, inSyncMs: undefined }].map(hasPassed)).toEqual([
      true,
      false,
      false,
    ]))

  it('the row compares a catch-up with its time on the spare bandwidth, and counts slow trips separately', () => {
    const catchUp = { ms: 12_000, backlogBytes: 2e6, writtenBytes: 6e5, wireBytes: 2.88e6 }
    const row = rowOf({ ...outcome, catchUp, tripsMs: [90, 400] })
    expect(row).toContain('(linked for 12.0 s, 1.20× the ideal; 50 kB/s written, 240 kB/s sent)')
    expect(row).toContain('| 7, and 1 of 2 trips |')
  })

  it('the row of a situation shows its figures, and the limit of a wait that was given up', () => {
    expect(rowOf(outcome)).toBe(
      '| cut | 2 | 2 | 4.2 s | 3.0 MB / 0.60 MB (5.0×) | 0.2 s / 0.3 s | 3 of 5,000 | 7 | 0 |',
    )
    expect(rowOf({ ...outcome, inSyncMs: undefined, logoutsMs: [100, 200, Number.POSITIVE_INFINITY] })).toMatch(
      /\| > 60 s \| .* \| 0\.2 s \/ > 60 s \|/,
    )
  })
})

describe('the audit after a bad link', () => {
  type Store = Map<string, { user: string; cart: string[] }>

  /** The production app, on a map. */
  const answer = (store: Store, { method, path, cookie = '', body }: Request) => {
    const user = (body as { user: string } | undefined)?.user
    if (user) store.set(user, { user, cart: [] })
    if (path === '/logout') store.delete(cookie)
    const session = store.get(user ?? cookie)
    const item = path.split('/cart/')[1]
    if (session && item)
      session.cart = method === 'POST' ? [...session.cart, item] : session.cart.filter((other) => other !== item)
    return { status: 200, text: JSON.stringify(session ?? { user: null, cart: [] }), cookie: user }
  }

  /** Three users log in and edit their carts in `eu`, and the first logs out. Returns the wrong answers. */
  const audit = async (damage: (stores: { eu: Store; us: Store }) => unknown) => {
    const stores: { eu: Store; us: Store } = { eu: new Map(), us: new Map() }
    const pick = (region: string) => ({ send: async (request: Request) => answer(stores[region as 'eu'], request) })
    const users = new Users(pick, randomFrom(1), () => {})
    await users.logIn('eu', 3)
    await users.edit('eu', 3)
    await users.resize(2, 'eu')
    stores.us = structuredClone(stores.eu)
    damage(stores)
    await users.audit(['eu', 'us'], 'all')
    return users.tally.wrong
  }

  it.each([true, false])(
    "a traveller's page is wrong unless it has the last write (shared store: %s)",
    async (isShared) => {
      const stores: { eu: Store; us: Store } = { eu: new Map(), us: new Map() }
      const over = new AbortController()
      const pick = (region: string) => ({
        async send(request: Request) {
          if (request.path.endsWith('?follow')) over.abort()
          return answer(stores[region as 'eu'], { ...request, path: request.path.replace('?follow', '') })
        },
      })
      const users = new Users(pick, randomFrom(1), () => {})
      await users.logIn('eu', 1)
      stores.us = isShared ? stores.eu : structuredClone(stores.eu)
      await users.edit('eu', 1)
      expect(await users.alternate(1, Promise.resolve(), over.signal)).toHaveLength(1)
      expect(users.tally.wrong).toBe(isShared ? 0 : 1)
    },
  )

  it('the audit accepts regions that equal the ledger', async () => expect(await audit(() => {})).toBe(0))

  it.each<[string, Parameters<typeof audit>[0]]>([
    ['a session that did not arrive', ({ us }) => us.delete('user-2')],
    ['an edit that did not arrive', ({ us }) => us.get('user-2')!.cart.pop()],
    ['an edit that all regions lost', ({ eu, us }) => [eu, us].map((store) => store.get('user-2')!.cart.pop())],
    ['a logout that did not arrive', ({ us }) => us.set('user-1', { user: 'user-1', cart: [] })],
  ])('the audit finds %s', async (_, damage) => expect(await audit(damage)).toBeGreaterThan(0))
})

describe('the arguments of `npm run nemesis -- links`', () => {
  const readSettings = (args: string[]) => settingsOf(readArguments(scenario, args).options)

  it('a run on PostgreSQL has sixteen shards, and a larger run waits longer', () => {
    expect(readSettings([])).toMatchObject({ shards: 1, maxWaitMs: 102_000, minutes: undefined })
    expect(readSettings(['--server', 'postgres', '--sessions', '4000'])).toMatchObject({
      shards: 16,
      maxWaitMs: 174_000,
    })
  })

  it.each([
    ['--only cut,rain', 'there is no situation rain'],
    ['--server redis', 'give directory, postgres'],
    ['--sessions 1.5', 'give a whole number from 1'],
    ['--minutes 0', 'give a positive number'],
  ])('`npm run nemesis -- links` refuses %s', (line, reason) =>
    expect(() => readSettings(line.split(' '))).toThrow(reason),
  )
})
