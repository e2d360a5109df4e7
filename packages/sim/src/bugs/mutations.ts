/**
 * Seeded bugs, also called mutations: deliberate faults in the product, which prove that the simulator and the nemesis
 * can find real ones. Each is a patch file in packages/sim/bugs, whose format the README of this package describes.
 * This file reads them.
 *
 * Patches are applied in memory. Switches in the product would ship to users, and building a patched copy of the tree
 * would take a build for each bug. A bug that names a rule counts as found only by that rule, or the crash of a broken
 * patch would pass for a detection.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import type { Plan } from '../world/plan.js'
import { applyPatch, type FilePatch, parseDiff } from './patch.js'

/** The root of the repository, from `src` and from `dist` alike. */
export const REPOSITORY = new URL('../../../../', import.meta.url)
export const BUGS_FOLDER = 'packages/sim/bugs'

export interface SeededBug {
  /** The name of the patch file, without `.patch`. */
  readonly name: string
  /** The bug's detector: a kind of world, `found` for a stored plan, `requests` for their property, or `nemesis`. */
  readonly folder: string
  /** The path of the patch file, relative to the repository. */
  readonly path: string
  /** All text before the diff. */
  readonly header: string
  /** The header's first paragraph, which says what the product does wrong. */
  readonly what: string
  /** The rule of the specification that a checker must report, or `crash` for an unhandled error. */
  readonly breaks: string | undefined
  /** Random worlds must show the bug with one of the seeds from 1 to this number. */
  readonly within: number
  readonly files: readonly FilePatch[]
}

/**
 * A stored regression test: the shrunken plan (calls and faults) of a run that found a real bug. Its seed alone would
 * not do, because the plan of a seed changes whenever the generator does.
 */
export interface FoundWorld {
  /** The bug, in one sentence. */
  readonly found: string
  /** The rule that the plan breaks with the bug. */
  readonly breaks: string
  /** The name of the seeded bug that undoes the fix. */
  readonly bug: string
  readonly plan: Plan
}

export const readRepositoryFile = (path: string): string => readFileSync(new URL(path, REPOSITORY), 'utf8')

const readBug = (folder: string, file: string): SeededBug => {
  const path = `${BUGS_FOLDER}/${folder}/${file}`
  const text = readRepositoryFile(path)
  const header = text.split(/^diff --git /m, 1)[0]!
  const field = (name: string) => new RegExp(`^${name}: (\\S+)$`, 'm').exec(header)?.[1]
  return {
    name: file.slice(0, -'.patch'.length),
    folder,
    path,
    header,
    what: header.split('\n\n', 1)[0]!.replaceAll('\n', ' '),
    breaks: field('Breaks'),
    within: Number(field('Seeds') ?? 0),
    files: parseDiff(text),
  }
}

export const SEEDED_BUGS: readonly SeededBug[] = readdirSync(new URL(BUGS_FOLDER, REPOSITORY), {
  recursive: true,
  encoding: 'utf8',
})
  .filter((path) => path.endsWith('.patch'))
  .sort()
  .map((path) => readBug(...(path.split(/[/\\]/) as [string, string])))

/** The bugs that random worlds must detect. */
export const ALL_MUTATIONS = SEEDED_BUGS.filter(({ folder }) => !['found', 'nemesis', 'requests'].includes(folder))

/** Finds a bug by `NAME` or `FOLDER/NAME`. @throws for an unknown name */
export const bugNamed = (name: string): SeededBug => {
  const bug = SEEDED_BUGS.find((each) => name === each.name || name === `${each.folder}/${each.name}`)
  if (bug === undefined) throw new Error(`${BUGS_FOLDER} has no bug that is called ${name}`)
  return bug
}

/**
 * Applies a bug to today's sources, in memory. `problems` has a sentence for each change that no longer applies, and
 * `sources` the text of each changed file, by its path.
 */
export const patchSources = ({ files }: SeededBug): { sources: Map<string, string>; problems: string[] } => {
  const sources = new Map<string, string>()
  const problems = files.flatMap((file) => {
    if (!existsSync(new URL(file.path, REPOSITORY))) return `${file.path} does not exist`
    const { text, problems } = applyPatch(readRepositoryFile(file.path), file)
    sources.set(file.path, text)
    return problems
  })
  return { sources, problems }
}

/** Says why a bug no longer applies, and how to renew it. */
export const explainStaleBug = ({ name, path }: SeededBug, problems: readonly string[]): string =>
  `${path} no longer applies: ${problems.join('; ')}.
Correct its paths and its - and + lines by hand. Or stage your work, run \`npm run bug -- apply ${name}\`, \
complete the bug in the source, and run \`npm run bug -- save ${name}\`.`
