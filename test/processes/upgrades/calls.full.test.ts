/** Clients and servers beside a real build whose protocol listed the options of calls itself. */
import * as clients from '@sojourn/client'
import * as core from '@sojourn/core/internal'
import * as gateway from '@sojourn/gateway'
import { openRegion } from '@sojourn/region'
import * as replicas from '@sojourn/replica'
import * as wire from '@sojourn/wire'
import { afterEach, beforeAll, describe, expect, it } from 'vitest'
import { EXAMPLE_CONTEXT, exampleArguments, exampleOptions, requiredOptions } from '#support/example-calls.js'
import { BUILDING_MS, buildOf, loadEarlier } from '#support/processes/earlier-build.js'
import { startMember } from '#support/processes/region-member.js'
import { ANYBODY } from '#support/regions/entry-point.js'
import { closeOpened, temporary } from '#support/regions/replica.js'
import { Opened } from '#support/regions/serve.js'

const CURRENT = { core, wire, clients, gateway, replicas }
type Build = typeof CURRENT

const subjectKey = 'a key for the subjects of these tests'

/** The earlier build has a symbol for each part of a call's context. These are the names of its exports. */
const EARLIER_SYMBOLS = {
  nextId: 'NEXT_ID',
  writeId: 'WRITE_ID',
  batch: 'BATCH',
  shard: 'SHARD',
  ifKnown: 'IF_KNOWN',
  unlessAfter: 'READ_AT',
}

describe('the current build and an earlier one (commit b1812629)', () => {
  let urlOf: (name: string) => string
  let earlier: Build
  beforeAll(async () => {
    urlOf = await buildOf('b1812629')
    earlier = {
      core: loadEarlier(urlOf('core').replace('index.js', 'internal.js')),
      wire: loadEarlier(urlOf('wire')),
      clients: loadEarlier(urlOf('client')),
      gateway: loadEarlier(urlOf('gateway')),
      replicas: loadEarlier(urlOf('replica')),
    }
  }, BUILDING_MS)

  const opened = new Opened()
  afterEach(async () => {
    await opened.close()
    await closeOpened()
  })

  /** Returns each option of a call that the earlier build has, alone, and then all of them together. */
  const optionSetsOf = (name: core.CallName): object[] => {
    const examples = exampleOptions(name)
    const entries = [...earlier.core.CALLS[name].options.rules.keys()].map((option) => [option, examples[option]])
    for (const [option, value] of entries) expect(value, `${name} still has ${option}`).toBeDefined()
    const sets = [{}, ...entries.map((entry) => Object.fromEntries([entry])), Object.fromEntries(entries)]
    return sets.map((options) => ({ ...requiredOptions(name), ...options }))
  }

  const connectTo = async (client: Build, server: Build, protocol: string, sessions?: core.SessionApi) => {
    const replica = opened.add(await server.replicas.openReplica({ region: 'eu', location: ':memory:', subjectKey }))
    const listening = { replica, tokens: ANYBODY, listen: { port: 0 } }
    if (sessions) sessions.lifetimes = () => replica.lifetimes()
    const { address } = opened.add(
      await server.gateway.listenForClients({ ...listening, ...(sessions && { sessions }) }),
    )
    return opened.add(await client.clients.connect({ url: `${protocol}://127.0.0.1:${address.port}`, timeout: '5m' }))
  }

  it('[UPGRADE-1] [WIRE-6] a request for the earlier version has the same bytes, with every option and context', () => {
    const capabilities = wire.clientCapabilitiesOf({
      ...earlier.wire.withRegionCapabilities(earlier.wire.protocolOfferOf(earlier.wire.CLIENT_DIALECT), false),
      version: earlier.wire.CLIENT_DIALECT.newest,
    })
    const bytesOf = (build: Build, name: core.CallName, options: object): string => {
      const request = build.wire.requestOf(build.core.CALLS[name], exampleArguments(name), options)
      const adapted = build.wire.adaptToServer(request, (capability) => capabilities.includes(capability))
      const out = new build.core.ByteWriter()
      build.wire.writeFromClient(out, Object.assign(adapted, { watch: false }))
      return Buffer.from(out.finish()).toString('hex')
    }
    const symbolOf = (part: string) => Reflect.get(earlier.core, Reflect.get(EARLIER_SYMBOLS, part)) as symbol
    const context = Object.entries(EXAMPLE_CONTEXT).filter(([part]) => part in EARLIER_SYMBOLS)
    const symbols = Object.fromEntries(context.map(([part, value]) => [symbolOf(part), value]))
    for (const name of earlier.core.CALL_NAMES.filter((call) => core.CALLS[call].returns !== 'list'))
      for (const options of optionSetsOf(name)) {
        expect(bytesOf(CURRENT, name, options), name).toBe(bytesOf(earlier, name, options))
        const withContext = core.withContext(options, Object.fromEntries(context))
        expect(bytesOf(CURRENT, name, withContext), name).toBe(bytesOf(earlier, name, { ...options, ...symbols }))
      }
    expect(wire.protocolOfferOf(wire.CLIENT_DIALECT, 13)).toEqual(
      earlier.wire.protocolOfferOf(earlier.wire.CLIENT_DIALECT),
    )
  })

  describe.each(['ws', 'http'])('over %s', (protocol) => {
    /** Makes every call with every option, and returns the calls as the server's session API received them. */
    const arrivals = async (client: Build, server: Build): Promise<unknown[]> => {
      const received: unknown[] = []
      const recorder = new server.core.SessionCalls(({ name, args, options, declaration, context }) => {
        const named = Object.fromEntries(Object.entries(options ?? {}))
        // These have no effect on an increment, and the binary protocol of the earlier build has no place for them.
        if (name === 'increment') for (const option of ['atomic', 'merge']) delete named[option]
        // The current client draws the id of a new session itself.
        if (context?.writeId?.newId) delete named.id
        received.push([name, args.slice(0, declaration.parameters.length), named])
        throw new server.core.SojournError('SESSION_NOT_FOUND', 'the call was only recorded')
      })
      const api = await connectTo(client, server, protocol, recorder)
      for (const name of earlier.core.CALL_NAMES.filter((call) => core.CALLS[call].returns !== 'list'))
        for (const options of optionSetsOf(name))
          await expect(new client.core.Call(name, [...exampleArguments(name), options]).on(api)).rejects.toThrow(
            'recorded',
          )
      return received
    }

    it('[UPGRADE-1] [WIRE-6] every option reaches a server of either build from a client of either build', async () => {
      const expected = await arrivals(earlier, earlier)
      expect(expected.length).toBeGreaterThan(100)
      expect(await arrivals(earlier, CURRENT)).toEqual(expected)
      expect(await arrivals(CURRENT, earlier)).toEqual(expected)
      expect(await arrivals(CURRENT, CURRENT)).toEqual(expected)
    })

    /** Takes two sessions through their lives, and returns what the caller sees. */
    const lives = async (client: Build, server: Build): Promise<unknown[]> => {
      const api = await connectTo(client, server, protocol)
      const seen: unknown[] = []
      const see = async (result: Promise<core.Session>) => {
        const { id, data, subject, device, auth, createdAt, expiresAt } = await result
        seen.push([data, subject, device, auth?.acr, auth?.amr, Math.round((expiresAt - createdAt) / 3_600_000)])
        return id
      }
      // The first request needs the current version, and its batch must keep its order at the earlier server, too.
      const guest = core.newSessionId(core.systemRandom)
      const [, rotated] = await Promise.all([
        see(
          api.create({ n: 1, user: { name: 'a' } }, { id: guest, idleTimeout: '2h', atomic: ['/user'], write: 'all' }),
        ),
        see(api.rotate(guest, { grace: '1m' })),
      ])
      await see(api.increment(guest, '/n', 2, { idleTimeout: '3h', atomic: ['/user'] }))
      const auth = { acr: 'gold', amr: ['pwd'], sid: 'a sid' }
      const id = await see(api.elevate(rotated, { subject: 'ada', device: 'phone', auth, maxLifetime: '1h' }))
      await see(api.update(id, (data) => ({ ...data, cart: ['tea'] }), { merge: ['/cart'], touch: false }))
      const other = await see(api.create({}, { subject: 'ada', device: 'laptop' }))
      for await (const { device } of api.sessionsOf('ada')) seen.push(device)
      seen.push(await api.get(guest), (await api.endSubject('ada', { sid: 'a sid', reason: 'revoked' })).ended)
      seen.push(await api.get(id), await api.isLive(core.sessionKey(other)), await api.endAll())
      return seen
    }

    it('[UPGRADE-1] clients and servers of both builds give the same results for writes, logins and ends', async () => {
      const expected = await lives(earlier, earlier)
      expect(expected.slice(-5)).toEqual([undefined, 1, undefined, true, 1])
      expect(await lives(earlier, CURRENT)).toEqual(expected)
      expect(await lives(CURRENT, earlier)).toEqual(expected)
      expect(await lives(CURRENT, CURRENT)).toEqual(expected)
    })
  })

  it('[UPGRADE-1] [NET-20] an owner of the earlier build never gets the secret of a repeated rotation twice', async () => {
    const options = { region: 'eu', location: await temporary(), subjectKey }
    opened.add(await startMember(options, [], urlOf('region')))
    const caller = opened.add(await openRegion({ ...options, processes: { runsShards: false } }))
    const { id } = await caller.create({ n: 1 })
    const nextId = core.withNewSecret(id, core.systemRandom)
    const rotate = () => caller.rotate(id, core.withContext({ grace: 60_000 }, { nextId }))
    const ids = [(await rotate()).id, (await rotate()).id]
    expect(new Set(ids).size).toBe(2)
    // A login replaces all secrets, so it keeps the one that its caller chose.
    const loggedIn = await caller.elevate(ids[1]!, core.withContext({ subject: 'ada' }, { nextId }))
    expect(loggedIn).toMatchObject({ id: nextId, data: { n: 1 } })
  })
})
