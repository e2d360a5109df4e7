/** The functions with which test/services starts real servers. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { type Ran, run } from '#support/processes/program.js'
import { ROOT } from '#support/sources.js'

/** Runs commands as the script of a service does, and ends their nodes. */
const script = async (commands: string): Promise<Ran> => {
  const directory = await mkdtemp(join(tmpdir(), 'sojourn-script-'))
  const text = `. test/services/common.sh; mkdir -p "$dir"; trap kill_nodes EXIT; ${commands}`
  try {
    return await run('bash', ['-c', text, 'example.sh'], { cwd: ROOT, env: { SERVICES_DIR: directory } })
  } finally {
    await rm(directory, { recursive: true })
  }
}

describe.runIf(process.platform === 'linux')('the scripts that run test services', () => {
  it("a service's node still counts as up after it changes its working directory, as Java does at startup", async () => {
    const ran = await script(`
      start_node a bash -c 'cd / && echo moved && exec sleep 300'
      await_node a grep -q moved "$dir/a.log"
      is_up a && echo up
      kill_nodes a
      is_up a || echo down`)
    expect(ran).toEqual({ code: 0, stdout: 'up\ndown\n', stderr: '' })
  })

  it("a service's node is reported with its log if it exits immediately", async () => {
    const ran = await script(`start_node a echo no licence; await_node a false`)
    expect(ran).toMatchObject({ code: 1, stderr: 'example: node a did not start: no licence\n' })
  })

  it("a service's node is not confused with another process that reuses its process id", async () => {
    const ran = await script(`
      start_node a sleep 300
      echo 1 >"$dir/b.pid"
      cp "$dir/a.started" "$dir/b.started"
      is_up b || echo down`)
    expect(ran).toEqual({ code: 0, stdout: 'down\n', stderr: '' })
  })
})
