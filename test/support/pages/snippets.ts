/** The code snippets of the Markdown pages, and a way to run them unchanged, in their own process and directory. */

import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { mkdtemp, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { BARE_ENV } from '../processes/bare-env.js'
import { withoutNotice } from '../processes/child-output.js'
import { filesBelow, ROOT } from '../sources.js'
import { until } from '../until.js'

/** The READMEs of the project and the demo, and the pages of docs/, without the decisions. */
export const PAGES: readonly string[] = [
  'README.md',
  'demo/README.md',
  ...filesBelow('docs', '.md').filter((path) => !path.startsWith('docs/adr/')),
]

export interface Snippet {
  /** The heading above it. */
  readonly heading: string
  readonly code: string
  /** The language of the fence, such as `js`, `ts`, `sh` or `console`; empty if it has none. */
  readonly language: string
  /** The line of its first line of code in the page. */
  readonly line: number
  /**
   * The comment above it: how a test runs it (`run: app`), its file name (`file: a.mjs`), or why no test runs it (`not
   * run: …`).
   */
  readonly mark: string | undefined
}

export interface PageSnippet extends Snippet {
  readonly page: string
}

const FENCE = /^(?:<!-- ((?:run|file|not run): .*) -->\n)?```(\w*)\n([\s\S]*?)^```$/gm

/** All fenced blocks of a text. */
const blocksOf = (markdown: string): Snippet[] =>
  [...markdown.matchAll(FENCE)].map(({ index, 0: whole, 1: mark, 2: language, 3: code }) => {
    const headings = [...markdown.slice(0, index).matchAll(/^#+ (.*)$/gm)]
    const line = markdown.slice(0, index + whole.indexOf('```')).split('\n').length + 1
    return { heading: headings.at(-1)?.[1] ?? '', code: code!, language: language!, line, mark }
  })

/** All fenced blocks of a page. */
export const snippetsOfPage = (page: string): PageSnippet[] =>
  blocksOf(readFileSync(join(ROOT, page), 'utf8')).map((snippet) => ({ ...snippet, page }))

/** The files that a page, or one of its sections, tells its reader to save, by path. */
export const filesOf = (page: string, section?: string): Record<string, string> =>
  Object.fromEntries(
    snippetsOfPage(page).flatMap(({ mark, code, heading }) =>
      mark?.startsWith('file: ') && (section === undefined || section === heading)
        ? [[mark.slice('file: '.length), code]]
        : [],
    ),
  )

/** All blocks of TypeScript or JavaScript. */
export const snippetsOf = (markdown: string): Snippet[] =>
  blocksOf(markdown).filter(({ language }) => /^(?:ts|js|typescript|javascript|mjs)$/.test(language))

/** Applies a `diff` snippet, whose hunks are separated by empty lines. It fails if a hunk does not match. */
export const applyDiff = (code: string, diff: string): string =>
  diff.split(/^\n/m).reduce((changed, hunk) => {
    const before = hunk.replace(/^\+.*\n/gm, '').replace(/^./gm, '')
    const after = hunk.replace(/^-.*\n/gm, '').replace(/^./gm, '')
    if (!changed.includes(before)) throw new Error(`the code lacks these lines:\n${before}`)
    return changed.replace(before, () => after)
  }, code)

/** Matches the output that a transcript shows, in which `…` stands for any text. */
export const transcriptPattern = (shown: string): RegExp =>
  new RegExp(`^${shown.replace(/[^\w…]/g, '\\$&').replaceAll('…', '.*')}$`, 's')

/** The first `sojourn` command of this name in the prose of a page. */
export const commandOf = (page: string, name: string): string =>
  readFileSync(join(ROOT, page), 'utf8').match(new RegExp(`\`(./node_modules/.bin/sojourn ${name} [^\`]+)\``))![1]!

export interface RunOptions {
  readonly env?: Readonly<Record<string, string>>
  /** Maps the snippet's connections to ports of this machine. All others are refused. */
  readonly ports?: Readonly<Record<number, number>>
  /** The node_modules to use. Default: `SNIPPET_MODULES`, or those of this repository. */
  readonly modules?: string
  /** The name of its file, whose extension determines the kind of module. Default: `snippet.mjs`. */
  readonly file?: string
  /** Further files that its page describes, by name. */
  readonly files?: Readonly<Record<string, string>>
}

export interface Running extends AsyncDisposable {
  /** Its standard output and standard error. */
  output(): string
  /** Resolves with the actual port on which the snippet listens. */
  port(named: number): Promise<number>
  /** Resolves with the exit code. */
  ended(): Promise<number | null>
}

/** Set `SNIPPET_MODULES` to run all snippets in a project that has installed Sojourn. */
const MODULES = process.env.SNIPPET_MODULES ?? join(ROOT, 'node_modules')

/** An empty directory with packages. */
export const emptyDirectory = async (modules = MODULES): Promise<string> => {
  const directory = await mkdtemp(join(tmpdir(), 'sojourn-snippet-'))
  await symlink(modules, join(directory, 'node_modules'))
  return directory
}

/** Runs JavaScript unchanged, but with mapped ports, so that it never uses an occupied one. */
export const runSnippet = async (
  { code }: Pick<Snippet, 'code'>,
  { env = {}, ports = {}, modules, file = 'snippet.mjs', files = {} }: RunOptions = {},
): Promise<Running> => {
  const directory = await emptyDirectory(modules)
  for (const [name, content] of Object.entries({ ...files, [file]: code }))
    await writeFile(join(directory, name), content)
  const child: ChildProcess = fork(join(directory, file), {
    cwd: directory,
    env: { ...BARE_ENV, ...env, TEST_PORTS: JSON.stringify(ports) },
    execArgv: ['--import', join(ROOT, 'test/support/pages/mapped-ports.mjs')],
    silent: true,
  })
  let output = ''
  const listening = new Map<number, number>()
  for (const stream of [child.stdout!, child.stderr!]) {
    stream.on('data', (chunk) => {
      output += chunk
    })
  }
  child.on('message', ({ named, actual }: { named: number; actual: number }) => void listening.set(named, actual))
  const exit = once(child, 'close') as Promise<[number | null]>
  return {
    output: () => withoutNotice(output),
    port: (named) =>
      until(
        () => {
          if (child.exitCode !== null) throw new Error(`it ended with ${child.exitCode}: ${output}`)
          return listening.get(named)
        },
        () => `port ${named} to be listened on; it said: ${output}`,
      ),
    ended: async () => (await exit)[0],
    async [Symbol.asyncDispose]() {
      child.kill('SIGKILL')
      await exit
      await rm(directory, { recursive: true, force: true })
    },
  }
}
