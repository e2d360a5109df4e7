/** The choice of the compiled files that `npm pack` takes from a clone. */
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import { isStaleOutput } from '../../../tools/release/stale-output.mjs'

const PACKAGE = fileURLToPath(new URL('../../../packages/sojourn', import.meta.url))
const compiled = (name: string) => ['js', 'd.ts', 'cjs', 'd.cts'].map((ending) => `dist/${name}.${ending}`)

it('[PACK-1] a packed clone leaves out the compiled files whose source is gone, and no others', () => {
  const others = ['dist', 'dist/commonjs/shared/a.cjs', 'dist/pages/demo/a.js', 'bin/a.js', 'package.json']
  const files = [...compiled('index'), ...compiled('moved/index'), ...others]
  expect(files.filter((file) => isStaleOutput(PACKAGE, join(PACKAGE, file)))).toEqual(compiled('moved/index'))
})
