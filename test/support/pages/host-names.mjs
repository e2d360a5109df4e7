/**
 * A DNS for the machines of a test, which a process loads with `--import`. TEST_HOSTS names a file with lines such as
 * `127.0.0.3 eu.localhost`, in which the last line for a name counts. As in real DNS, open connections stay as they are.
 */
import childProcess from 'node:child_process'
import dns from 'node:dns'
import { readFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'

const { lookup } = dns

dns.lookup = (name, ...rest) => {
  const line = readFileSync(process.env.TEST_HOSTS, 'utf8')
    .split('\n')
    .findLast((line) => line.endsWith(` ${name}`))
  return lookup(line?.split(' ')[0] ?? name, ...rest)
}

// A keeper gets none of the app's preloaded code, but it needs the machine's DNS.
const { spawn } = childProcess
childProcess.spawn = (program, args, ...rest) =>
  spawn(program, args?.at?.(-1)?.endsWith('keeper.js') ? ['--import', import.meta.url, ...args] : args, ...rest)
syncBuiltinESMExports()
