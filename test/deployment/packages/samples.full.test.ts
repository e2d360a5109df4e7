/**
 * The manual's install commands name no versions, so a reader gets newer libraries than our lockfile has. This file
 * repeats the tests of the manual's samples with those. It needs SOJOURN_PACKAGES=registry.
 */
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { PAGES, snippetsOfPage } from '#support/pages/snippets.js'
import { pack } from '#support/processes/packages.js'
import { output, run } from '#support/processes/program.js'
import { ROOT } from '#support/sources.js'

const TESTS = ['docs-snippets.ci', 'first-shop.ci'].map((name) => `test/processes/pages/${name}.test.ts`)

/** No sample of a page imports these, but Nest, `sojourn import`, the adopting app and examples/converges.mjs do. */
const OTHERS = ['@nestjs/platform-express', 'ioredis', 'connect-redis', 'redis', 'fast-check']

/** The libraries that the samples import. test/processes/frameworks installs those of whole files (`file:`). */
const importedLibraries = (): string[] => {
  const samples = PAGES.flatMap(snippetsOfPage).filter(({ mark }) => mark?.startsWith('run: '))
  const imports = samples.flatMap(({ code }) => [...code.matchAll(/^import .* from '((?:@[\w-]+\/)?[\w-]+)['/]/gm)])
  return [...new Set(imports.map(([, name]) => name!))].filter((name) => name !== 'sojourn')
}

it.runIf(process.env.SOJOURN_PACKAGES === 'registry')(
  "[README-1] the manual's samples run with the newest versions of their libraries",
  async () => {
    const cwd = await mkdtemp(join(tmpdir(), 'sojourn-samples-'))
    onTestFinished(() => rm(cwd, { recursive: true }), 120_000)
    await writeFile(join(cwd, 'package.json'), '{ "private": true }\n')
    const libraries = importedLibraries()
    expect(libraries).toEqual(expect.arrayContaining(['express', '@automerge/automerge']))
    await output('npm', ['install', await pack(cwd), ...libraries, ...OTHERS], { cwd })

    const vitest = [join(ROOT, 'node_modules/vitest/vitest.mjs'), 'run', '--mode', 'built', ...TESTS]
    const env = { SNIPPET_MODULES: join(cwd, 'node_modules') }
    const { code, stdout, stderr } = await run(process.execPath, vitest, { cwd: ROOT, env })
    expect(code, stdout + stderr).toBe(0)
  },
  1_200_000,
)
