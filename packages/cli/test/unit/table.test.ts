/** The table of commands, and the rules for colours and progress output. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { ROOT } from '#support/sources.js'
import { argumentName, commandPaths, flagName } from '../../src/command.js'
import { COMMANDS } from '../../src/commands/table.js'
import { SETTING_FLAGS } from '../../src/flags/settings-flags.js'
import { hasColours } from '../../src/terminal/colour.js'
import { openProgress } from '../../src/terminal/progress.js'

const PAGE = join(ROOT, 'docs/reference/commands.md')
const MAX_WORDS = 25
const all = commandPaths(COMMANDS)

describe('the table of commands', () => {
  it('no sentence in the help of a command is longer than 25 words', () => {
    const sentences = all.flatMap(({ path, command }) => [
      command.about,
      command.example.does,
      ...command.arguments.map(({ about }) => about),
      // Settings are described in their schema.
      ...Object.entries(command.flags).flatMap(([name, { about }]) => (name in SETTING_FLAGS ? [] : [about])),
      ...(command.helpFooter ?? '')
        .split('\n')
        .filter((line) => path[0] !== 'serve' && /^\S/.test(line))
        .join(' ')
        .split(/[.;:] /),
    ])
    expect(sentences.filter((each) => each.split(/\s+/).length > MAX_WORDS)).toEqual([])
    expect(sentences.length).toBeGreaterThan(60)
  })

  it('the table in docs/reference/commands.md matches the declared commands', () => {
    const rows = all.map(({ path, command }) => {
      const words = ['sojourn', ...path, ...command.arguments.map(argumentName)]
      return `| \`${words.join(' ')}\` | ${command.about} |`
    })
    const table = ['| | |', '|---|---|', ...rows].join('\n')
    const page = readFileSync(PAGE, 'utf8')
    const current = page.replace(/(<!-- commands -->\n)[\s\S]*?(\n<!-- \/commands -->)/, `$1${table}$2`)
    if (process.env.UPDATE_DOCS) writeFileSync(PAGE, current)
    expect(page, 'out of date: UPDATE_DOCS=1 npx vitest run cli/test/unit/table').toBe(current)
    expect(page).toContain(table)
  })

  it('each command has an example that uses only existing flags', () => {
    for (const { path, command } of all) {
      const { line } = command.example
      expect(line).toContain(`sojourn ${path.join(' ')}`)
      const known = Object.keys(command.flags).map(flagName)
      for (const [flag] of line.matchAll(/--[\w-]+/g)) expect(known, line).toContain(flag)
    }
  })
})

describe('colours', () => {
  const cases: [what: string, env: NodeJS.ProcessEnv, onTerminal: boolean, elsewhere: boolean][] = [
    ['are used only on terminals by default', { TERM: 'xterm' }, true, false],
    ['are off if NO_COLOR is set', { NO_COLOR: '1' }, false, false],
    ['are always on if FORCE_COLOR is set', { FORCE_COLOR: '1' }, true, true],
    ['are off if both NO_COLOR and FORCE_COLOR are set', { NO_COLOR: '1', FORCE_COLOR: '1' }, false, false],
    ['are off if FORCE_COLOR is 0', { FORCE_COLOR: '0' }, false, false],
    ['follow the default if NO_COLOR is empty', { NO_COLOR: '' }, true, false],
    ['are off on a dumb terminal', { TERM: 'dumb' }, false, false],
  ]
  it.each(cases)(
    'the terminal and the environment decide whether the output has colours: %s',
    (_, env, onTerminal, elsewhere) => {
      expect([hasColours({ isTTY: true }, env), hasColours({}, env)]).toEqual([onTerminal, elsewhere])
    },
  )
})

describe('progress', () => {
  const open = (isLive: boolean) => {
    let now = 0
    const written: string[] = []
    const clock = { monotonic: () => now }
    const progress = openProgress(
      { isRedrawable: isLive, columns: 10, write: (text) => void written.push(text) },
      clock,
    )
    const at = (ms: number, text: string): void => {
      now = ms
      progress.report(() => text)
    }
    return { progress, written, at }
  }

  it('on a terminal, progress is one line that is redrawn at most ten times a second', () => {
    const { progress, written, at } = open(true)
    at(0, 'first')
    at(99, 'too soon')
    at(100, 'twelve chars')
    progress.end()
    progress.end()
    expect(written).toEqual(['\r\u001b[Kfirst', '\r\u001b[Ktwelve ch', '\r\u001b[K'])
  })

  it('outside a terminal, progress is printed as a plain line every five seconds', () => {
    const { progress, written, at } = open(false)
    for (let ms = 0; ms < 11_000; ms += 100) at(ms, `line at ${ms}`)
    progress.end()
    expect(written).toEqual(['line at 5000\n', 'line at 10000\n'])
  })

  it('outside a terminal, no progress is printed for work that ends quickly', () => {
    const { progress, written, at } = open(false)
    at(4_999, 'soon over')
    progress.end()
    expect(written).toEqual([])
  })
})
