/**
 * The output of CLI commands. Results go to standard output, and notices and progress to standard error. Text is
 * escaped so that session data cannot control the terminal, and a closed pipe ends the command quietly.
 */
import { fstatSync, writeFileSync } from 'node:fs'
import { SojournError, systemClock } from '@sojourn/core/internal'
import { isRedrawable, type Paint, paintFor } from './colour.js'
import { NO_PROGRESS, openProgress, type ProgressReporter } from './progress.js'

/** The streams to which commands print. */
export interface ProcessOutput {
  text(text: string): void
  json(value: unknown): void
  /** Writes binary data, and resolves when the reader has taken it. Missing if standard output is a terminal. */
  readonly binary?: ((bytes: Uint8Array) => Promise<void>) | undefined
  /** True if standard error goes to the file or pipe of standard output, as with `2>&1`. */
  readonly isMerged: boolean
  /** Returns true if a notice or a warning of the process has been written to standard error. */
  hasPrintedNotice(): boolean
  /** Writes a hint or warning to standard error. */
  notice(text: string): void
  /** True for a terminal whose lines can be overwritten. */
  readonly isRedrawable: boolean
  /** True if both results and notices go to a terminal. */
  readonly isTerminal: boolean
  /** Colours for {@link text}. */
  readonly paint: Paint
  /** Colours for {@link notice}. */
  readonly paintNotice: Paint
  /** Sets the handler for when the reader closes the output. By default, the command then exits successfully. */
  onReaderClosed(listener: () => void): void
  /** Marks the output as a log: the command continues if it cannot be written. */
  markAsLog(): void
  /** Starts to report progress. The next output of any kind, or the next reporter, clears its line. */
  progress(isQuiet: boolean): ProgressReporter
}

/** The output of one command: text for people, or JSON with `--json`. With `--quiet`, it shows no progress. */
export interface Output extends Omit<ProcessOutput, 'progress'> {
  readonly isJson: boolean
  /** Prints the value with `--json`, and otherwise the text. */
  result(value: unknown, text: () => string): void
  progress(): ProgressReporter
}

export const outputFor = (out: ProcessOutput, { json, quiet }: { readonly [flag: string]: unknown }): Output => ({
  ...out,
  isJson: json === true,
  result: (value, text) => (json === true ? out.json(value) : out.text(text())),
  progress: () => out.progress(quiet === true),
})

const DEFAULT_COLUMNS = 80
const STDOUT_FD = 1
const STDERR_FD = 2
const exit = (): void => process.exit()
let onPipeClosed = exit
/** True for a log, which is expendable, and for binary data, whose writer gets each error itself. */
let ignoresWriteErrors = false
let hasPrintedNotice = false
const onNoticePrinted = (): void => {
  hasPrintedNotice = true
}

/** Characters that control a terminal, reorder a line or are invisible. The joiners of words and emoji pass. */
const UNPRINTABLE = /(?![\u200c\u200d])[\p{C}\u2028\u2029]/gu

/** Replaces unprintable characters with `?`. Use it for any text that a user has chosen. */
export const printable = (text: string): string => text.replace(UNPRINTABLE, '?')

const escapeCodeUnit = (unit: string): string => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`

/**
 * Appends a newline, and escapes unprintable characters as `\uXXXX`, which does not change the value of JSON. ASCII
 * control characters pass: line breaks and colours need them, and `JSON.stringify` has escaped those in data.
 */
const toSafeLine = (text: string): string =>
  `${text.replace(UNPRINTABLE, (char) => (char < ' ' ? char : char.split('').map(escapeCodeUnit).join('')))}\n`

/** True if two descriptors lead to one file or pipe. Windows gives pipes no inode, so they never count there. */
const isSameFile = (first: number, second: number): boolean => {
  const a = fstatSync(first, { bigint: true })
  const b = fstatSync(second, { bigint: true })
  return !a.isCharacterDevice() && a.ino !== 0n && a.ino === b.ino && a.dev === b.dev
}

export const createProcessOutput = (env: NodeJS.ProcessEnv): ProcessOutput => {
  const { stdout, stderr } = process
  let progress = NO_PROGRESS
  const print = (stream: NodeJS.WriteStream, text: string): void => {
    progress.end()
    stream.write(toSafeLine(text))
  }
  const binary = (bytes: Uint8Array) =>
    new Promise<void>((resolve, reject) => {
      ignoresWriteErrors = true
      // Node.js's stream for a file ignores a partial write, with which a disk fills up.
      if (fstatSync(stdout.fd).isFile()) resolve(writeFileSync(stdout.fd, bytes))
      else stdout.write(bytes, (error) => (error ? reject(error) : resolve()))
    })
  return {
    text: (text) => print(stdout, text),
    json: (value) => print(stdout, JSON.stringify(value)),
    binary: stdout.isTTY ? undefined : binary,
    isMerged: isSameFile(STDOUT_FD, STDERR_FD),
    hasPrintedNotice: () => hasPrintedNotice,
    notice: (text) => {
      onNoticePrinted()
      print(stderr, text)
    },
    isRedrawable: isRedrawable(stdout, env),
    isTerminal: stdout.isTTY === true && stderr.isTTY === true,
    paint: paintFor(stdout, env),
    paintNotice: paintFor(stderr, env),
    onReaderClosed: (listener) => {
      onPipeClosed = listener
    },
    markAsLog: () => {
      ignoresWriteErrors = true
    },
    progress(isQuiet) {
      progress.end()
      const columns = stderr.columns || DEFAULT_COLUMNS
      const write = (text: string) => void stderr.write(text)
      const sink = { isRedrawable: isRedrawable(stderr, env), columns, write }
      progress = isQuiet ? NO_PROGRESS : openProgress(sink, systemClock)
      return progress
    },
  }
}

/**
 * Makes the command exit successfully when the reader closes the pipe, as in `sojourn top | head`. Other write errors,
 * such as a full disk, are thrown. It also notes warnings for `hasPrintedNotice`.
 * @returns a function that waits until everything is written, and removes the listeners
 */
export const exitOnClosedPipe = (): (() => Promise<void>) => {
  const { stdout, stderr } = process
  const onStdoutError = (error: NodeJS.ErrnoException): void => {
    if (ignoresWriteErrors) return
    if (error.code !== 'EPIPE')
      throw new SojournError('STORE_FAILED', `standard output cannot be written: ${error.message}`, { cause: error })
    onPipeClosed()
  }
  const onStderrError = (error: NodeJS.ErrnoException): void => {
    if (!ignoresWriteErrors && error.code !== 'EPIPE') throw error
  }
  stdout.on('error', onStdoutError)
  stderr.on('error', onStderrError)
  process.on('warning', onNoticePrinted)
  return async () => {
    await Promise.all([stdout, stderr].map(waitForFlush))
    stdout.off('error', onStdoutError)
    stderr.off('error', onStderrError)
    process.off('warning', onNoticePrinted)
    onPipeClosed = exit
    ignoresWriteErrors = false
    hasPrintedNotice = false
  }
}

/** Resolves one tick after a stream is flushed, because its write errors are emitted asynchronously. */
const waitForFlush = (stream: NodeJS.WriteStream): Promise<void> =>
  new Promise((resolve) => stream.write('', () => systemClock.soon(resolve)))
