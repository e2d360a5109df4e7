/**
 * A DNS for the machines of a test, which a process loads with `--import`. TEST_HOSTS names a file with lines such as
 * `127.0.0.3 eu.localhost`, in which the last line for a name counts. A line may have several addresses, separated by
 * commas, and answers rotate them. As in real DNS, open connections stay as they are.
 */
import childProcess from 'node:child_process'
import dns from 'node:dns'
import { readFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'

const { lookup } = dns
const hostsFile = new URL(import.meta.url).searchParams.get('hosts') ?? process.env.TEST_HOSTS
let lookupCount = 0

dns.lookup = (name, ...rest) => {
  const line = readFileSync(hostsFile, 'utf8')
    .split('\n')
    .findLast((line) => line.endsWith(` ${name}`))
  const listed = line?.split(' ')[0].split(',') ?? [name]
  const first = lookupCount++ % listed.length
  if (listed.length === 1 || !rest[0]?.all) return lookup(listed[first], ...rest)
  const addresses = [...listed.slice(first), ...listed.slice(0, first)].map((address) => ({ address, family: 4 }))
  setImmediate(rest.at(-1), null, addresses)
}

// A keeper gets neither the app's preloaded code nor its variables, but it needs the machine's DNS.
const preload = `${import.meta.url}?hosts=${encodeURIComponent(hostsFile)}`
const { spawn } = childProcess
childProcess.spawn = (program, args, ...rest) =>
  spawn(program, args?.at?.(-1)?.endsWith('keeper.js') ? ['--import', preload, ...args] : args, ...rest)
syncBuiltinESMExports()
