/** Compiles TypeScript as a reader of the pages would: strictly, with the published declarations. */
import { execFile } from 'node:child_process'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type Files, writeFiles } from '../files.js'
import { ROOT } from '../sources.js'
import { emptyDirectory } from './snippets.js'

const TSC = join(ROOT, 'node_modules/.bin/tsc')

const STRICT = {
  target: 'es2022',
  lib: ['es2023'],
  types: ['node'],
  strict: true,
  experimentalDecorators: true,
  noUncheckedIndexedAccess: true,
  exactOptionalPropertyTypes: true,
  skipLibCheck: true,
}

const RESOLUTIONS = {
  nodenext: { module: 'nodenext', outDir: 'out' },
  bundler: { module: 'esnext', moduleResolution: 'bundler', noEmit: true },
} as const

const run = (file: string, args: readonly string[], cwd: string): Promise<{ code: number; output: string }> =>
  new Promise((resolve) =>
    execFile(file, args, { cwd }, (error, stdout, stderr) =>
      resolve({ code: error ? 1 : 0, output: `${stdout}${stderr}` }),
    ),
  )

/** The compiler's messages for these modules, and the resulting JavaScript. */
export const compile = async (
  modules: readonly string[],
  resolution: keyof typeof RESOLUTIONS,
): Promise<{ readonly errors: string; readonly emitted: readonly string[] }> => {
  const directory = await emptyDirectory()
  try {
    const names = modules.map((_, index) => `snippet-${index}`)
    for (const [index, code] of modules.entries())
      await writeFile(join(directory, `${names[index]}.mts`), `${code}\nexport {}\n`)
    const compilerOptions = { ...STRICT, ...RESOLUTIONS[resolution] }
    await writeFile(join(directory, 'tsconfig.json'), JSON.stringify({ compilerOptions, include: ['*.mts'] }))
    const { code, output } = await run(TSC, ['-p', '.'], directory)
    if (code !== 0 || resolution !== 'nodenext') return { errors: output, emitted: [] }
    const emitted = names.map((name) => readFile(join(directory, 'out', `${name}.mjs`), 'utf8'))
    return { errors: output, emitted: await Promise.all(emitted) }
  } finally {
    await rm(directory, { recursive: true, force: true })
  }
}

/** Turns the `@type` comments of the manual's JavaScript into annotations. It adds no cast. */
export const annotated = (code: string): string =>
  code.replace(/\/\*\* @type \{(.*)\} \*\/\s+((?:export )?(?:const |let )?\w+)/g, '$2: $1')

/**
 * Compiles files in a new folder of a project, with the settings of `tsc --init`.
 * @param flags further settings, for a framework that needs them
 */
export const compileAsNewProject = async (project: string, files: Files, ...flags: string[]) => {
  const folder = await mkdtemp(join(project, 'typescript-'))
  await writeFiles(folder, { ...files, 'package.json': '{ "type": "module" }' })
  await run(TSC, ['--init'], folder)
  const { code, output } = await run(TSC, flags, folder)
  return { folder, errors: code === 0 ? '' : output || 'tsc failed without a message' }
}
