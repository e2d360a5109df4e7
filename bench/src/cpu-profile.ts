/** Profiles this process, and lists the functions with the most self time. */
import { writeFileSync } from 'node:fs'
import { type Profiler, Session } from 'node:inspector/promises'

const SAMPLING_INTERVAL_US = 200
const LISTED_FUNCTIONS = 15

const nameOf = ({ callFrame: { functionName, url, lineNumber } }: Profiler.ProfileNode): string => {
  const file = url.replace(/.*\/(node_modules|packages)\//, '').replace(/.*\/bench\//, 'bench/')
  return `${functionName || '(anonymous)'}${url && ` ${file}:${lineNumber + 1}`}`
}

const summaryOf = ({ nodes, samples = [] }: Profiler.Profile): string => {
  const names = new Map(nodes.map((node) => [node.id, nameOf(node)]))
  // Native functions are often anonymous, so their caller is added.
  const natives = new Set(nodes.filter(({ callFrame }) => callFrame.url === '').map(({ id }) => id))
  for (const parent of nodes.filter(({ id }) => !natives.has(id)))
    for (const id of parent.children ?? []) if (natives.has(id)) names.set(id, `${names.get(id)} < ${nameOf(parent)}`)
  const counts = new Map<string, number>()
  for (const id of samples) counts.set(names.get(id)!, (counts.get(names.get(id)!) ?? 0) + 1)
  return [...counts]
    .sort(([, a], [, b]) => b - a)
    .slice(0, LISTED_FUNCTIONS)
    .map(([name, count]) => `${((100 * count) / samples.length).toFixed(1).padStart(7)} %  ${name}`)
    .join('\n')
}

export class CpuProfile {
  readonly #session = new Session()

  async start(): Promise<void> {
    this.#session.connect()
    await this.#session.post('Profiler.enable')
    await this.#session.post('Profiler.setSamplingInterval', { interval: SAMPLING_INTERVAL_US })
    await this.#session.post('Profiler.start')
  }

  /** @param path the file for the whole profile, which a browser's developer tools can open */
  async stop(path: string): Promise<string> {
    const { profile } = await this.#session.post('Profiler.stop')
    this.#session.disconnect()
    writeFileSync(path, JSON.stringify(profile))
    return summaryOf(profile)
  }
}
