/** `sojourn import` into a running server or a directory, and its errors about source and target. */
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { type AddressInfo, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect } from '@sojourn/client'
import { openRegion } from '@sojourn/region'
import { expect, it, onTestFinished } from 'vitest'
import { sojourn } from '#support/processes/sojourn-process.js'
import { openServers, TOKENS } from '#support/regions/servers.js'

const DAY_MS = 86_400_000

it('`sojourn import` reads sessions from standard input into a running server', async () => {
  await using servers = await openServers(['eu'])
  const url = servers.get('eu').url('clients')
  const lines = Array.from({ length: 300 }, (_, n) => JSON.stringify({ id: `id-${n}`, data: { user: `user-${n}` } }))
  const args = ['import', 'jsonl', '-', '--url', url, '--subject', '/user', '--quiet']
  const ran = await sojourn(args, { SOJOURN_TOKEN: TOKENS.write }, lines.join('\n'))
  expect(ran).toEqual({ code: 0, stdout: 'imported: 300\n', stderr: '' })
  const client = await connect({ url, token: TOKENS.admin })
  onTestFinished(() => client.close())
  expect(await client.count()).toBe(300)
  expect(await client.get('id-7')).toMatchObject({ subject: 'user-7', data: { user: 'user-7' } })
})

it('`sojourn import` shortens sessions only to a maximum lifetime that was given explicitly', async () => {
  const location = await mkdtemp(join(tmpdir(), 'sojourn-import-'))
  onTestFinished(() => rm(location, { recursive: true }))
  const inDays = (days: number) => Date.now() + days * DAY_MS
  const lines = Object.entries({ short: inDays(3), long: inDays(300), longer: inDays(500), endless: null })
  const text = lines.map(([id, expiresAt]) => JSON.stringify({ id, data: {}, expiresAt })).join('\n')
  const args = ['import', 'jsonl', '-', '--location', location, '--region', 'eu', '--idle-timeout', '7d', '--quiet']
  expect(await sojourn(args, {}, text)).toMatchObject({
    code: 1,
    stdout: expect.stringMatching(/^imported: 3\nnot possible: 1\n.*500 days left.*--max-lifetime/s),
  })
  expect(await sojourn([...args, '--max-lifetime', '400d'], {}, text)).toMatchObject({
    code: 0,
    stdout: 'imported: 1\n  of these, shortened to session.maxLifetime: 1\nthere already: 3\n',
  })
  await using sessions = await openRegion({ region: 'eu', location, session: { maxLifetime: '400d' } })
  const daysOf = async ([id]: [string, unknown]) => Math.round((await sessions.get(id))!.livesForMs! / DAY_MS)
  expect(await Promise.all(lines.map(daysOf))).toEqual([3, 300, 400, 7])
})

it.each(['stopped', 'running'])('`sojourn import` and its dry run apply the limits of a %s app', async (state) => {
  const location = await mkdtemp(join(tmpdir(), 'sojourn-import-'))
  onTestFinished(() => rm(location, { recursive: true }))
  const limits = { maxSessionBytes: 6e6, maxRecordBytes: 12e6, maxFrameBytes: 13e6, maxKeyBytes: 2_000, maxDepth: 50 }
  const options = { region: 'eu', location, limits, expectEmpty: true }
  await using app = await openRegion(options)
  await app.create({})
  if (state === 'stopped') await app.close()
  const fitting = {
    large: { text: 'x'.repeat(900_000) },
    key: { ['k'.repeat(1_500)]: 1 },
    deep: Array.from({ length: 40 }).reduce<object>((inner) => ({ inner }), {}),
  }
  const all = Object.entries({ ...fitting, beyond: { ['k'.repeat(2_001)]: 1 } })
  const text = all.map(([id, data]) => JSON.stringify({ id, data })).join('\n')
  for (const flags of [['--dry-run'], []]) {
    const { stdout } = await sojourn(['import', 'jsonl', '-', '--location', location, '--json', ...flags], {}, text)
    expect(JSON.parse(stdout)).toMatchObject({ imported: 3, problems: [expect.stringContaining('2000')] })
  }
  await using sessions = await openRegion(options)
  for (const [id, data] of Object.entries(fitting)) expect((await sessions.get(id))?.data).toEqual(data)
})

it('`sojourn import` accepts a subject pointer into an array, and rejects one with a wildcard', async () => {
  const line = JSON.stringify({ id: 'one', data: { users: [{ id: {} }] } })
  const check = (pointer: string) => sojourn(['import', 'jsonl', '-', '--dry-run', '--subject', pointer], {}, line)
  expect((await check('/users/0/id')).stdout).toContain('/users/0/id is not the id of a user')
  expect(await check('/users/*/id')).toMatchObject({ code: 2, stderr: expect.stringContaining('one field') })
})

it('`sojourn import` reports a missing target and an unreachable source, without showing the password', async () => {
  const { code, stderr } = await sojourn(['import', 'jsonl', '-'], {}, '')
  expect({ code, stderr }).toEqual({
    code: 2,
    stderr: expect.stringContaining('give --url for a server, or --location'),
  })

  const strange = await sojourn(['import', 'mongodb', '-', '--dry-run'], {}, 'shop:hidden@db\n')
  expect(strange).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('the address is not a URL for this type of database'),
  })
  expect(strange.stderr).not.toContain('hidden')

  const away = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1')
  await once(away, 'listening')
  onTestFinished(() => void away.close())
  const address = `//shop:hidden@127.0.0.1:${(away.address() as AddressInfo).port}/shop`
  for (const source of ['redis', 'postgres']) {
    const ran = await sojourn(['import', source, '-', '--dry-run'], {}, `${source}:${address}\n`)
    expect(ran).toMatchObject({ code: 5, stdout: '' })
    expect(ran.stderr).toMatch(/UNAVAILABLE: \w+ at 127\.0\.0\.1:\d+ cannot be read/)
    expect(ran.stderr).not.toContain('hidden')
  }
})
