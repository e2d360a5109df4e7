/** Limits the memory of a process as a container does, by a Linux control group. That usually needs root. */
import type { ForkOptions } from 'node:child_process'
import { mkdtempSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Run } from './plan.js'

/** Returns options that start a process in a new group, below that of this process. @throws if it cannot be created */
export const inContainer = (run: Run, bytes: number, execArgv: readonly string[]): ForkOptions => {
  const groups = readFileSync('/proc/self/cgroup', 'utf8')
  const [first, second] = [/:memory:(.*)/, /^0::(.*)/m].map((version) => version.exec(groups)?.[1])
  const group = mkdtempSync(join('/sys/fs/cgroup', first === undefined ? second! : `memory${first}`, 'sojourn-'))
  run.defer(() => rmdirSync(group))
  writeFileSync(join(group, first === undefined ? 'memory.max' : 'memory.limit_in_bytes'), `${bytes}`, { flag: 'r+' })
  // Node.js reads the limit at its start, so a shell joins the group first.
  const script = 'echo $$ > "$0/cgroup.procs" && exec "$@"'
  return { execPath: 'sh', execArgv: ['-c', script, group, process.execPath, ...execArgv] }
}
