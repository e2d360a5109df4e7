import { symlink } from 'node:fs/promises'
import { join } from 'node:path'
import { stripVTControlCharacters } from 'node:util'
import { expect } from 'vitest'
import { run } from './program.js'
import { temporary } from './replica.js'
import { ROOT } from './sources.js'

const QUIET = { DENO_NO_UPDATE_CHECK: '1', DO_NOT_TRACK: '1' }

/** Runs test/suite/src/readme-app.ts with the built packages. @param runtime the program, and its first arguments */
export const expectReadmeApp = async ([program, ...args]: readonly string[], database?: string): Promise<void> => {
  const cwd = await temporary()
  await symlink(join(ROOT, 'node_modules'), join(cwd, 'node_modules'), 'junction')
  const script = [join(ROOT, 'test/suite/dist/readme-app.js'), '.', ...(database ? [database] : [])]
  const { code, stdout, stderr } = await run(program!, [...args, ...script], { cwd, env: QUIET })
  const printed = stripVTControlCharacters(stdout + stderr)
  expect({ code, passed: printed.match(/passed:/g)?.length }, printed).toEqual({ code: 0, passed: database ? 4 : 3 })
}
