/** Splits and moves of a region that serves, in virtual time. */
import type { RegionOptions } from '@sojourn/region'
import { describe, expect, it, onTestFinished } from 'vitest'
import { runs } from '#support/runs.js'
import { memorySink } from '#support/services/memory-sink.js'
import { FAULTS, MOVES, moveWithFault } from '#support/simulation/move-faults.js'
import { MovingLoad } from '#support/simulation/moving-load.js'
import { MovingWorld, type Running } from '#support/simulation/moving-world.js'
import type { SimulatedDatabase } from '../../../sim/src/processes/database.js'
import type { Directory } from '../../../sim/src/processes/directory-engine.js'
import { createMetadataApi } from '../../../sim/src/processes/tables.js'
import { MoveMetadata, releaseOldLocation } from '../../src/moving/move-metadata.js'

type Options = Partial<RegionOptions>

const secret = 'the secret of these tests, long enough'
const NAMES = Object.keys(MOVES) as (keyof typeof MOVES)[]

const start = (seed: string) => {
  const world = new MovingWorld(seed)
  onTestFinished(() => world.close())
  return { world, load: new MovingLoad(world) }
}

/** Adds a process with the new options, and then stops the old one. */
const replace = async (world: MovingWorld, old: Running, options: Options): Promise<Running> => {
  const name = old.name.replace(/\d+$/, (number) => `${Number(number) + 10}`)
  const next = await world.open(name, { ...old.options, ...options })
  await world.stop(old)
  return next
}

const reasonsAt = ({ region }: Running) => region.status().move?.reasons.join() ?? ''

describe('a region that moves while it serves', () => {
  it.each(NAMES)('a serving region completes each kind of move without a failed call: %s', async (move) => {
    const { load } = await moveWithFault(move, 'kill', undefined)
    expect(load.failures).toEqual([])
    expect(load.longestMs).toBeLessThan(1_000)
  })

  // packages/region/test/simulation/move-steps.full.test.ts has every step.
  it.each(FAULTS)('[MOVE-3] a region runs in exactly one location after a fault during its move: %s', async (fault) => {
    for (let run = 0; run < runs(5); run++) await moveWithFault(NAMES[(run + fault.length) % 4]!, fault, 14 + run * 3)
  })

  it('a split erases the old shards even if the storage was full right after the decision', async () => {
    const { world, load } = start('full')
    const a = await world.open('eu-1', { location: 'dir' })
    await load.fill(a.region, 5)
    let refusals = 2
    world.stepping = ({ what }) => (what === 'claim moved' && refusals-- > 0 ? 'refused' : undefined)
    const b = await replace(world, a, { shards: 2 })
    await world.moved(2)
    expect(world.recordsIn('dir')).toBe(0)
    await load.check(b.region)
  })

  it('a move waits for a process that still has the old options, and is cancelled if the options are reverted', async () => {
    const { world, load } = start('back')
    const before = { location: 'dir' }
    const a = await world.open('eu-1', before)
    await load.fill(a.region, 10)
    load.start(1, 100)
    const b = await world.open('eu-2', { location: 'db', movedFrom: 'dir', shards: 4 })
    await world.after(2_000)
    for (const each of [a, b])
      expect(reasonsAt(each)).toMatch(/process \w+ has not been restarted with the new options/)
    await expect(world.open('eu-3', { location: 'db' })).rejects.toThrow('has not arrived yet. Set movedFrom')
    await world.restart(b, before)
    await world.after(2_000)
    await load.stop()
    expect([a.region.status().move, load.failures]).toEqual([undefined, []])
    await load.check(a.region)
  })

  it('a region can move repeatedly, even with a stale movedFrom, and back to a location that was deleted', async () => {
    const { world, load } = start('chain')
    let running = await world.open('eu-1', { location: 'dir' })
    await load.fill(running.region, 10)
    load.start(1, 100)
    const change = async (options: Options) => {
      running = await replace(world, running, options)
      await world.moved(running.options.shards!)
    }
    await change({ shards: 2 })
    await change({ location: 'db', movedFrom: 'dir' })
    await change({ shards: 4 })
    await change({ location: 'dir2', movedFrom: 'db', shards: 8 })
    const back = { location: 'dir', movedFrom: 'dir2' }
    await expect(world.open('eu-9', back)).rejects.toThrow(
      'To move it back, give that as movedFrom, and an empty location',
    )
    world.kill(world.lastHost)
    for (const place of ['dir', 'dir#2', 'db', 'db#4']) {
      expect(world.recordsIn(place)).toBe(0)
      world.places.delete(place)
    }
    await change({})
    await change(back)
    await load.stop()
    expect(load.failures).toEqual([])
    await load.check(running.region)
  })

  it('a move refuses wrong options, and waits for disk space', async () => {
    const { world, load } = start('wrong')
    await world.stop(await world.open('us-1', { location: 'other' }))
    const a = await world.open('eu-1', { location: 'dir', shards: 2 })
    await load.fill(a.region, 5)
    const refusal = async (options: Options) => {
      const error = await world.open('eu-9', options).catch((error: Error) => error)
      world.kill(world.lastHost)
      return (error as Error).message
    }
    expect(await refusal({ location: 'dir', shards: 1 })).toContain('sojourn restore --shards 1')
    expect(await refusal({ location: 'db', movedFrom: 'typo' })).toContain('movedFrom: there is no region in')
    expect(await refusal({ location: 'other', movedFrom: 'dir' })).toContain('belongs to region us')
    expect(await refusal({ location: 'dir', movedFrom: 'dir' })).toContain('is the same place as location')
    const used = await world.open('eu-8', { location: 'used' })
    await used.region.create({})
    await world.stop(used)
    expect(await refusal({ location: 'used', movedFrom: 'dir' })).toContain('holds a region already')
    expect([...world.places.keys()]).toEqual(['other', 'dir', 'used'])

    world.freeBytes = 1_000
    const b = await replace(world, a, { shards: 4 })
    await world.until(() => /the copy needs about \d+ MB/.test(reasonsAt(b)))
    await load.check(b.region)
    world.freeBytes = undefined
    await world.moved(4)
    await load.check(b.region)
  })

  it('a move preserves logins, logouts, write positions, encryption, expiries and undelivered events', async () => {
    const { world } = start('keeps')
    const sink = memorySink()
    const encryption = { active: 'a', keys: { a: new Uint8Array(32).fill(7) } }
    const session = { maxPerSubject: 8, atLimit: 'refuse' } as const
    const a = await world.open('eu-1', { location: 'dir', shards: 2, secret, encryption, session, events: [sink] })
    const login = async ({ region }: Running, subject: string, sid?: string) =>
      region.elevate((await region.create({ card: 'plain text' })).id, { subject, auth: { sid } })
    const adas = []
    for (let n = 0; n < 8; n++) adas.push(await login(a, 'ada', `sid ${n}`))
    const bob = await login(a, 'bob')
    await world.after(3_000)
    sink.state = 'down'
    await a.region.endSubject('bob')
    const short = await a.region.create({}, { idleTimeout: 20_000 })
    const rotated = await a.region.rotate(adas[0]!.id)
    const b = await replace(world, a, { location: 'db', movedFrom: 'dir', shards: 8 })
    await world.moved(8)
    const { region } = b
    const delivered = sink.events.length
    sink.state = 'up'

    expect(region.status().shards.map(({ replica }) => replica!.cutoffs)).toEqual(Array(8).fill(1))
    expect(await region.get(bob.id)).toBeUndefined()
    expect(await region.get(rotated.id, { after: rotated.written })).toMatchObject({ data: { card: 'plain text' } })
    await expect(login(b, 'ada')).rejects.toMatchObject({ code: 'SUBJECT_LIMIT' })
    await region.endSubject('ada', { sid: 'sid 3' })
    expect(await Promise.all(adas.map(({ handle }) => region.isLive(handle)))).toEqual(adas.map((_, n) => n !== 3))
    await world.after(60_000)
    const kindsOf = (handle: string) =>
      sink.kinds().filter((_, at) => at >= delivered && sink.events[at]!.subject === handle)
    expect([kindsOf(bob.handle), kindsOf(short.handle)]).toEqual([['ended'], ['created', 'expired']])
    expect(sink.kinds()).not.toContain('gap')
    await world.stop(b)
    await expect(world.open('eu-2', { location: 'db', secret })).rejects.toMatchObject({ code: 'ENCRYPTION_KEY' })
  })

  it('[NET-16] calls that are not awaited keep their order during a split, also those of a command', async () => {
    const { world } = start('order')
    const a = await world.open('eu-1', { location: 'db', shards: 2 })
    const command = await world.open('eu-5', { location: 'db' }, true)
    const ids = await Promise.all(Array.from({ length: 4 }, async () => (await a.region.create({ n: 0 })).id))
    const b = await world.open('eu-2', { location: 'db', shards: 8 })
    const stopping = world.stop(a)
    const calls: Promise<boolean>[] = []
    for (let n = 0, left = 20; left > 0; n++, await world.after(4)) {
      const { region } = n % ids.length < 2 ? b : command
      const id = ids[n % ids.length]!
      calls.push(region.increment(id, '/n', 1).then(({ data }) => data.n === Math.floor(n / ids.length) + 1))
      if (command.region.status().shards.length === 8) left--
    }
    await stopping
    expect(await Promise.all(calls)).not.toContain(false)
  })
})

describe('a move with an unusual history', () => {
  const ringOf = (...ids: string[]) => ({
    active: ids.at(-1)!,
    keys: Object.fromEntries(ids.map((id) => [id, new Uint8Array(32).fill(id.length)])),
  })

  it('a move replaces the copy of a cancelled move whose encryption key has been removed', async () => {
    const { world, load } = start('removed key')
    const moving = { location: 'db', movedFrom: 'dir', shards: 2 }
    const old = await world.open('eu-1', { location: 'dir', encryption: ringOf('former') })
    await load.fill(old.region, 5)
    world.stepping = ({ what }) => (what.startsWith('claim outcome') ? 'refused' : undefined)
    const cancelled = await replace(world, old, moving)
    await world.until(() => world.recordsIn('db') === 5)
    world.kill(cancelled.host)
    world.stepping = () => undefined
    const back = await world.open('eu-2', { location: 'dir', encryption: ringOf('former', 'new') })
    await back.region.rekey()
    await back.region.end(load.sessions[0]!.id)
    load.sessions[0]!.state = 'ended'
    const next = await replace(world, back, { ...moving, encryption: ringOf('new') })
    await world.moved(2)
    expect(next.faults).toEqual([])
    await load.check(next.region)
  })

  it('a process on a fresh clone of a database makes no call to the owners of the original', async () => {
    const { world, load } = start('fresh copy')
    const real = await world.open('eu-1', { location: 'db', shards: 2 })
    await load.fill(real.region, 5)
    world.cloneDatabase('db', 'db-copy')
    const { region } = await world.open('eu-2', { location: 'db-copy' })
    expect(await Promise.all(load.sessions.map(({ id }) => region.end(id)))).not.toContain(false)
    await load.check(real.region)
  })

  it('a clone of the old location is not erased in its place, and the move is not done', async () => {
    const { world, load } = start('later copy')
    const old = await world.open('eu-1', { location: 'db-old', shards: 1, erasureInterval: '30s' })
    await load.fill(old.region, 5)
    const moved = await replace(world, old, { location: 'db', movedFrom: 'db-old' })
    await world.until(() => moved.region.move?.keptUntil !== undefined)
    world.cloneDatabase('db-old', 'db-copy')
    const mistaken = await world.restart(moved, { ...moved.options, movedFrom: 'db-copy' })
    await world.until(() => reasonsAt(mistaken).includes('movedFrom: is a clone of the old location'))
    await world.restart(mistaken, moved.options)
    await world.moved(1)
    expect([world.recordsIn('db-old'), world.recordsIn('db-copy')]).toEqual([0, 5])
  })

  it('a process ignores the news of a move that its own storage has not decided', async () => {
    const { world, load } = start('news')
    const app = await world.open('eu-1', { location: 'db', shards: 1 })
    await load.fill(app.region, 5)
    const command = await world.open('eu-2', { location: 'db' }, true)
    // A fresh clone of the database lists the same processes, so a rehearsal with it sends them this request.
    const departure = { attempt: 'rehearsal', to: 'other', placeName: 'the other place', shards: 1, isSplit: false }
    const request = { move: 'decided', attempt: departure.attempt, departure }
    await app.region.membership.processes.askOnce(command.region.member, request)
    await world.after(1_000)
    expect(command.faults).toEqual([])
    await load.check((await world.restart(app, app.options)).region)
  })

  it('a process accepts a movedFrom that does not answer only if the location was filled from it', async () => {
    const { world, load } = start('silent')
    await world.stop(await world.open('eu-1', { location: 'db-real', shards: 1 }))
    const old = await world.open('eu-2', { location: 'db-rehearsal', shards: 1 })
    await load.fill(old.region, 5)
    const rehearsed = await replace(world, old, { location: 'dir', movedFrom: 'db-rehearsal' })
    await world.moved(1)
    await world.stop(rehearsed)
    for (const name of ['db-real', 'db-rehearsal']) (world.places.get(name) as SimulatedDatabase).hang(60_000)
    await expect(world.open('eu-3', { location: 'dir', movedFrom: 'db-real' })).rejects.toThrow(
      'was filled from another address',
    )
    await load.check((await world.open('eu-4', rehearsed.options)).region)
  })

  it.each(['set again', 'released'])(
    'a region reports a movedFrom that was removed before the old location is erased, until it is %s',
    async (remedy) => {
      const { world, load } = start(remedy)
      const old = await world.open('eu-1', { location: 'dir', erasureInterval: '30s' })
      await load.fill(old.region, 5)
      const moved = await replace(world, old, { location: 'db', movedFrom: 'dir' })
      await world.until(() => moved.region.move?.keptUntil !== undefined)
      const early = await world.restart(moved, { location: 'db' })
      await world.until(() => reasonsAt(early).includes('movedFrom: was removed before the move was done'))
      if (remedy === 'released') await releaseOldLocation(early.region.storage)
      else await world.restart(early, moved.options)
      await world.moved(1)
      expect(world.recordsIn('dir')).toBe(remedy === 'released' ? 5 : 0)
      const last = await world.restart([...world.running][0]!, { location: 'db' })
      expect(last.region.move).toBeUndefined()
    },
  )
})

describe('a move to a database that may lose writes', () => {
  const moved = { location: 'db', movedFrom: 'dir', shards: 2 }
  const LOSS = 'has lost the state of the switch'

  /** Returns a function that takes the database back to this moment. */
  const snapshot = async ({ places }: MovingWorld) => {
    const database = places.get('db') as SimulatedDatabase
    const [metadata, restore] = await new Promise<[Map<string, string>, ReturnType<SimulatedDatabase['backUp']>]>(
      (resolve) =>
        database.run(
          ({ metadata }) => new Map(metadata),
          (metadata) => resolve([metadata, database.backUp()]),
        ),
    )
    return () => restore(metadata)
  }

  const waiting = async (seed: string, options: Options = {}) => {
    const { world, load } = start(seed)
    const old = await world.open('eu-1', { location: 'dir', ...options })
    await load.fill(old.region, 5)
    return { world, load, old, next: await world.open('eu-2', { ...moved, ...options }) }
  }

  it('after a move to a database, the old location keeps its sessions until `erasureInterval` has passed', async () => {
    const { world, old, next } = await waiting('kept', { erasureInterval: '30s' })
    await world.stop(old)
    await world.until(() => next.region.move?.keptUntil !== undefined)
    const switchedAt = world.time.now
    const again = await world.restart(next, next.options)
    await world.after(20_000)
    expect([again.region.move?.state, world.recordsIn('dir')]).toEqual(['erasing', 5])
    await world.until(() => again.region.move?.state === 'done')
    expect(world.time.now - switchedAt).toBeLessThan(45_000)
    expect(world.recordsIn('dir')).toBe(0)
  })

  it.each(['the copy', 'the last attempt'])(
    '[MOVE-3] a move can be undone, and its new database is refused, if that database reverts to before %s',
    async (moment) => {
      const { world, load, old, next } = await waiting(moment, { erasureInterval: '30s' })
      let goBack = await snapshot(world)
      const isLate = moment === 'the last attempt'
      // The first attempt completes the copy, and fails at its decision.
      let refusals = Number(isLate)
      world.stepping = ({ what }) => (what.startsWith('claim outcome') && refusals-- > 0 ? 'refused' : undefined)
      await world.stop(old)
      if (isLate) {
        await world.until(() => refusals < 0)
        goBack = await snapshot(world)
        await next.region.end(load.sessions[0]!.id)
        load.sessions[0]!.state = 'ended'
      }
      await world.until(() => next.region.move?.keptUntil !== undefined)
      goBack()
      await world.until(() => reasonsAt(next).includes(LOSS))
      await world.after(45_000)
      await expect(next.region.get(load.sessions[0]!.id)).rejects.toThrow(LOSS)
      await world.stop(next)
      await expect(world.open('eu-3', moved)).rejects.toThrow(LOSS)
      world.kill(world.lastHost)

      const directory = {
        notes: createMetadataApi(async (statement) => statement((world.places.get('dir') as Directory).metadata)),
      }
      const undo = async () => new MoveMetadata(directory).undo((await new MoveMetadata(directory).departure())!)
      await directory.notes.write('new', `${world.time.now}`)
      expect(await undo()).toBe(true)
      expect(await directory.notes.read('new'), 'the region no longer counts as new').toBeUndefined()
      await expect(world.open('eu-4', moved)).rejects.toThrow('give an empty location')
      world.kill(world.lastHost)
      const last = await world.open('eu-5', { ...moved, location: 'db2' })
      await world.moved(2)
      await load.check(last.region)
      expect(await undo()).toBe(false)
    },
  )

  it('[MOVE-3] a move stays undone if a write of its departure arrives late, and the region can move again', async () => {
    const { world, load, old, next } = await waiting('late departure', { erasureInterval: '30s' })
    await world.stop(old)
    await world.until(() => next.region.move?.keptUntil !== undefined)
    await world.stop(next)
    const notes = createMetadataApi(async (statement) => statement((world.places.get('dir') as Directory).metadata))
    const metadata = new MoveMetadata({ notes })
    const departure = (await metadata.departure())!
    expect(await metadata.undo(departure)).toBe(true)
    // The write of a killed process, which the network has held back.
    await metadata.put('moved', departure)

    const back = await world.open('eu-3', { location: 'dir' })
    await load.check(back.region)
    const last = await replace(world, back, { ...moved, location: 'db2' })
    await world.moved(2)
    await load.check(last.region)
    await expect(world.open('eu-4', { location: 'dir' })).rejects.toMatchObject({ code: 'STORE_MOVED' })
    world.kill(world.lastHost)
    expect((await metadata.departure())?.to).toBe(await last.region.storage.notes!.read('id'))
  })

  it('a move reserves the new database again if it is emptied before the switch', async () => {
    const { world, load } = start('emptied')
    const old = await world.open('eu-1', { location: 'dir' })
    await load.fill(old.region, 5)
    let empty: ReturnType<SimulatedDatabase['backUp']> | undefined
    world.stepping = ({ location }) => {
      if (location === 'db') empty ??= (world.places.get('db') as SimulatedDatabase).backUp()
      return undefined
    }
    const next = await world.open('eu-2', moved)
    empty!(new Map())
    await world.stop(old)
    await world.moved(2)
    expect(world.recordsIn('dir')).toBe(0)
    expect(await next.region.storage.notes!.read('arrival')).toBeDefined()
    await load.check(next.region)
  })

  it('the status of a move shows the error of a failing step', async () => {
    const { world, load, old, next } = await waiting('stalled')
    const { metadata } = world.places.get('dir') as Directory
    await world.after(1_000)
    metadata.set('moved', 'damaged')
    await world.until(() => reasonsAt(next).includes('the metadata of a move is damaged'))
    await world.after(2_000)
    expect(next.faults.filter((fault) => fault.includes('damaged'))).toHaveLength(1)
    metadata.delete('moved')
    await world.stop(old)
    await world.moved(2)
    await load.check(next.region)
  })
})

describe('linked regions', () => {
  const REGIONS = ['eu', 'us', 'ap']
  const link = async (seed: string, consistency?: Options['consistency']) => {
    const { world, load } = start(seed)
    const optionsOf = (own: string): Options => {
      const peers = REGIONS.filter((name) => name !== own).map((name) => [name, `ws://${name}:7100`])
      return { location: own === 'us' ? 'db' : own, shards: 1, secret, peers: Object.fromEntries(peers), consistency }
    }
    const all: Running[] = []
    for (const name of REGIONS) all.push(await world.open(`${name}-1`, optionsOf(name)))
    const isLinked = ({ region }: Running) =>
      region
        .status()
        .shards.every(({ replica }) => replica && Object.values(replica.links).every(({ state }) => state === 'live'))
    const linked = () => world.until(() => [...world.running].every(isLinked))
    await linked()
    await load.fill(all[0]!.region, 30)
    await world.after(500)
    const check = async () => {
      await load.stop()
      await linked()
      await world.after(1_000)
      for (const { region } of world.running) await load.check(region)
    }
    return { world, load, all, linked, check }
  }

  it('linked regions split together, from 1 to 4 to 16 shards, without sending their sessions again', async () => {
    const { world, load, all, linked, check } = await link('linked', { read: 'majority', write: 'majority' })
    load.start(2, 100)
    for (const shards of [4, 16]) {
      for (const at of all.keys()) {
        if (at === 2) await world.until(() => /"ap"/.test(reasonsAt(all[0]!)))
        all[at] = await replace(world, all[at]!, { shards })
      }
      await world.until(() => all.some(({ region }) => region.status().shards.length === shards))
      const switchedAt = world.time.now
      await world.moved(shards)
      await linked()
      expect(world.time.now - switchedAt).toBeLessThan(2_000)
    }
    await check()
    expect(load.failures).toEqual([])
    const totals = all.flatMap(({ region }) => region.status().shards.map(({ replica }) => replica!.totals))
    expect(totals.filter(({ fullCatchUps }) => fullCatchUps > 0)).toEqual([])
  })

  it('calls after a split do not wait for a region that is late, here or at the next owner of a shard', async () => {
    const { world, load, all } = await link('late')
    for (const at of [0, 1]) all[at] = await replace(world, all[at]!, { shards: 2 })
    await world.open('eu-2', all[0]!.options)
    await world.stop(all[2]!)
    world.stepping = ({ host, what }) => void (host.machine === 'ap-1' && /outcome/.test(what) && world.kill(host))
    await world.after(5_000)
    load.start(2, 100)
    void world.open('ap-1', { ...all[2]!.options, shards: 2 })
    await world.moved(2)
    await world.after(3_000)
    expect(load.longestMs).toBeLessThan(1_000)
    await load.stop()
    expect(load.failures).toEqual([])
  })

  it('linked regions postpone a split while one is down, and one that crashes at the switch splits later', async () => {
    const { world, load, all, check } = await link('crash')
    load.start(2, 100)
    const ap = { ...all[2]!.options, shards: 4 }
    await world.stop(all[2]!)
    for (const at of [0, 1]) all[at] = await replace(world, all[at]!, { shards: 4 })
    await world.until(() => /"ap"/.test(reasonsAt(all[0]!)))
    world.stepping = ({ host, what }) => void (host.machine === 'ap-1' && /outcome/.test(what) && world.kill(host))
    void world.open('ap-1', ap)
    const { lastHost } = world
    await world.until(() => !lastHost.isAlive())
    await world.moved(4)
    // A process that starts now does not know when the switch was, and must not report ap at once either.
    const next = await replace(world, all[0]!, {})
    world.stepping = ({ location }) => (location === 'ap#4' ? 'refused' : undefined)
    const opening = world.open('ap-2', ap)
    await world.until(() => next.region.status().shards[0]!.replica?.links.ap?.lastError?.code === 'OPTIONS_DIFFER')
    expect(next.faults).toEqual([])
    world.stepping = () => undefined
    await opening
    await world.moved(4)
    await check()
  })
})
