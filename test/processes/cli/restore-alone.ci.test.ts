/** A region without peers, restored from an old backup: no region knows which sessions ended since. */
import { cpSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { openRegion } from '@sojourn/region'
import { openReplica } from '@sojourn/replica'
import { describe, expect, test } from 'vitest'
import { sojourn, startSojourn } from '#support/processes/sojourn-process.js'
import { refuses, temporary } from '#support/regions/replica.js'
import { until } from '#support/until.js'

const FIXTURE = join(import.meta.dirname, '../../support/fixtures/store-format-1')

describe('[BACKUP-3] a restored region without peers', () => {
  test('a region that is restored without peers accepts no clients until the operator allows it (backup of 0.1.0)', async () => {
    const data = join(await temporary(), 'data')
    const restored = await sojourn(['restore', join(FIXTURE, 'eu.backup'), '--data', data, '--json'])
    expect(restored).toMatchObject({ code: 0, stderr: '' })
    expect(JSON.parse(restored.stdout)).toMatchObject({ region: 'eu', data })

    await refuses(openReplica({ region: 'eu', location: join(data, 'store') }), 'INVALID_OPTION', {
      option: 'location',
    })

    const serve = (...more: string[]) =>
      startSojourn(['serve', '--region', 'eu', '--data', data, '--admin-port', '0', '--clients-port', '0', ...more], {
        SOJOURN_TOKENS: 'ops:admin:only-for-these-tests-0123456789',
      })
    const waiting = serve()
    await until(() => waiting.stdout.includes('"open"'), 'the server')
    expect(waiting.stdout).toMatch(/accepts no clients yet.*sojourn end --all.*restoredDangerouslyServeAtOnce/)
    expect(waiting.stdout).not.toContain('"ready"')
    waiting.kill('SIGTERM')
    expect(await waiting.ended).toMatchObject({ code: 0 })

    const serving = serve('--restored-dangerously-serve-at-once')
    await until(() => serving.stdout.includes('"ready"'), 'the server')
    serving.kill('SIGTERM')
    await serving.ended
  })

  test("a backup that --location restores into an app's directory opens only after the operator allows it", async () => {
    const [waiting, atOnce] = [join(await temporary(), 'eu'), await temporary()]
    const [location, file] = [await temporary(), join(await temporary(), 'eu.backup')]
    const app = await openRegion({ region: 'eu', location, shards: 4 })
    const sessions = await Promise.all(Array.from({ length: 12 }, (_, n) => app.create({ n })))
    await app.close()
    expect(await sojourn(['backup', file, '--location', location])).toMatchObject({ code: 0 })
    const restore = (...more: string[]) => sojourn(['restore', file, '--location', ...more])
    const [first, second] = await Promise.all([
      restore(waiting, '--shards', '1'),
      restore(atOnce, '--shards', '2', '--dangerously-serve-at-once'),
    ])
    const marker = join(waiting, 'restored.note')
    expect(first).toMatchObject({ code: 0, stdout: expect.stringContaining(`remove ${marker}`) })
    expect(second).toMatchObject({ code: 0, stdout: expect.stringContaining('are live again') })
    expect(await restore(atOnce)).toMatchObject({ code: 2, stderr: expect.stringContaining('is not empty') })

    for (const open of [openRegion, openReplica])
      await expect(open({ region: 'eu', location: waiting })).rejects.toThrow(/with peers.*Without peers/)
    rmSync(marker)
    await using one = await openRegion({ region: 'eu', location: waiting })
    await using two = await openRegion({ region: 'eu', location: atOnce })
    expect([one, two].map((region) => region.status().shards.length)).toEqual([1, 2])
    for (const region of [one, two])
      for (const { id, data } of sessions) expect((await region.get(id))?.data).toEqual(data)
  })

  test('a server converts a directory of version 0.1.0, and logs it', async () => {
    const data = await temporary()
    cpSync(join(FIXTURE, 'eu'), join(data, 'store'), { recursive: true })
    const server = startSojourn(['serve', '--region', 'eu', '--data', data, '--admin-port', '0'])
    await until(() => server.stdout.includes('"ready"'), 'the server')
    expect(server.stdout).toMatch(/"records":6,"of":6,"corrupt":0.*store converted/)
    server.kill('SIGTERM')
    expect(await server.ended).toMatchObject({ code: 0 })
    expect(readFileSync(join(data, 'store', 'region'), 'utf8')).toContain('"eu"')
  })
})
