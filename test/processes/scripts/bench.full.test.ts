/** `npm run bench -- --quick`, with real servers. */
import { execFile } from 'node:child_process'
import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { hasPostgres } from '#support/services/postgres.js'
import { hasRedis } from '#support/services/redis.js'
import { ROOT } from '#support/sources.js'
import { type Result, savedResults } from '../../../bench/src/results.js'

const newDirectory = (): string => {
  const directory = mkdtempSync(join(tmpdir(), 'bench-test-'))
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }))
  return directory
}

const bench = async (args: string[], env = process.env) => {
  const json = join(newDirectory(), 'results.json')
  const command = [join(ROOT, 'bench/dist/main.js'), '--json', json, ...args]
  const ended = await new Promise<{ code: unknown; stdout: string }>((resolve) =>
    execFile(process.execPath, command, { env }, (error, stdout) => resolve({ code: error?.code ?? 0, stdout })),
  )
  return { ...ended, results: JSON.parse(readFileSync(json, 'utf8')) as Result[] }
}

const rowsOf = ({ suite, rows }: Result) => rows.map(({ name }) => `${suite}: ${name}`)

it("[BENCH-2] without Redis, `npm run bench` prints Sojourn's figure for each headline, and no target", async () => {
  const { code, stdout } = await bench(['--sessions', '500'], { ...process.env, PATH: newDirectory() })
  expect(stdout.match(/\| +\d[^|]*\| +– \|$/gm)).toHaveLength(13)
  expect(stdout).toContain('Redis was skipped')
  expect(stdout).not.toContain('target')
  expect(code).toBe(0)
}, 600_000)

it('[BENCH-2] without KeyDB and Cassandra, the suite `peers` says how to get them', async () => {
  const { code, stdout } = await bench(['--quick', '--only', 'peers'], { ...process.env, PATH: newDirectory() })
  expect(stdout).toContain('INSTALL=1 test/services/cassandra.sh check')
  expect(stdout).toContain('`keydb-server` on the PATH')
  expect(code).toBe(0)
})

it('[BENCH-2] the suite `peers` continues after a failed step, keeps its result, and fails', async () => {
  const programs = newDirectory()
  writeFileSync(join(programs, 'keydb-server'), '#!/bin/sh\n[ "$1" = --version ]\n', { mode: 0o755 })
  const { code, stdout, results } = await bench(['--quick', '--only', 'peers'], { ...process.env, PATH: programs })
  expect(results[0]!.failures).toEqual(['keydb-server ended with 1', 'keydb-server ended with 1'])
  expect(stdout).toContain('The suite peers failed')
  expect(code).toBe(1)
})

describe.runIf(hasRedis && (await hasPostgres()))('[BENCH-2] npm run bench', () => {
  it('`npm run bench` continues after a failed suite, and leaves no store behind', async () => {
    const [programs, stores] = [newDirectory(), newDirectory()]
    writeFileSync(join(programs, 'redis-cli'), '#!/bin/sh\necho broken >&2\nexit 1\n', { mode: 0o755 })
    // PostgreSQL may run as another user.
    chmodSync(stores, 0o755)
    const env = { ...process.env, PATH: `${programs}:${process.env.PATH}` }
    const { code, stdout, results } = await bench(['--quick', '--only', 'server,database', '--dir', stores], env)
    expect(stdout).toMatch(/The suite server failed: .*broken/s)
    expect(code).toBe(1)
    expect(results.flatMap(rowsOf)).toEqual(rowsOf(savedResults().find(({ suite }) => suite === 'database')!))
    expect(readdirSync(stores)).toEqual([])
  })

  it('`npm run bench` measures every benchmark target and every row of the documented tables', async () => {
    const { code, stdout, results } = await bench(['--quick', '--beside', ROOT])
    expect(stdout).not.toMatch(/not measured|suite \w+ failed/)
    expect(code).toBe(0)
    const usual = savedResults().filter(({ suite }) => suite !== 'peers')
    expect(results.flatMap(rowsOf)).toEqual(usual.flatMap(rowsOf))
  }, 1_200_000)
})
