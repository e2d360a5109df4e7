/** The names that a program takes from the previous release's pages still exist. `samples.full.test.ts` runs the code. */
import { expect, it } from 'vitest'
import { compile } from '#support/pages/compiled.js'
import { ENTRY_POINTS } from '#support/pages/user-pages.js'
import { hasPreviousRelease, PREVIOUS_RELEASE } from '#support/processes/previous-release.js'
import { output } from '#support/processes/program.js'
import { ROOT } from '#support/sources.js'

/** The previous release's pages for users, whatever its folders were called. */
const PREVIOUS_PAGES = ['README.md', 'examples', 'docs', ':!docs/adr', ':!docs/internals']

/** An import, a `require`, or a type in a comment, each with its names and its entry point. */
const IMPORTS = [
  /import (?:type )?\{(?<names>[^}]*)\} from '(?<from>sojourn[^']*)'/g,
  /\{(?<names>[^{}]*)\} = (?:require|await import)\('(?<from>sojourn[^']*)'\)/g,
  /import\('(?<from>sojourn[^']*)'\)\.(?<names>[A-Z]\w*)/g,
]

/** The names that the pages give only in their text, and the types that a program needs for its own ports and sinks. */
const UNIMPORTED = {
  sojourn: `PROFILES, SojournError, sessionKey, RegionPorts, Clock, Timer, Random,
    StorageEngine, Storage, Journal, JournalEntry, Rows, Row, RowWrite,
    SharedEngine, SharedStorage, SharedStorageOptions, OpenedStorage, Member, Roster, ProcessSockets,
    Transport, TransportOptions, Listener, Connection, ConnectionHandler, ConnectionFault`,
  'sojourn/engines': 'postgresEngine, redisEngine, mongodbEngine, igniteEngine, SharedEngine',
  'sojourn/events': `kafkaSink, natsSink, rabbitmqSink, webhookSink, fileSink, stdoutSink, sinkFromUrl, openArchive,
    EventSink, SinkContext, CloudEvent, RejectedEvent`,
}

/** The values and types that this release removes on purpose. CHANGELOG.md has the upgrade step for each. */
const REMOVED_ON_PURPOSE: readonly string[] = []

it.skipIf(!(await hasPreviousRelease()))(
  "[UPGRADE-2] every entry point, value and type that the previous release's pages import still exists",
  async () => {
    const pages = await output('git', ['grep', '-hI', '', PREVIOUS_RELEASE, '--', ...PREVIOUS_PAGES], { cwd: ROOT })
    const entryPoints = new Set(pages.match(/(?<=['`])sojourn\/[\w-]+(?=['`])/g))
    expect(ENTRY_POINTS).toEqual(expect.arrayContaining([...entryPoints]))

    const imports = IMPORTS.flatMap((pattern) => [...pages.matchAll(pattern)]).map(
      ({ groups }) => [groups!.from!, groups!.names!] as const,
    )
    expect(imports.length).toBeGreaterThan(50)
    const modules = [...imports, ...Object.entries(UNIMPORTED)].map(([from, names]) => {
      const kept = names.split(',').filter((name) => !REMOVED_ON_PURPOSE.includes(name.replace('type ', '').trim()))
      return `import { ${kept} } from '${from}'`
    })
    expect((await compile([...new Set(modules)], 'bundler')).errors).toBe('')
  },
)
