/** Processes of a region that are killed, paused and replaced, or run in containers. */
import { execFileSync } from 'node:child_process'
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { RegionOptions } from '@sojourn/region'
import { afterEach, describe, expect, it } from 'vitest'
import { ownerOf } from '#support/adapters/workers.js'
import { type MemberProcess, type Refused, startMember, startThread } from '#support/processes/region-member.js'
import { closeOpened, temporary } from '#support/regions/replica.js'
import { Opened } from '#support/regions/serve.js'
import { until } from '#support/until.js'

const opened = new Opened()
afterEach(async () => {
  await opened.close()
  await closeOpened()
})

/** Calls wait for as long as a busy machine needs. */
const LONG_TIMEOUTS: Partial<RegionOptions> = { processes: { timeout: '60s' } }

const enter = async (location: string, options: object = {}, command: readonly string[] = []): Promise<MemberProcess> =>
  opened.add(await startMember({ region: 'eu', location, ...LONG_TIMEOUTS, ...options }, command))

/** Increments a session of its own at each member, one call after another. */
const count = async (members: readonly MemberProcess[]) => {
  let isOver = false
  const counts = await Promise.all(
    members.map(async (member) => ({ member, id: (await member.call('create', { n: 0 })).id, sure: 0, maybe: 0 })),
  )
  const errors: Refused[] = []
  const ended = counts.map(async (one) => {
    while (!isOver)
      await one.member.call('increment', one.id, '/n').then(
        () => one.sure++,
        (error: Refused) => {
          if (error.mayHaveApplied) one.maybe++
          else if (error.code === 'ENDED') isOver = true
          else errors.push(error)
        },
      )
  })
  return {
    async more() {
      const before = counts.map(({ sure }) => sure)
      await until(() => counts.every(({ sure }, index) => sure > before[index]! + 20), 'more calls')
    },
    /** Ends the load, and compares the counts with those at another member. */
    async expectKept(at: MemberProcess, isSure: boolean) {
      isOver = true
      await Promise.all(ended)
      expect(errors).toEqual([])
      for (const { id, sure, maybe } of counts) {
        const { n } = (await at.call('get', id)).data
        expect(n).toBeGreaterThanOrEqual(sure)
        expect(n).toBeLessThanOrEqual(sure + maybe)
        if (isSure) expect(maybe).toBe(0)
      }
    },
  }
}

describe('[PROC-2] the process that runs the store', () => {
  it.each([1, 4])(
    'killing the process that runs the store loses no acknowledged write, with %i shards',
    async (shards) => {
      const location = join(await temporary(), 'eu')
      const members = [
        await enter(location, { shards }),
        await enter(location, { shards }),
        await enter(location, { shards }),
      ]
      const { more, expectKept } = await count(members.slice(1))
      await more()
      members[0]!.signal('SIGKILL')
      await more()
      await expectKept(members[1]!, false)
    },
  )

  it('calls wait while the process that runs the store is paused, and each is applied once when it resumes', async () => {
    const location = join(await temporary(), 'eu')
    const members = [await enter(location), await enter(location), await enter(location)]
    const impatient = await enter(location, { processes: { timeout: '2s' } })
    expect(ownerOf(location)).toBe(members[0]!.pid)
    const { more, expectKept } = await count(members.slice(1))
    await more()
    members[0]!.signal('SIGSTOP')
    // Nobody else may open its store, because it may continue at any time.
    await expect(impatient.call('count')).rejects.toMatchObject({ code: 'UNAVAILABLE' })
    members[0]!.signal('SIGCONT')
    await more()
    expect(await impatient.call('count')).toBe(2)
    await expectKept(members[2]!, true)
  })

  it.each([1, 4])(
    'a rolling restart replaces the process that runs the store without a failed call, with %i shards',
    async (shards) => {
      const location = join(await temporary(), 'eu')
      const old = [await enter(location, { shards }), await enter(location, { shards })]
      const steady = await enter(location, { shards })
      const { more, expectKept } = await count([steady])
      for (const member of old) {
        await more()
        const next = await enter(location, { shards })
        await member.call('close')
        await member.close()
        expect(await next.call<number>('count')).toBe(1)
      }
      await more()
      await expectKept(steady, true)
    },
  )
})

describe('[PROC-2] worker_threads', () => {
  it('worker threads join a region as processes do, and can be terminated', async () => {
    const options = { region: 'eu', location: join(await temporary(), 'eu') }
    const threads = [await startThread(options), await startThread(options), await startThread(options)]
    for (const thread of threads) opened.add(thread)
    const { more, expectKept } = await count(threads.slice(1))
    await more()
    await threads[0]!.close()
    await more()
    await expectKept(threads[2]!, false)
  })
})

const isAllowed = (program: string, ...args: readonly string[]): boolean => {
  try {
    execFileSync(program, args, { stdio: 'ignore' })
    return true
  } catch {
    return false
  }
}

/** Runs a command with its own process ids and mounts. */
const CONTAINER = ['unshare', '--pid', '--fork', '--kill-child', '--mount-proc']
const mayContain = isAllowed(CONTAINER[0]!, ...CONTAINER.slice(1), 'true')
if (!mayContain) console.warn('skipped: containers; this process may not create namespaces')

describe.skipIf(!mayContain)('[PROC-2] processes in containers', () => {
  it('processes in containers share a volume that is mounted at different paths, and take over from each other', async () => {
    const place = await temporary()
    const location = join(place, 'volume')
    await mkdir(location)
    const inContainer = async (name: string) => {
      const mounted = join(place, name)
      await mkdir(mounted)
      const script = `mount --bind "${location}" "${mounted}" && exec "$@"`
      return enter(mounted, {}, [...CONTAINER, 'sh', '-c', script, 'sh'])
    }
    const [first, second, third] = [await inContainer('a'), await inContainer('b'), await inContainer('c')]
    const { more, expectKept } = await count([second, third])
    await more()
    await first.close()
    await more()
    await expectKept(third, false)
  })
})
