/** The command `npm run nemesis`: its arguments, and its cleanup. */
import { spawn } from 'node:child_process'
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { ROOT } from '#support/sources.js'

const MAIN = join(ROOT, 'test/nemesis/dist/main.js')

let directory: string
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'sojourn-nemesis-test-'))
})
afterEach(() => rm(directory, { recursive: true, force: true }))

const run = (...args: readonly string[]) => {
  const child = spawn(process.execPath, [MAIN, ...args], { env: { ...process.env, TMPDIR: directory } })
  let text = ''
  const listeners = new Set<() => void>()
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (chunk: Buffer) => {
      text += chunk.toString()
      for (const each of listeners) each()
    })
  return {
    child,
    ended: new Promise<{ code: number | null; text: string }>((resolve) =>
      child.once('close', (code) => resolve({ code, text })),
    ),
    says: (what: string) =>
      new Promise<void>((resolve) => {
        const look = () => {
          if (text.includes(what)) resolve()
        }
        listeners.add(look)
        look()
      }),
  }
}

/** The processes whose arguments name a directory of this run. */
const serversLeft = async (): Promise<string[]> => {
  const pids = (await readdir('/proc')).filter((name) => /^\d+$/.test(name))
  const lines = await Promise.all(pids.map((pid) => readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '')))
  return lines.filter((line) => line.includes(directory) && !line.includes(MAIN))
}

describe('npm run nemesis', () => {
  it('`npm run nemesis` leaves no process, mount or directory behind when it is interrupted', async () => {
    const { child, ended, says } = run('--dir', directory, '--seed', '3', '--minutes', '5')
    await says('going wrong')
    if (process.platform === 'linux') expect((await serversLeft()).length).toBeGreaterThan(0)
    child.kill('SIGINT')
    const { code, text } = await ended
    expect(text).toContain('interrupted; no rule was broken until then')
    expect(code).toBe(130)
    expect(await readdir(directory)).toEqual([])
    if (process.platform === 'linux') await expect.poll(serversLeft, { timeout: 60_000 }).toEqual([])
  })

  it('a scenario that does not catch the interrupt leaves nothing behind either', async () => {
    const { child, ended, says } = run('links', '--only', 'cut', '--sessions', '10')
    await says('cut: ')
    if (process.platform === 'linux') expect(await serversLeft()).toHaveLength(2)
    child.kill('SIGTERM')
    expect((await ended).code).toBe(130)
    expect(await readdir(directory)).toEqual([])
    if (process.platform === 'linux') await expect.poll(serversLeft, { timeout: 60_000 }).toEqual([])
  })

  it.each([
    [['processes', '--rounds', 'many'], '--rounds is many; give a whole number from 0'],
    [['processes', '--faults', 'crash'], 'crash needs --server'],
    [['moves', 'rain'], 'there is no case rain; give large'],
    [['days', '--setup', 'both'], 'there is no setup both; give embedded, servers'],
    [['soak', '--days', '3'], '--days is 3; give a whole number from 12'],
    [['--minutes', '0'], '--minutes is 0; give a whole number from 1'],
    [['--only', 'rain'], '--only: there is no fault rain; give cut'],
    [['--bug', 'none'], '--bug: there is no bug none; give '],
    [['--only', 'cut', '--without', 'cut'], '--only and --without leave no fault'],
    [['--fault', 'cut'], "Unknown option '--fault'"],
  ])('`npm run nemesis` refuses wrong arguments: %s', async (args, says) => {
    const { code, text } = await run(...args).ended
    expect(text).toContain(says)
    expect(code).toBe(2)
    expect(await readdir(directory)).toEqual([])
  })

  it('`npm run nemesis` lists the available faults with --help', async () => {
    const { code, text } = await run('--help').ended
    expect(code).toBe(0)
    for (const fault of ['half-open', 'SIGSTOP', 'SIGKILL', 'SIGTERM', 'libfaketime']) expect(text).toContain(fault)
  })
})
