/** Ensures that a store's directory has one owner at a time, whatever path is used, before LevelDB opens it. */
import {
  closeSync,
  existsSync,
  linkSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { SojournError } from '@sojourn/core/internal'

/**
 * LevelDB's own lock does not protect against the same process: a second open finds the path in a table, closes the
 * LOCK file, and thereby releases the POSIX lock of the first. That table also depends on the spelling of the path. So
 * this lock comes first.
 *
 * Claims are numbered files, `owner.<n>`, and the highest number is valid. A claim is made by linking a complete file,
 * so nobody sees it half-written, and only one process gets a number. The highest number is never deleted, only marked
 * as released, so no number is used twice, and a slow process cannot remove the claim of a faster one.
 */
const CLAIM = /^owner\.(\d{1,15})$/
const PREFIX = 'owner.'
/** The limit of attempts. Of several competing processes, one succeeds in each round. */
const MAX_TRIES = 64

export interface DirectoryLock {
  /** The directory's real path. Use only this one to open it. */
  readonly directory: string
  /**
   * Call it when the storage engine has opened the directory. Until then, {@link release} restores a claim that was
   * taken over, because the engine's own lock may reveal a live owner that this process cannot see, in another
   * container or on another machine.
   */
  confirm(): void
  /** Another owner has taken the directory, for example on a network disk that lost its locks. */
  readonly isTaken: boolean
  release(): void
}

/** The owner of a directory. The start times distinguish an ended process from a new one with the same number. */
interface Owner {
  readonly pid: number
  /** The start time of the process from /proc, in ticks since the machine started, if available. */
  readonly started?: string | undefined
  readonly host: string
  /** The id of the machine's current start. */
  readonly boot?: string | undefined
  /** The namespace of process numbers, because each container has its own. */
  readonly pids?: string | undefined
  /** Device and inode of the directory, which differ in a copy. */
  readonly directory: string
}

interface Claim {
  readonly number: number
  /** The content of the file. */
  readonly text: string
  /** Undefined if it is released or unreadable. */
  readonly owner: Owner | undefined
  /** The time of the claim. */
  readonly since: Date
}

/**
 * Locks a directory for this thread of this process. Creates the directory if necessary, accessible to its owner only.
 * @throws STORE_LOCKED, with the owner and the time of its claim; STORE_FAILED if the directory cannot be created or
 * written
 * @example
 * const lock = lockDirectory('/var/lib/sojourn/store')
 * try { … open it, then lock.confirm() … } finally { lock.release() }
 */
export const lockDirectory = (path: string): DirectoryLock => {
  try {
    mkdirSync(path, { recursive: true, mode: 0o700 })
    const directory = realpathSync(path)
    return claim(directory)
  } catch (cause) {
    if (cause instanceof SojournError) throw cause
    throw new SojournError('STORE_FAILED', `${path} cannot be locked (${(cause as Error).message})`, { cause })
  }
}

const claim = (directory: string): DirectoryLock => {
  const before = latestClaim(directory)
  if (before) refuseHeld(directory, before)
  const text = JSON.stringify(ourselves(directory))
  const draft = writeDraft(directory, text)
  try {
    for (let tries = 0; tries < MAX_TRIES; tries++) {
      const latest = latestClaim(directory)
      if (latest) refuseHeld(directory, latest, draft.descriptor)
      const number = (latest?.number ?? 0) + 1
      if (!publish(draft.path, join(directory, `${PREFIX}${number}`), text)) continue
      // If there is a higher number, another process was faster and has removed the claim on which this one was based.
      if (latestClaim(directory)?.number === number) return held(directory, { number, text }, latest, draft.descriptor)
    }
  } catch (error) {
    closeSync(draft.descriptor)
    throw error
  } finally {
    rmSync(draft.path, { force: true })
  }
  closeSync(draft.descriptor)
  throw new SojournError('STORE_LOCKED', `${directory} is being opened by other processes. Try again`)
}

/**
 * The draft stays open as long as the lock is held, which shows that the thread is alive. Node.js closes the files of a
 * worker when it ends.
 */
const writeDraft = (directory: string, text: string): { readonly path: string; readonly descriptor: number } => {
  for (let n = 0; ; n++) {
    const path = join(directory, `${PREFIX}draft.${process.pid}.${n}`)
    let descriptor: number | undefined
    try {
      descriptor = openSync(path, 'wx', 0o600)
      writeFileSync(descriptor, text)
      return { path, descriptor }
    } catch (error) {
      // The disk is full. A draft that stayed open would count as a claim.
      if (descriptor !== undefined) closeSync(descriptor)
      // It belongs to another thread, or to a process that was killed.
      if (codeOf(error) === 'EEXIST' && n < MAX_TRIES) continue
      if (descriptor !== undefined) rmSync(path, { force: true })
      throw error
    }
  }
}

/** File systems without hard links. There, a claim can be seen half-written, and LevelDB's lock decides. */
const NO_LINKS = ['EPERM', 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS']

/** Returns false if the number was taken. */
const publish = (draft: string, path: string, text: string): boolean => {
  try {
    try {
      linkSync(draft, path)
    } catch (error) {
      if (!NO_LINKS.includes(codeOf(error) ?? '')) throw error
      writeFileSync(path, text, { flag: 'wx', mode: 0o600 })
    }
    return true
  } catch (error) {
    // ENOENT: a process that cannot see this one has removed the draft.
    if (['EEXIST', 'ENOENT'].includes(codeOf(error) ?? '')) return false
    throw error
  }
}

const held = (
  directory: string,
  { number, text }: Pick<Claim, 'number' | 'text'>,
  takenOver: Claim | undefined,
  descriptor: number,
): DirectoryLock => {
  const path = join(directory, `${PREFIX}${number}`)
  const inodeOfClaim = () => statSync(path, { bigint: true, throwIfNoEntry: false })?.ino
  const inode = inodeOfClaim()
  // If the directory is deleted and created anew, another claim gets the same name. Some file systems renumber inodes.
  const isOurs = () => inodeOfClaim() === inode || readOr(() => readFileSync(path, 'utf8')) === text
  let isConfirmed = false
  let isReleased = false
  return {
    directory,
    confirm() {
      isConfirmed = true
      clearAway(directory, number)
    },
    get isTaken() {
      // A new owner removes this claim. One that was refused does not.
      return !isOurs() && existsSync(directory) && latestClaim(directory) !== undefined
    },
    release() {
      if (isReleased) return
      isReleased = true
      try {
        if (!isOurs()) return
        // Truncated instead of replaced, which works on a full disk, too.
        if (isConfirmed || !takenOver?.text || !giveBack(path, takenOver.text)) truncateSync(path)
      } catch {
        // The directory is gone or the disk refuses. The claim ends when this process exits or closes the file.
      } finally {
        closeSync(descriptor)
      }
    },
  }
}

/** Returns false if the disk refuses. */
const giveBack = (path: string, text: string): boolean => {
  const draft = `${path}.draft`
  try {
    writeFileSync(draft, text, { mode: 0o600 })
    renameSync(draft, path)
    return true
  } catch {
    rmSync(draft, { force: true })
    return false
  }
}

/** Removes outdated claims, and drafts of processes that were killed. */
const clearAway = (directory: string, number: number): void => {
  for (const name of readdirSync(directory)) {
    if (!name.startsWith(PREFIX)) continue
    const path = join(directory, name)
    const claimed = CLAIM.exec(name)?.[1]
    const isOver = claimed === undefined ? !isDraftInUse(path, directory) : Number(claimed) < number
    if (isOver) rmSync(path, { force: true })
  }
}

const isDraftInUse = (path: string, directory: string): boolean => {
  const owner = parseOwner(readOr(() => readFileSync(path, 'utf8')) ?? '')
  return owner !== undefined && (owner.pid === process.pid || isAlive(owner, directory))
}

/** The claim with the highest number. */
const latestClaim = (directory: string): Claim | undefined => {
  for (let tries = 0; tries < MAX_TRIES; tries++) {
    const numbers = readdirSync(directory).flatMap((name) => CLAIM.exec(name)?.[1] ?? [])
    if (numbers.length === 0) return undefined
    const number = Math.max(...numbers.map(Number))
    const path = join(directory, `${PREFIX}${number}`)
    try {
      const text = readFileSync(path, 'utf8')
      return { number, text, owner: parseOwner(text), since: statSync(path).mtime }
    } catch (error) {
      // It was replaced by a higher one and removed.
      if (codeOf(error) !== 'ENOENT') throw error
    }
  }
  return undefined
}

const parseOwner = (text: string): Owner | undefined => {
  try {
    const owner = JSON.parse(text) as Owner | null
    return Number.isSafeInteger(owner?.pid) && typeof owner?.directory === 'string' ? owner : undefined
  } catch {
    return undefined
  }
}

/** @throws STORE_LOCKED */
const refuseHeld = (directory: string, { owner, since }: Claim, own?: number): void => {
  const ours = isOpenHere(directory, own)
  if (!ours && (owner === undefined || !isAlive(owner, directory))) return
  const who =
    ours || owner?.pid === process.pid
      ? `this process (${process.pid})`
      : `process ${owner?.pid} on ${JSON.stringify(owner?.host)}`
  throw new SojournError(
    'STORE_LOCKED',
    `${directory} is open already: ${who} has had it since ${since.toISOString()}. ${ONE_OWNER}`,
  )
}

/** Advice for the STORE_LOCKED error. */
export const ONE_OWNER =
  'To share its sessions between processes, open it with `openRegion` in each of them, or run `sojourn serve` and connect to it. `openReplica`, and versions without `openRegion`, need the directory alone. Processes with separate directories do not share their users.'

/** True if the owner of a claim is alive, as far as this process can see. If it cannot, LevelDB's lock decides. */
const isAlive = (owner: Owner, directory: string): boolean => {
  const own = ourselves(directory)
  if (owner.directory !== own.directory || owner.boot !== own.boot || owner.pids !== own.pids) return false
  if (own.pids === undefined && owner.host !== own.host) return false
  // An owner in this process would have a file open there, which was checked before.
  if (owner.pid === own.pid && own.started !== undefined) return false
  const started = startOf(owner.pid)
  if (started !== undefined) return started === owner.started
  // There is no /proc, or it hides other users' processes, for which `kill` fails with EPERM.
  try {
    process.kill(owner.pid, 0)
    return own.started === undefined
  } catch (error) {
    return codeOf(error) === 'EPERM'
  }
}

const ourselves = (directory: string): Owner => {
  const { dev, ino } = statSync(directory, { bigint: true })
  return {
    pid: process.pid,
    started: startOf('self'),
    host: hostname(),
    boot: readOr(() => readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()),
    pids: readOr(() => readlinkSync('/proc/self/ns/pid')),
    directory: `${dev}:${ino}`,
  }
}

/**
 * Field 22 of /proc/<pid>/stat, after the program's name, which may contain any character (proc_pid_stat(5)). Undefined
 * for a process that has ended, or without /proc.
 */
const startOf = (pid: number | 'self'): string | undefined => {
  const stat = readOr(() => readFileSync(`/proc/${pid}/stat`, 'utf8'))
  const [state, ...fields] = stat?.slice(stat.lastIndexOf(')') + 2).split(' ') ?? []
  return state === undefined || state === 'Z' || state === 'X' ? undefined : fields[18]
}

/** True if a thread of this process holds or is taking a claim on the directory. Always false without /proc. */
const isOpenHere = (directory: string, except?: number): boolean => {
  const start = join(directory, PREFIX)
  for (const name of readOr(() => readdirSync('/proc/self/fd')) ?? []) {
    if (Number(name) === except) continue
    if (readOr(() => readlinkSync(`/proc/self/fd/${name}`))?.startsWith(start)) return true
  }
  return false
}

const readOr = <T>(read: () => T): T | undefined => {
  try {
    return read()
  } catch {
    return undefined
  }
}

const codeOf = (error: unknown): string | undefined => (error as NodeJS.ErrnoException | undefined)?.code
