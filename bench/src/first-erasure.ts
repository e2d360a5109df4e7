/**
 * A new store rewrites all its files after a minute, and then only twice a day. That first erasure would fall into
 * some row's rounds, and count as the cost of its requests.
 */
import childProcess from 'node:child_process'
import { existsSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'

/** Lets the stores that this process opens wait a whole `erasureInterval`. No option does that. */
export const skipFirstErasure = async (checkout: string): Promise<void> => {
  const path = join(checkout, 'packages/store/dist/records/erasure.js')
  // An older checkout may lack the file.
  if (!existsSync(path)) return
  const { Erasure }: typeof import('../../packages/store/dist/records/erasure.js') = await import(
    pathToFileURL(path).href
  )
  Erasure.prototype.start = async () => {}
}

/** Does the same in the keepers that this process starts, which get none of its code. */
export const skipFirstErasureInKeepers = (checkout: string): void => {
  const code = `await (await import(${JSON.stringify(import.meta.url)})).skipFirstErasure(${JSON.stringify(checkout)})`
  const preload = `--import=data:text/javascript,${encodeURIComponent(code)}`
  const { spawn } = childProcess
  const spawnWithPreload = (program: string, args: string[], options: object) =>
    spawn(program, [preload, ...args], options)
  Object.assign(childProcess, { spawn: spawnWithPreload })
  syncBuiltinESMExports()
}
