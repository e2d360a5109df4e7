/** Follows the tour of docs/guide/getting-started.md line by line, in two shells. Only the ports differ from the page. */
import { spawn } from 'node:child_process'
import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { emptyDirectory, snippetsOfPage, transcriptPattern } from '#support/pages/snippets.js'
import { BARE_ENV } from '#support/processes/bare-env.js'
import { outputOf } from '#support/processes/child-output.js'
import { until } from '#support/until.js'
import { consecutivePorts, createPlan, type RegionPlan } from '../../../packages/cli/src/dev/plan.js'

const PROMPT = '--- exit code '

/** Starts a command. Its `type` sends it a line, and returns the output once that matches `end`. */
const openTerminal = (command: string, cwd: string) => {
  const child = spawn('sh', ['-c', `exec ${command} 2>&1`], { cwd, env: BARE_ENV })
  const output = outputOf(child)
  onTestFinished(async () => {
    child.kill()
    await output.ended
  })
  const type = async (line: string, end: RegExp): Promise<string> => {
    const start = output.stdout.length
    child.stdin.write(`${line}\n`)
    await until(
      () => end.test(output.stdout.slice(start)),
      () => `${end} in:\n${output.stdout}`,
    )
    return output.stdout.slice(start)
  }
  return { type }
}

const portsOf = (plan: readonly RegionPlan[]) => plan.flatMap(({ clients, admin }) => [clients, admin])

it('[README-1] each command of the tour prints what the page shows', { timeout: 300_000 }, async () => {
  const cwd = await emptyDirectory()
  onTestFinished(() => rm(cwd, { recursive: true }))
  const [start, ...snippets] = snippetsOfPage('docs/guide/getting-started.md').filter(
    ({ mark }) => mark === 'run: tour',
  )
  const [portFlag, firstPort] = /--port (\d+)/.exec(start!.code)!
  const dev = openTerminal(start!.code.trim().replace(portFlag, ''), cwd)
  await dev.type('', /Ctrl-C/)

  const shownPorts = portsOf(createPlan(['eu', 'us', 'ap'], consecutivePorts(Number(firstPort), 3)))
  const ports = portsOf(JSON.parse(await readFile(join(cwd, 'data/tour/ports.json'), 'utf8')))
  const shell = openTerminal('sh', cwd)
  for (const { language, code } of snippets) {
    if (language === '') await dev.type(code, /^ap (is cut off|links with)/m)
    for (const step of code.split(/^\$ /m).slice(1)) {
      const [command = '', ...shown] = step.trim().split('\n')
      const typed = command.replace(/\b\d{4}\b/g, (port) => `${ports[shownPorts.indexOf(Number(port))]}`)
      const output = await shell.type(`${typed}\necho "${PROMPT}$?"`, new RegExp(`${PROMPT}\\d+\n`))
      expect(output.trim(), command).toMatch(transcriptPattern([...shown, `${PROMPT}0`].join('\n')))
    }
  }
})
