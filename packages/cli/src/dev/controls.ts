/** The interactive commands of `sojourn dev`, such as `cut us` or `stop eu`, with which a user tries out failures. */
import { spawnSync } from 'node:child_process'
import { createInterface } from 'node:readline'
import { printable } from '../terminal/output.js'
import type { LocalCluster } from './regions.js'

/** Runs a command on a region. Resolves with a message that is printed after the region's name. */
type Control = (cluster: LocalCluster, name: string) => Promise<string>

const requireRunning =
  (control: Control): Control =>
  async (cluster, name) =>
    cluster.isUp(name) ? control(cluster, name) : `is not running. Type "start ${name}"`

const stopControl = (signal: NodeJS.Signals, outcome: string) =>
  requireRunning(async (cluster, name) => {
    await cluster.stop(name, signal)
    return `${outcome}. "start ${name}" brings it back with its data`
  })

const isolationControl = (isCutOff: boolean, outcome: (name: string) => string) =>
  requireRunning(async (cluster, name) => {
    await cluster.isolate(name, isCutOff)
    return outcome(name)
  })

const startControl: Control = async (cluster, name) =>
  cluster.isUp(name) ? `is already ${cluster.stateOf(name)}` : ((await cluster.start(name)) ?? 'is running')

const CONTROLS = new Map<string, Control>([
  ['cut', isolationControl(true, (name) => `is cut off, and still serves its clients. "heal ${name}" links it again`)],
  ['heal', isolationControl(false, () => 'links with the other regions again')],
  ['stop', stopControl('SIGTERM', 'has stopped')],
  ['kill', stopControl('SIGKILL', 'was killed')],
  ['start', startControl],
  [
    'restart',
    async (cluster, name) => {
      if (cluster.isUp(name)) await cluster.stop(name)
      return startControl(cluster, name)
    },
  ],
])

export const controlsText = (names: readonly string[]): string =>
  `${[...CONTROLS.keys()].join(', ')} with a region, such as "cut ${names.at(-1)}"`

const runLine = async (line: string, cluster: LocalCluster): Promise<string> => {
  const { names } = cluster
  const [verb = '', name = '', extraWord] = line.toLowerCase().match(/[^\s"']+/g) ?? []
  const control = CONTROLS.get(verb)
  if (control === undefined || name === '' || extraWord !== undefined)
    return `Type one of ${controlsText(names)}. Now: ${names.map((region) => `${region} ${cluster.stateOf(region)}`).join(', ')}.`
  if (names.includes(name)) return `${name} ${await control(cluster, name)}.`
  return `There is no region "${printable(name.slice(0, 32))}". Give one of ${names.join(', ')}.`
}

/** A terminal suspends a background job that reads from it. `ps` shows a plus for foreground processes. */
const isInBackground = (): boolean => {
  if (!process.stdin.isTTY) return false
  const { status, stdout } = spawnSync('ps', ['-o', 'stat=', '-p', String(process.pid)], { encoding: 'utf8' })
  return status === 0 && !stdout.includes('+')
}

/**
 * Runs the lines of standard input as commands, one at a time. The end of the input does not stop the cluster.
 * @returns a function that stops reading
 */
export const readControls = (cluster: LocalCluster, print: (text: string) => void): (() => void) => {
  if (isInBackground()) return () => {}
  const lines = createInterface({ input: process.stdin })
  const read = async () => {
    for await (const line of lines) {
      const text = cluster.isStopping || line.trim() === '' ? undefined : await runLine(line, cluster)
      if (text !== undefined && !cluster.isStopping) print(text)
    }
  }
  // The regions keep running if the input cannot be read, as under `nohup`.
  read().catch(() => {})
  return () => {
    lines.close()
    process.stdin.destroy()
  }
}
