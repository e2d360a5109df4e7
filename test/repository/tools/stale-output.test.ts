/** The choice of the compiled files that `npm pack` takes from a clone. */
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import { isStaleOutput } from '../../../tools/release/stale-output.mjs'

const PACKAGE = fileURLToPath(new URL('../../../packages/sojourn', import.meta.url))
const compiled = (name: string) => ['js', 'd.ts'].map((ending) => `dist/${name}.${ending}`)

it('[PACK-1] a packed clone leaves out the compiled files whose source is gone, and no others', () => {
  const others = ['dist', 'dist/commonjs/shared/a.cjs', 'dist/pages/demo/a.js', 'bin/a.js', 'package.json']
  const stale = [...compiled('moved/index'), 'dist/index.cjs', 'dist/index.d.cts']
  const files = [...compiled('index'), ...stale, ...others]
  expect(files.filter((file) => isStaleOutput(PACKAGE, join(PACKAGE, file)))).toEqual(stale)
})
