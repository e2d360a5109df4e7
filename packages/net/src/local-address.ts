/**
 * The path at which a process listens for others of its machine. On every system, it is a file in a private directory.
 *
 * Windows has named pipes in place of such sockets. Every user can see them, and can take the name of one that has
 * closed. So the file names a random pipe, and holds a password for each side of a connection.
 */
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join } from 'node:path'
import { SojournError, systemRandom } from '@sojourn/core/internal'

/** Systems limit the path of a Unix socket: macOS to 103 bytes, Linux to 107. */
const MAX_PATH_BYTES = 103
const PIPE = /^(\w{32}) (\w{32}) (\w{32})$/

/** Each side sends its password before anything else. The listener does so only after the dialer's. */
export interface Passwords {
  readonly own: string
  readonly other: string
}

interface LocalAddress {
  /** The one that the system gets. */
  readonly path: string
  readonly passwords?: Passwords
  /** Call it when the system has used the path, which Deno does only after the call. */
  readonly used?: () => void
}

const pipeNamed = (name: string): string => `\\\\.\\pipe\\sojourn-${name}`
const randomWord = (): string => Buffer.from(systemRandom.bytes(16)).toString('hex')

/** @throws the error of the file, STORE_FAILED */
export const addressToListen = (path: string): LocalAddress => {
  if (process.platform !== 'win32') return shortened(path)
  const [name, own, other] = [randomWord(), randomWord(), randomWord()]
  writeFileSync(path, `${name} ${own} ${other}`)
  return { path: pipeNamed(name), passwords: { own, other } }
}

/** @throws the error of the file, STORE_FAILED */
export const addressToDial = (path: string): LocalAddress => {
  if (process.platform !== 'win32') return shortened(path)
  const [, name, other, own] = PIPE.exec(readFileSync(path, 'utf8')) ?? []
  if (name && own && other) return { path: pipeNamed(name), passwords: { own, other } }
  throw Object.assign(new Error(`${path} names no pipe`), { code: 'ENOTSOCK' })
}

/** A long path is replaced by one through a short link to its directory. */
const shortened = (path: string): LocalAddress => {
  const bytes = Buffer.byteLength(path)
  if (bytes <= MAX_PATH_BYTES) return { path }
  let place: string | undefined
  const used = () => {
    if (place) rmSync(place, { recursive: true, force: true })
    place = undefined
  }
  try {
    place = mkdtempSync(join(tmpdir(), 'sj-'))
    const short = join(place, 'd', basename(path))
    if (Buffer.byteLength(short) > MAX_PATH_BYTES) throw new SojournError('STORE_FAILED', 'its path is too long, too')
    symlinkSync(dirname(path), dirname(short))
    return { path: short, used }
  } catch (cause) {
    used()
    throw new SojournError(
      'STORE_FAILED',
      `${path} is too long for a socket (${bytes} bytes, at most ${MAX_PATH_BYTES}), and no link to it can be made in ${tmpdir()} (${(cause as Error).message}). Shorten \`location\`, or set TMPDIR to a short path that this process may write`,
      { cause },
    )
  }
}
