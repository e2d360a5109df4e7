/** The output of a process that a test started, and its end. */
import type { ChildProcess } from 'node:child_process'
import type { Readable } from 'node:stream'

/** The complete lines of a text that another process may still be writing. */
export const wholeLines = (text: string): string[] => text.split('\n').slice(0, -1)

/** The actual port for each named one, from the output of `mapped-ports.mjs` so far. */
export const mappedPorts = (text: string): { readonly [named: number]: number } =>
  Object.fromEntries(
    wholeLines(text)
      .map((line) => JSON.parse(line) as { named: number; actual: number })
      .map(({ named, actual }) => [named, actual]),
  )

/** Removes the line with which a new region starts. */
export const withoutNotice = (text: string): string => text.replace(/^sojourn: the region .* is new, and .*\n/gm, '')

export interface Ended {
  readonly code: number | null
  readonly stdout: string
  readonly stderr: string
}

export interface ChildOutput {
  /** Its output so far. */
  readonly stdout: string
  readonly ended: Promise<Ended>
}

type Writing = Pick<ChildProcess, 'once'> & { readonly stdout: Readable; readonly stderr: Readable }

/** Collects all further output of the process. */
export const outputOf = (child: Writing): ChildOutput => {
  let stdout = ''
  let stderr = ''
  child.stdout.on('data', (chunk: Buffer) => {
    stdout += chunk.toString()
  })
  child.stderr.on('data', (chunk: Buffer) => {
    stderr += chunk.toString()
  })
  return {
    get stdout() {
      return stdout
    },
    ended: new Promise((resolve) => child.once('close', (code) => resolve({ code, stdout, stderr }))),
  }
}
