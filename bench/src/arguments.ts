/** Reads and checks the arguments of `npm run bench`. */
import { existsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { HEADLINE_SUITES } from './headlines.js'
import { ROOT } from './machine.js'
import { FULL, LINK_PARTS, type LinkPart, QUICK } from './plan.js'
import { SUITE_NAMES, type SuiteName, USUAL_SUITES } from './results.js'

export const HELP = `Measures Sojourn beside Redis and PostgreSQL, where they are installed.
Without options, it measures the README's tables and the disk writes, in about twenty minutes.

  npm run bench -- [options]

  --all          every suite but peers, in over an hour. The default with --quick, --save, --targets, --rows or --beside
  --only NAMES   some suites, with commas: ${SUITE_NAMES.join(', ')}
                 The suite peers measures KeyDB and Cassandra, in about 20 minutes
  --rows NAMES   some rows of the suite links, with commas: ${LINK_PARTS.join(', ')}
  --sessions N   the sessions of a store, and the users of an app (${FULL.sessions}; with --quick ${QUICK.sessions})
  --quick        few sessions and short rounds, to see that everything works
  --save         keep each suite's result in bench/results, and show it in the pages. Needs the active LTS of Node.js
  --targets      compare the figures with the project's own targets
  --beside DIR   also measure another checkout, which must be built. Implies --targets. It applies to the suites
                 cluster, process, workers, production, server and links
  --profile DIR  show where the CPU time of each rate, or of a join, goes, and write the profiles there
  --patience S   seconds to wait before a suite until the machine is idle (5; with --quick 0)
  --json FILE    the file for the results of this run (bench/results/latest.json)
  --dir DIR      where stores are created and removed (the temporary directory)
`

const ACTIVE_LTS = 26

const suiteOf = (name: string): SuiteName => {
  const suite = SUITE_NAMES.find((each) => each === name)
  if (suite === undefined) throw new Error(`--only: "${name}" is not a suite. The suites are ${SUITE_NAMES.join(', ')}`)
  return suite
}

const linkPartsOf = (list: string): LinkPart[] => {
  const names = list.split(',').map((name) => name.trim())
  const unknown = names.find((name) => !LINK_PARTS.some((part) => part === name))
  if (unknown !== undefined) throw new Error(`--rows: there is no "${unknown}". Give ${LINK_PARTS.join(', ')}`)
  return LINK_PARTS.filter((part) => names.includes(part))
}

const OPTIONS = {
  only: { type: 'string', multiple: true },
  all: { type: 'boolean', default: false },
  targets: { type: 'boolean', default: false },
  rows: { type: 'string' },
  sessions: { type: 'string' },
  quick: { type: 'boolean', default: false },
  save: { type: 'boolean', default: false },
  beside: { type: 'string' },
  profile: { type: 'string' },
  patience: { type: 'string' },
  json: { type: 'string', default: join(ROOT, 'bench/results/latest.json') },
  dir: { type: 'string', default: tmpdir() },
  help: { type: 'boolean', default: false },
} as const

export const readArguments = (args: readonly string[]) => {
  const { values } = parseArgs({
    args: [...args],
    options: OPTIONS,
  })
  if (values.all && values.only) throw new Error('--all chooses the suites. Leave out --all or --only')
  const wantsTargets = values.targets || values.beside !== undefined
  const isHeadlines = !(values.only || values.all || values.quick || values.save || values.rows || wantsTargets)
  const lists = values.only ?? (isHeadlines ? HEADLINE_SUITES : USUAL_SUITES)
  const names = lists.flatMap((list) => list.split(',')).map((name) => name.trim())
  const patience = Number(values.patience ?? (values.quick ? 0 : 5))
  if (!(patience >= 0)) throw new Error(`--patience is "${values.patience}". Give a number of seconds`)
  const plan = values.quick ? QUICK : FULL
  const sessions = Number(values.sessions ?? plan.sessions)
  if (!Number.isSafeInteger(sessions) || sessions < QUICK.sessions)
    throw new Error(`--sessions is "${values.sessions}". Give a whole number from ${QUICK.sessions}`)
  if (values.save && (values.rows ?? values.sessions) !== undefined)
    throw new Error('--save: the pages show whole tables of the usual size. Leave out --rows and --sessions')
  const beside = values.beside === undefined ? undefined : resolve(values.beside)
  const besideBuild = beside && join(beside, 'packages/sojourn/dist/index.js')
  if (besideBuild !== undefined && !existsSync(besideBuild))
    throw new Error(`--beside: ${besideBuild} is missing. Run "npm ci && npm run build" in that checkout`)
  if (!existsSync(values.dir)) throw new Error(`--dir: ${values.dir} does not exist`)
  if (values.save && values.profile !== undefined)
    throw new Error('--save: profiling distorts figures. Leave out --profile')
  if (values.save && Number.parseInt(process.versions.node, 10) !== ACTIVE_LTS)
    throw new Error(`--save: this is Node.js ${process.versions.node}. The pages show the active LTS, ${ACTIVE_LTS}`)
  return {
    suites: [...new Set(names.map(suiteOf))],
    plan: { ...plan, sessions },
    linkParts: values.rows === undefined ? LINK_PARTS : linkPartsOf(values.rows),
    isHeadlines,
    wantsTargets,
    isSaved: values.save,
    beside,
    profiles: values.profile === undefined ? undefined : resolve(values.profile),
    patienceMs: patience * 1_000,
    json: resolve(values.json),
    parent: resolve(values.dir),
    wantsHelp: values.help,
  }
}

export type Arguments = ReturnType<typeof readArguments>
