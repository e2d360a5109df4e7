/** Writes output, and handles readers that close it. */
import { SojournError, systemClock } from '@sojourn/core/internal'
import { isLive, type Paint, paintFor } from './colour.js'
import { NO_PROGRESS, openProgress, type ProgressReporter } from './progress.js'

/** Text for people, or JSON with `--json`. */
export interface Output {
  text(text: string): void
  json(value: unknown): void
  /** Writes to standard error. */
  aside(text: string): void
  /** True for a terminal whose lines can be overwritten. */
  readonly isLive: boolean
  /** Colours for {@link text}. */
  readonly paint: Paint
  /** Colours for {@link aside}. */
  readonly paintAside: Paint
  /** Called when the reader closes the output. By default, the command then ends successfully. */
  whenUnread(then: () => void): void
  /** Marks the output as a log: the command continues if it cannot be written. */
  isLog(): void
  /** Reports the progress of a long command. */
  progress(isQuiet: boolean): ProgressReporter
}

const DEFAULT_COLUMNS = 80
const leave = (): void => process.exit()
let unread = leave
let isLog = false

/** Characters that control a terminal, reorder a line or are invisible. The two joiners are part of words and emoji. */
const UNPRINTABLE = /(?![\u200c\u200d])[\p{C}\u2028\u2029]/gu

/** For a label that a user has chosen. */
export const printable = (text: string): string => text.replace(UNPRINTABLE, '?')

const escaped = (unit: string): string => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`

/** Escapes the characters that `JSON.stringify` leaves, so JSON keeps its value. Lines and colours use the others. */
const lineOf = (text: string): string =>
  `${text.replace(UNPRINTABLE, (found) => (found < ' ' ? found : found.split('').map(escaped).join('')))}\n`

export const processOutput = (env: NodeJS.ProcessEnv): Output => {
  const { stdout, stderr } = process
  return {
    text: (text) => void stdout.write(lineOf(text)),
    json: (value) => void stdout.write(lineOf(JSON.stringify(value))),
    aside: (text) => void stderr.write(lineOf(text)),
    isLive: isLive(stdout, env),
    paint: paintFor(stdout, env),
    paintAside: paintFor(stderr, env),
    whenUnread: (then) => {
      unread = then
    },
    isLog: () => {
      isLog = true
    },
    progress: (isQuiet) =>
      isQuiet
        ? NO_PROGRESS
        : openProgress(
            {
              isLive: isLive(stderr, env),
              columns: stderr.columns || DEFAULT_COLUMNS,
              write: (text) => void stderr.write(text),
            },
            systemClock,
          ),
  }
}

/**
 * Ends the command successfully if the reader of a pipe has seen enough (`sojourn top | head`). A full disk is an
 * error.
 * @returns a function that waits until everything is written and removes the listeners
 */
export const endWithReader = (): (() => Promise<void>) => {
  const { stdout, stderr } = process
  const failed = (error: NodeJS.ErrnoException): void => {
    if (isLog) return
    if (error.code !== 'EPIPE')
      throw new SojournError('STORE_FAILED', `standard output cannot be written: ${error.message}`, { cause: error })
    unread()
  }
  const failedAside = (error: NodeJS.ErrnoException): void => {
    if (!isLog && error.code !== 'EPIPE') throw error
  }
  stdout.on('error', failed)
  stderr.on('error', failedAside)
  return async () => {
    await Promise.all([stdout, stderr].map(written))
    stdout.off('error', failed)
    stderr.off('error', failedAside)
    unread = leave
    isLog = false
  }
}

/** Errors of a stream are reported after the call, so the listeners stay for one more turn. */
const written = (stream: NodeJS.WriteStream): Promise<void> =>
  new Promise((resolve) => stream.write('', () => systemClock.soon(resolve)))
