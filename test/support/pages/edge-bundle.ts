/** Bundles a program for an edge runtime, as a deployment would. */
import { isBuiltin } from 'node:module'
import { build, type Rolldown } from 'vite'
import { ALIASES } from '../../../vitest.config.js'

export interface EdgeBundle {
  readonly code: string
  /** The modules of Node.js, and the packages with native code, that a file of the program imports, used or not. */
  readonly needs: readonly string[]
}

const ENTRY = 'virtual:program'
/** Installed packages that no edge runtime can run. */
const NATIVE = ['ws', 'level', 'msgpackr']

/**
 * @param program a module
 * @param treeshake false to keep all code of the imported files, as bundlers do during development
 */
export const bundleForEdge = async (program: string, treeshake = true): Promise<EdgeBundle> => {
  const needs = new Set<string>()
  const external = (id: string) => {
    const isForeign = isBuiltin(id) || NATIVE.some((name) => id === name || id.startsWith(`${name}/`))
    if (isForeign) needs.add(id)
    return isForeign
  }
  const { output } = (await build({
    configFile: false,
    logLevel: 'silent',
    resolve: { alias: ALIASES },
    plugins: [
      {
        name: 'program',
        enforce: 'pre',
        resolveId: (id) => (id === ENTRY ? ENTRY : undefined),
        load: (id) => (id === ENTRY ? program : undefined),
      },
    ],
    build: { write: false, modulePreload: false, rolldownOptions: { input: ENTRY, external, treeshake } },
  })) as Rolldown.RolldownOutput
  return { code: output[0].code, needs: [...needs] }
}
