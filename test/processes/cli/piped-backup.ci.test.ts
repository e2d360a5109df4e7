/** `sojourn backup -` and `sojourn restore -` in the pipelines of a shell. */
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { readdirSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { openRegion } from '@sojourn/region'
import { generateIdentity, identityToRecipient } from 'age-encryption'
import { describe, expect, test } from 'vitest'
import { BARE_ENV } from '#support/processes/bare-env.js'
import { outputOf } from '#support/processes/child-output.js'
import { BIN } from '#support/processes/sojourn-process.js'
import { HAS_TERMINAL, sojournOnTerminal } from '#support/processes/terminal.js'
import { temporary } from '#support/regions/replica.js'

/** Makes the region `eu` in a new working directory. Its backup is larger than the buffer of a pipe. */
const prepare = async () => {
  const cwd = await temporary()
  const region = await openRegion({ region: 'eu', location: join(cwd, 'eu') })
  const create = () => region.create({ token: randomBytes(10_000).toString('hex') })
  const sessions = await Promise.all(Array.from({ length: 100 }, create))
  await region.close()
  const env = { ...BARE_ENV, NODE: process.execPath, BIN, TMPDIR: cwd }
  const shell = (line: string) =>
    outputOf(spawn('bash', ['-o', 'pipefail', '-c', `sojourn() { "$NODE" "$BIN" "$@"; }; ${line}`], { cwd, env })).ended
  return { cwd, sessions, shell }
}

describe('a backup in a pipe', () => {
  test.each([
    'sojourn backup - --location eu | gzip | gunzip | sojourn restore -',
    'sojourn restore <(sojourn backup - --location eu --age-recipients-file public) --age-identity key',
  ])('restores every session, and leaves no file behind: %s', async (line) => {
    const { cwd, sessions, shell } = await prepare()
    const identity = await generateIdentity()
    writeFileSync(join(cwd, 'key'), identity)
    writeFileSync(join(cwd, 'public'), await identityToRecipient(identity))
    const ended = await shell(`${line} --location new --dangerously-serve-at-once`)
    expect(ended).toMatchObject({ code: 0, stderr: expect.stringMatching(/standard output: \d+ rows of "eu"/) })
    expect(readdirSync(cwd).sort()).toEqual(['eu', 'key', 'new', 'public'])
    const restored = await openRegion({ region: 'eu', location: join(cwd, 'new') })
    const found = await Promise.all(sessions.map(({ id }) => restored.get(id))).finally(() => restored.close())
    expect(found.map((session) => session?.data)).toEqual(sessions.map(({ data }) => data))
  })

  test.each(['sojourn backup - --location eu > file 2>&1', 'sojourn backup - --location eu --json 2>&1 | gzip > file'])(
    'is restored from the file of: %s',
    async (line) => {
      const { cwd, sessions, shell } = await prepare()
      const ended = await shell(`${line} && sojourn restore file --location new --dangerously-serve-at-once`)
      expect(ended).toMatchObject({ code: 0 })
      await using restored = await openRegion({ region: 'eu', location: join(cwd, 'new') })
      expect(await restored.count()).toBe(sessions.length)
    },
  )

  test('fails if a warning has gone into the backup', async () => {
    const { shell } = await prepare()
    const ended = await shell('rm eu/rows/*.ldb; sojourn backup - --location eu 2>&1 | tail -c 300')
    expect(ended).toMatchObject({ code: 2, stdout: expect.stringContaining('Leave out 2>&1') })
  })

  test('restores nothing from a truncated gzip stream, and names the bytes to keep of a file with a summary', async () => {
    const { cwd, shell } = await prepare()
    await shell('sojourn backup - --location eu > file')
    const cut = await shell('gzip < file | head -c -4 | sojourn restore - --location new')
    expect(cut).toMatchObject({ code: 3, stderr: expect.stringContaining('the backup is damaged: gzip reports') })
    const long = await shell('(cat file; echo summary) | sojourn restore - --location new')
    expect(long.stderr).toContain(`keep only the first ${statSync(join(cwd, 'file')).size} bytes`)
    expect(readdirSync(cwd).sort()).toEqual(['eu', 'file'])
  })

  test('fails at both ends if the pipe breaks, and restores nothing', async () => {
    const { cwd, shell } = await prepare()
    const { stdout, stderr } = await shell(
      `sojourn backup - --location eu | head -c 100000 | sojourn restore - --location new; echo \${PIPESTATUS[@]}`,
    )
    expect(stdout).toMatch(/^[1-9] 0 [1-9]\n$/)
    expect(stderr).toContain('standard output cannot be written')
    expect(stderr).toContain('the backup is damaged')
    expect(readdirSync(cwd)).toEqual(['eu'])
  })

  test.runIf(process.platform === 'linux')('fails if a redirected file has no room for the last byte', async () => {
    const { cwd, shell } = await prepare()
    await using _ = await openRegion({ region: 'eu', location: join(cwd, 'eu') })
    const backup = '"$NODE" "$BIN" backup - --location eu'
    const ended = await shell(`${backup} > whole && prlimit --fsize=$(($(wc -c < whole) - 1)) ${backup} > cut`)
    expect(ended).toMatchObject({ code: 3, stderr: expect.stringMatching(/rows of "eu".*output cannot be written/s) })
  })

  test('warns if the stopped region has lost rows', async () => {
    const { shell } = await prepare()
    const { stderr } = await shell('rm eu/rows/*.ldb; sojourn backup - --location eu > file')
    expect(stderr).toContain('region "eu": STORE_CORRUPT: the store has lost rows')
  })

  test.skipIf(!HAS_TERMINAL).each(['backup', 'restore'])('%s refuses a terminal', async (command) => {
    const ended = await sojournOnTerminal([command, '-', '--location', await temporary()], {})
    expect(ended).toMatchObject({ code: 2, stdout: expect.stringContaining('is a terminal') })
  })
})
