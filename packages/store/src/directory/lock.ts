/**
 * Ensures that a directory has one owner at a time, whatever path is used.
 *
 * The kernel's lock decides between processes, so it ends with its owner, on every system and in every container.
 * Node.js cannot lock a file, so an empty LevelDB in the folder `owner` does it. The lock of the rows would not do,
 * because they are closed and opened again while the store runs.
 *
 * That lock does not protect against the same process: a second attempt closes the file, and POSIX then releases the
 * lock of the first. So a thread opens a file of its own during its attempt, and gives up if its process has another
 * descriptor of that file, or one of LevelDB's.
 *
 * The owner's name is in a claim, the file `owner.<n>` with the highest number. An empty claim is released.
 */
import {
  closeSync,
  existsSync,
  fstatSync,
  openSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { SojournError } from '@sojourn/core/internal'
import { isLocked, loadLevel, reasonOf } from '../engines/level-module.js'
import { makeFilesPrivate, makePrivateDirectory } from './private-directory.js'
import { fileError, tried } from './small-files.js'

const CLAIM = /^owner\.(\d{1,15})$/
const PREFIX = 'owner.'

export interface DirectoryLock {
  /** The directory's real path. Use only this one to open it. */
  readonly directory: string
  /**
   * Takes the kernel's lock. Without it, only the claim keeps out other processes that can see this one.
   * @throws STORE_LOCKED, STORE_FAILED
   */
  secure(): Promise<void>
  /**
   * Writes the claim. Call it when the storage engine has opened the directory: the engine's own lock may reveal an
   * owner of an earlier version that this process cannot see.
   * @throws STORE_LOCKED, STORE_FAILED
   */
  confirm(): void
  /** Another owner has taken the directory, for example on a network disk that lost its locks. */
  readonly isTaken: boolean
  /** Never fails. */
  release(): Promise<void>
}

interface Owner {
  readonly pid: number
  readonly host: string
  /** True if it has the kernel's lock. The other fields tell if an owner without it is alive. */
  readonly isSecured?: boolean
  /** The start time of the process from /proc, in ticks since the machine started, if available. */
  readonly started?: string | undefined
  /** The id of the machine's current start. */
  readonly boot?: string | undefined
  /** The namespace of process numbers, because each container has its own. */
  readonly pids?: string | undefined
  /** Device and inode of the directory, which differ in a copy. */
  readonly directory: string
}

interface Claim {
  /** 0 if there has never been one. */
  readonly number: number
  /** Undefined if it is released or unreadable. */
  readonly owner?: (Owner & { readonly since: Date }) | undefined
}

/**
 * Locks a directory for this thread of this process. Creates the directory if necessary, accessible to its owner only.
 * @throws STORE_LOCKED, with the owner and the time of its claim; STORE_FAILED if the directory cannot be created or
 * written
 * @example
 * const lock = lockDirectory('/var/lib/sojourn/store')
 * try { await lock.secure(); … open it, then lock.confirm() … } finally { await lock.release() }
 */
export const lockDirectory = (path: string): DirectoryLock => {
  try {
    makePrivateDirectory(join(path, 'owner'))
    return new Lock(realpathSync(path))
  } catch (cause) {
    throw fileError(`${path} cannot be locked`, cause)
  }
}

class Lock implements DirectoryLock {
  readonly directory: string
  /** Open until LevelDB's file is, because Bun closes only that one when a thread is terminated. */
  #descriptor: number | undefined
  #level: { close(): Promise<void> } | undefined
  #claim: { readonly path: string; readonly text: string; readonly inode: bigint | undefined } | undefined

  constructor(directory: string) {
    this.directory = directory
    refuseLive(directory, latestClaim(directory))
    const [ofAttempt, ofLevel] = [join(directory, 'owner', 'attempt'), join(directory, 'owner', 'LOCK')]
    this.#descriptor = openSync(ofAttempt, 'a', 0o600)
    // In this order, because another thread opens the second before it closes the first.
    if (!isOpenHere(ofAttempt, this.#descriptor) && !isOpenHere(ofLevel)) return
    this.#endAttempt()
    throw lockedError(directory)
  }

  #endAttempt(): void {
    if (this.#descriptor !== undefined) closeSync(this.#descriptor)
    this.#descriptor = undefined
  }

  async secure(): Promise<void> {
    const folder = join(this.directory, 'owner')
    const open = async () => {
      const level = new (await loadLevel())(folder)
      await level.open()
      return level
    }
    try {
      this.#level = await open().catch((error: unknown) => {
        if (isLocked(error)) throw error
        // Its files are damaged. Without this one, LevelDB begins anew.
        rmSync(join(folder, 'CURRENT'), { force: true })
        return open()
      })
      this.#endAttempt()
      makeFilesPrivate(folder)
    } catch (cause) {
      throw isLocked(cause)
        ? lockedError(this.directory)
        : fileError(`${this.directory} cannot be locked`, reasonOf(cause))
    }
  }

  confirm(): void {
    const { directory } = this
    const latest = latestClaim(directory)
    if (this.#level === undefined) refuseLive(directory, latest)
    const name = `${PREFIX}${latest.number + 1}`
    const path = join(directory, name)
    const text = JSON.stringify({ ...ourselves(directory), isSecured: this.#level !== undefined })
    try {
      writeFileSync(path, text, { flag: 'wx', mode: 0o600 })
      this.#claim = { path, text, inode: inodeOf(path) }
      for (const other of readdirSync(directory))
        if (other.startsWith(PREFIX) && other !== name) rmSync(join(directory, other), { force: true })
    } catch (cause) {
      if ((cause as NodeJS.ErrnoException).code === 'EEXIST') throw lockedError(directory)
      throw fileError(`${directory} cannot be locked`, cause)
    }
  }

  /** If the directory is deleted and created anew, another claim gets the same name. */
  get #hasClaim(): boolean {
    const claim = this.#claim
    if (claim === undefined) return false
    // Some file systems renumber inodes.
    return inodeOf(claim.path) === claim.inode || tried(() => readFileSync(claim.path, 'utf8')) === claim.text
  }

  get isTaken(): boolean {
    const { directory } = this
    if (this.#claim === undefined || this.#hasClaim || !existsSync(directory)) return false
    return latestClaim(directory).number > 0
  }

  async release(): Promise<void> {
    // Truncated instead of replaced, which works on a full disk, too.
    if (this.#hasClaim) tried(() => truncateSync(this.#claim!.path))
    this.#claim = undefined
    this.#endAttempt()
    await this.#level?.close().catch(() => {})
  }
}

const inodeOf = (path: string) => statSync(path, { bigint: true, throwIfNoEntry: false })?.ino

/** True if this process has a descriptor of the file. Windows lists none, but its locks work within a process. */
const isOpenHere = (path: string, except?: number): boolean => {
  const file = statSync(path, { bigint: true, throwIfNoEntry: false })
  if (file === undefined) return false
  return (tried(() => readdirSync('/dev/fd')) ?? []).map(Number).some((descriptor) => {
    const open = descriptor === except ? undefined : tried(() => fstatSync(descriptor, { bigint: true }))
    return open?.ino === file.ino && open.dev === file.dev
  })
}

const latestClaim = (directory: string): Claim => {
  const number = Math.max(0, ...readdirSync(directory).map((name) => Number(CLAIM.exec(name)?.[1] ?? 0)))
  const path = join(directory, `${PREFIX}${number}`)
  const owner = tried(() => ({ ...JSON.parse(readFileSync(path, 'utf8')), since: statSync(path).mtime }))
  return { number, owner: Number.isSafeInteger(owner?.pid) ? owner : undefined }
}

const SHARING =
  'To share its sessions between processes, open it with `openRegion` in each of them, or run `sojourn serve` and connect to it. `openReplica`, and versions without `openRegion`, need the directory alone. Processes with separate directories do not share their users.'
const ONE_MACHINE =
  'A directory serves one machine. For several machines, give a database as `location`, or run `sojourn serve` and connect to it. Containers on one machine can share the directory, if each opens it with `openRegion`.'

const lockedError = (directory: string): SojournError => {
  const { owner } = latestClaim(directory)
  const isElsewhere = owner !== undefined && owner.host !== hostname()
  const isHere = !isElsewhere && owner?.pid === process.pid
  const who = isHere ? `this process (${process.pid})` : `process ${owner?.pid} on ${JSON.stringify(owner?.host)}`
  const since = owner ? `: ${who} has had it since ${owner.since.toISOString()}` : ''
  return new SojournError(
    'STORE_LOCKED',
    `${directory} is open already${since}. ${isElsewhere ? ONE_MACHINE : SHARING}`,
  )
}

/** Respects an owner without the kernel's lock, such as an earlier version. @throws STORE_LOCKED */
const refuseLive = (directory: string, { owner }: Claim): void => {
  if (owner && !owner.isSecured && isAlive(owner, ourselves(directory))) throw lockedError(directory)
}

/** True if it is certain that another process is the owner. */
const isAlive = (owner: Owner, own: Owner): boolean => {
  if (owner.directory !== own.directory || owner.boot !== own.boot || owner.pids !== own.pids) return false
  return owner.pid !== own.pid && owner.started !== undefined && owner.started === startOf(owner.pid)
}

const ourselves = (directory: string): Owner => {
  const { dev, ino } = statSync(directory, { bigint: true })
  return {
    pid: process.pid,
    started: startOf('self'),
    host: hostname(),
    boot: tried(() => readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()),
    pids: tried(() => readlinkSync('/proc/self/ns/pid')),
    directory: `${dev}:${ino}`,
  }
}

/**
 * Field 22 of /proc/<pid>/stat, after the program's name, which may contain any character (proc_pid_stat(5)). Undefined
 * for a process that has ended, or without /proc.
 */
const startOf = (pid: number | 'self'): string | undefined => {
  const stat = tried(() => readFileSync(`/proc/${pid}/stat`, 'utf8'))
  const [state, ...fields] = stat?.slice(stat.lastIndexOf(')') + 2).split(' ') ?? []
  return state === undefined || state === 'Z' || state === 'X' ? undefined : fields[18]
}
