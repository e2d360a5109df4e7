/** Runs a short program in its own process, as a user would write it: as a module, or in CommonJS. */

import { spawn } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { BARE_ENV } from './bare-env.js'
import { type Ended, outputOf } from './child-output.js'

const ROOT = fileURLToPath(new URL('../../..', import.meta.url))

export type ModuleKind = 'module' | 'commonjs'

/**
 * Runs the body of an async function until its process exits. Imports are available under the given names.
 * @param imports names by package, which `tsc -b` must have built
 */
export const runScript = (
  kind: ModuleKind,
  imports: { readonly [from: string]: readonly string[] },
  body: string,
): Promise<Ended> => {
  const lines = Object.entries(imports).map(([from, names]) =>
    kind === 'module'
      ? `import { ${names.join(', ')} } from '${from}'`
      : `const { ${names.join(', ')} } = require('${from}')`,
  )
  // If nothing keeps the process alive, a module's top-level `await` exits with code 13, and CommonJS silently with 0.
  const main = kind === 'module' ? body : `;(async () => {\n${body}\n})()`
  const child = spawn(process.execPath, [`--input-type=${kind}`, '-e', [...lines, main].join('\n')], {
    cwd: ROOT,
    env: { ...BARE_ENV, NODE_NO_WARNINGS: '1' },
  })
  return outputOf(child).ended
}
