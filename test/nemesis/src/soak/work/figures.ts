/** The figures of a region that ages by work, and the verdict. Those of a process come from Linux's /proc. */
import { readdirSync, readFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { MB } from '../../numbers.js'
import { keptBytes } from '../heap.js'

/** Values by their title, which ends with the unit. */
export type Figures = Map<string, number>

const KB = 1024

/** The peak of a run's second half may exceed that of the first by this factor. Linear growth gives up to 2. */
const MAX_FILE_RISE = 1.25

/** The highest peak that the second half of a run may have, given that of the first. The first match counts. */
const ALLOWED: readonly (readonly [title: RegExp, allowed: (earlier: number) => number])[] = [
  // These files grow until the store reopens LevelDB, which a short run does not see.
  [/^rows\/MANIFEST/, (earlier) => Math.max(MAX_FILE_RISE * earlier, 640)],
  [/^rows\/LOG/, (earlier) => Math.max(MAX_FILE_RISE * earlier, 4 * KB)],
  // These vary with the backlog of compactions and checkpoints.
  [/\.(ldb|log|journal), kB$/, (earlier) => MAX_FILE_RISE * earlier + 2 * KB],
  [/, kB$/, (earlier) => MAX_FILE_RISE * earlier + 4],
  [/^(files|descriptors)$/, (earlier) => earlier + 32],
  // Compiled code grows, too.
  [/^heap/, (earlier) => earlier + 3],
  [/^RssAnon/, (earlier) => earlier + 64],
  [/^memory of a start/, (earlier) => earlier + 16],
]

const procValue = (pid: number, file: string, name: string): number =>
  Number(new RegExp(`^${name}:\\s*(\\d+)`, 'm').exec(readFileSync(`/proc/${pid}/${file}`, 'utf8'))![1])

/** Adds up the files whose names differ only in a number. Counts all files, and the descriptors of this process. */
export const fileFigures = (files: ReadonlyMap<string, number>): Figures => {
  const figures: Figures = new Map([
    ['files', files.size],
    ['descriptors', readdirSync('/proc/self/fd').length],
  ])
  for (const [path, bytes] of files) {
    const title = `${join(basename(dirname(path)), basename(path).replace(/\d+/g, '*'))}, kB`
    figures.set(title, (figures.get(title) ?? 0) + bytes / KB)
  }
  return figures
}

export const memoryFigures = (): Figures =>
  new Map([
    ['heap and buffers, MB', keptBytes() / MB],
    ['RssAnon, MB', procValue(process.pid, 'status', 'RssAnon') / KB],
  ])

/** @param pid a server that has just opened its store */
export const startFigures = (pid: number): Figures =>
  new Map([['memory of a start, MB', procValue(pid, 'status', 'VmHWM') / KB]])

export const peaksOf = (...samples: readonly Figures[]): Figures => {
  const peaks: Figures = new Map()
  for (const figures of samples)
    for (const [title, value] of figures) peaks.set(title, Math.max(value, peaks.get(title) ?? 0))
  return peaks
}

/** Returns a sentence for each figure that has not levelled off, given the peaks of an even number of periods. */
export const growthIn = (periods: readonly Figures[]): string[] => {
  const firstHalf = peaksOf(...periods.slice(0, periods.length / 2))
  return [...peaksOf(...periods.slice(periods.length / 2))].flatMap(([title, later]) => {
    const earlier = firstHalf.get(title) ?? 0
    const [, allowed] = ALLOWED.find(([pattern]) => pattern.test(title))!
    return later > allowed(earlier) ? `${title}: has risen from ${earlier.toFixed(1)} to ${later.toFixed(1)}` : []
  })
}
