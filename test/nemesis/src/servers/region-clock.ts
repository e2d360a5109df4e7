import { existsSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** The paths in Debian, Fedora and Homebrew. */
const LIBRARIES = [
  ...(existsSync('/usr/lib') ? readdirSync('/usr/lib').map((name) => `/usr/lib/${name}/faketime`) : []),
  '/usr/lib64/faketime',
  '/usr/lib/faketime',
].map((folder) => join(folder, 'libfaketimeMT.so.1'))

/** Processes read the file once per second. After this time, they have seen a change. */
const SEEN_MS = 2_500

/** The path of the library, if it is installed. */
export const findFaketime = (): string | undefined =>
  process.platform === 'linux' ? LIBRARIES.find((path) => existsSync(path)) : undefined

/** Removes files that libfaketime leaves behind when a process is killed. */
export const removeTraces = (pid: number): void => {
  for (const name of [`faketime_shm_${pid}`, `sem.faketime_sem_${pid}`]) rmSync(`/dev/shm/${name}`, { force: true })
}

export class RegionClock {
  readonly #library: string | undefined
  readonly #file: string
  /** The possible offsets in milliseconds, each until a time. The one without an end is the current setting. */
  #offsets: { readonly ms: number; readonly until: number }[] = [{ ms: 0, until: Number.POSITIVE_INFINITY }]

  constructor(library: string | undefined, file: string) {
    this.#library = library
    this.#file = file
    if (library) this.#write(0)
  }

  /** The environment that makes a process use this clock. */
  get env(): NodeJS.ProcessEnv {
    if (!this.#library) return {}
    return {
      LD_PRELOAD: this.#library,
      FAKETIME_TIMESTAMP_FILE: this.#file,
      FAKETIME_CACHE_DURATION: '1',
      FAKETIME_DONT_FAKE_MONOTONIC: '1',
    }
  }

  set(offsetMs: number): void {
    const until = performance.now() + SEEN_MS
    this.#offsets = [
      ...this.#possible().map(({ ms }) => ({ ms, until })),
      { ms: offsetMs, until: Number.POSITIVE_INFINITY },
    ]
    this.#write(offsetMs)
  }

  /**
   * The range of times that the clock may show now. A region that has detected a wrong clock may also use the right
   * time.
   */
  get span(): readonly [low: number, high: number] {
    const now = Date.now()
    const offsets = [0, ...this.#possible().map(({ ms }) => ms)]
    return [now + Math.min(...offsets), now + Math.max(...offsets)]
  }

  get isWrong(): boolean {
    return this.#possible().some(({ ms }) => ms !== 0)
  }

  #possible(): { readonly ms: number; readonly until: number }[] {
    const now = performance.now()
    return this.#offsets.filter(({ until }) => until > now)
  }

  #write(offsetMs: number): void {
    writeFileSync(this.#file, `${offsetMs < 0 ? '-' : '+'}${Math.abs(offsetMs) / 1_000}\n`)
  }
}
