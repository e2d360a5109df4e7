/** The shell snippets of the pages work as described: a server and its operators, and the transcript of the demo. */
import { exec, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { Demo, freePorts, READY } from '#support/pages/demo.js'
import { emptyDirectory, PAGES, snippetsOfPage } from '#support/pages/snippets.js'
import { mappedPorts } from '#support/processes/child-output.js'
import { ROOT } from '#support/sources.js'
import { until } from '#support/until.js'

const snippets = PAGES.flatMap(snippetsOfPage)
const codesOf = (mark: string): string[] => snippets.filter((snippet) => snippet.mark === mark).map(({ code }) => code)

interface Said {
  readonly code: number
  readonly output: string
}

const shell = (command: string, cwd: string, env: NodeJS.ProcessEnv = process.env): Promise<Said> =>
  new Promise((resolve) => {
    exec(command, { cwd, env }, (error, stdout, stderr) =>
      resolve({ code: error ? Number(error.code ?? 1) : 0, output: `${stdout}${stderr}` }),
    )
  })

describe('a region as a server', () => {
  it('[README-1] a server starts as the manual describes, and answers the operator commands', async () => {
    const [server] = codesOf('run: server')
    const [operators] = codesOf('run: operators of the server')
    const directory = await emptyDirectory()
    const portsFile = join(directory, 'ports')
    const node = {
      NODE_OPTIONS: `--import ${join(ROOT, 'test/support/pages/mapped-ports.mjs')}`,
      TEST_PORTS_FILE: portsFile,
    }
    const child = spawn('sh', ['-ec', server!], { cwd: directory, env: { ...process.env, ...node }, detached: true })
    let output = ''
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (chunk) => {
        output += chunk
      })
    onTestFinished(async () => {
      if (child.exitCode === null) {
        const closed = once(child, 'close')
        process.kill(-child.pid!, 'SIGTERM')
        await closed
      }
      await rm(directory, { recursive: true, force: true })
    })
    const ports = () => (existsSync(portsFile) ? mappedPorts(readFileSync(portsFile, 'utf8')) : {})
    await until(
      () => ports()[7401] && ports()[7402],
      () => `the server to listen; it said: ${output}`,
    )
    const env = { ...process.env, ...node, TEST_PORTS: JSON.stringify(ports()) }
    // Each line separately, so that the failing one is named.
    for (const line of operators!.trim().split('\n')) {
      const output = expect.stringContaining(line.endsWith('verify') ? 'no other region to compare with' : 'eu')
      expect(await shell(line, directory, env), line).toEqual({ code: 0, output })
    }
  })
})

/** The commands of a transcript, each with its output. */
const stepsOf = (transcript: string): { command: string; prints: string[] }[] =>
  transcript
    .trim()
    .split(/^\$ /m)
    .filter(Boolean)
    .map((step) => {
      const [command = '', ...prints] = step.trim().split('\n')
      return { command, prints }
    })

/** Without the parts that differ in each run: handles and times. */
const anonymous = (text: string): string =>
  text.replace(/(session |"handle": ")[0-9a-f]{8}\b/g, '$1…').replace(/"\d{4}-\d\d-\d\dT[\d:.]{12}Z"/g, '"a time"')

interface Status {
  readonly isolated: boolean
  readonly links: { readonly [region: string]: { state: string; unacked: number; toReceive?: number } }
}

/** True if a region has received all commits of the regions it is linked with. */
const isInStep = async (port: number): Promise<boolean> => {
  const { links, isolated } = (await (await fetch(`http://127.0.0.1:${port}/admin/status`)).json()) as Status
  return Object.values(links).every(({ state, unacked, toReceive = 0 }) =>
    state === 'live' ? unacked === 0 && toReceive === 0 : isolated || state === 'down',
  )
}

describe('the demo', () => {
  it('[DEMO-1] the demo prints what the transcripts in the manual show', async () => {
    const port = await freePorts()
    const directory = await mkdtemp(join(tmpdir(), 'sojourn-demo-'))
    const demos: Demo[] = []
    onTestFinished(async () => {
      for (const demo of demos) await demo.interrupt()
      await rm(directory, { recursive: true, force: true })
    })
    const start = async (): Promise<Demo> => {
      const demo = new Demo(port, join(directory, 'data'))
      demos.push(demo)
      await demo.said(READY)
      return demo
    }
    const play = async (transcript: string): Promise<void> => {
      for (const { command, prints } of stepsOf(transcript)) {
        // A reader types more slowly than writes spread.
        for (const app of [port, port + 1, port + 2]) await until(() => isInStep(app), `${app} to be in step`)
        const typed = command
          .replace(/localhost:300([123])/g, (_, digit) => `localhost:${port + Number(digit) - 1}`)
          .replaceAll('curl ', 'curl -sS ')
        const { output } = await shell(typed, directory)
        // The output of two simultaneous commands can have any order.
        expect(anonymous(output).trim().split('\n').sort(), command).toEqual(prints.map(anonymous).sort())
      }
    }

    const first = await start()
    const transcripts = codesOf('run: transcript of the demo')
    expect(transcripts).not.toEqual([])
    for (const transcript of transcripts) await play(transcript)
    expect(await first.interrupt()).toBe(0)
    await start()
    const later = codesOf('run: transcript of the demo, started again')
    expect(later).not.toEqual([])
    for (const transcript of later) await play(transcript)

    const said = anonymous(first.output).split('\n')
    const events = [
      'eu  ada logged in',
      'ap  session … began in eu',
      'ap  lost eu',
      'ap  in sync with eu',
      'ap  stopped',
    ]
    for (const event of events) expect(said).toContain(event)
  })
})
