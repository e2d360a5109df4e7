/**
 * A randomized test on a real directory, not a simulated one. It opens the directory in every way (replica, app,
 * command, server) and by every path, and splits it into more shards, backs it up and restores it. Each opening must
 * either be refused or show exactly the live sessions [PROC-3] [BACKUP-3].
 */
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { isSojournError, type Row, systemClock } from '@sojourn/core/internal'
import {
  fillRegion,
  forgetRestored,
  hostRegion,
  isRestored,
  openRegion,
  type Region,
  visitRegion,
} from '@sojourn/region'
import { openReplica, type Replica } from '@sojourn/replica'
import { dataPathsIn } from '@sojourn/server/parts'
import type { UnplannedRunResult } from '../logins/world.js'
import { Prng } from '../machine/prng.js'
import type { Violation } from '../world/history.js'

const STEP_COUNT = 10
const SPLIT_TIMEOUT_MS = 120_000
const COMMON_OPTIONS = { region: 'eu', fsync: 'never' } as const
const OWNER_OPTIONS = { ...COMMON_OPTIONS, expectEmpty: true }

/** The ways to open the directory. Each receives the path that a user would give it. */
const OPENERS = {
  replica: (location: string) => openReplica({ ...COMMON_OPTIONS, location }),
  app: (location: string, shards?: number) => openRegion({ ...OWNER_OPTIONS, location, shards }),
  command: (location: string) => visitRegion({ ...COMMON_OPTIONS, location }),
  server: (dataDirectory: string, shards?: number) =>
    hostRegion({ ...OWNER_OPTIONS, location: dataPathsIn(dataDirectory).store, shards }, { awaitsRestored: true }),
}
type OpenerKind = keyof typeof OPENERS

/** Runs the test for a seed, and returns its violations and transcript. */
export const runDirectories = async (seed: number): Promise<UnplannedRunResult> => {
  const root = mkdtempSync(join(tmpdir(), 'sojourn-world-'))
  const world = new DirectoryWorld(new Prng(`directories ${seed}`), root)
  try {
    await world.play()
    return { seed, violations: world.violations, transcript: world.transcript }
  } finally {
    rmSync(root, { recursive: true, force: true })
  }
}

class DirectoryWorld {
  readonly violations: Violation[] = []
  readonly transcript: string[] = []
  readonly #random: Prng
  readonly #root: string
  #shards: number
  readonly #isLiveById = new Map<string, boolean>()
  #backup: { readonly rows: (readonly Row[])[]; readonly ids: ReadonlySet<string>; readonly shards: number } | undefined
  /** The paths that lead to the sessions. The first is the data directory. */
  #paths: readonly string[] = ['data']
  #restoreCount = 0
  /** True from a restore until a server has applied the ends that the backup lacks. */
  #needsCatchUp = false

  constructor(random: Prng, root: string) {
    this.#random = random
    this.#root = root
    this.#shards = random.pick([1, 2])
  }

  async play(): Promise<void> {
    const random = this.#random
    const firstOpener = random.pick(['app', 'server'] as const)
    await this.#mustOpen(firstOpener)
    if (firstOpener === 'server') this.#usePathsOf('data')
    for (let step = 0; step < STEP_COUNT && this.violations.length === 0; step++)
      if (this.#backup && random.chance(0.2)) await this.#restore()
      else
        await this.#tryOpen(
          random.pick(Object.keys(OPENERS) as OpenerKind[]),
          random.pick(this.#paths),
          random.pick([undefined, 1, 2]),
        )
    // Verifies that no refused opening has changed anything.
    await this.#mustOpen('server')
  }

  /** Switches to the paths of a server's data directory, including a symbolic link to its store. */
  #usePathsOf(dataDirectory: string): void {
    symlinkSync(join(this.#root, dataDirectory, 'store'), join(this.#root, `${dataDirectory}-link`))
    this.#paths = [dataDirectory, `${dataDirectory}/store`, `${dataDirectory}-link`]
  }

  async #mustOpen(opener: OpenerKind): Promise<void> {
    if (!(await this.#tryOpen(opener, this.#paths[0]!, this.#shards)))
      this.violations.push({ rule: 'PROC-3', what: `the directory is refused to its ${opener}` })
  }

  /** Opens, checks and uses the directory. Returns false if the opening was refused. */
  async #tryOpen(opener: OpenerKind, path: string, shards: number | undefined): Promise<boolean> {
    const description = `${opener} on ${path}${shards ? ` with ${shards} shards` : ''}`
    const opened = await OPENERS[opener](join(this.#root, path), shards).catch((error: unknown) => {
      if (!isSojournError(error)) throw error
      this.transcript.push(`${description}: ${error.code}`)
    })
    if (!opened) return false
    this.transcript.push(`${description}: open`)
    try {
      if (opener === 'server') await this.#catchUp(opened as Region)
      if ('replicas' in opened) await this.#awaitSplit(opened)
      await this.#checkSessions(opened, description)
      await this.#writeAndMaybeBackUp(opened)
    } finally {
      await opened.close()
    }
    return true
  }

  /** Stands in for the peers of a restored region, which report the sessions that have ended. */
  async #catchUp(region: Region): Promise<void> {
    if (!(await isRestored(region.storage))) return
    for (const [id, isLive] of this.#isLiveById) if (!isLive) await region.end(id)
    await forgetRestored(region.storage)
    this.#needsCatchUp = false
  }

  /** Waits for a split to finish. A restored region is split only after it has caught up. */
  async #awaitSplit(region: Region): Promise<void> {
    if (region.move && region.move.state !== 'done')
      await new Promise<void>((resolve, reject) => {
        // Holds the timer, because a split in the background does not keep the process alive.
        const timeout = systemClock.after(SPLIT_TIMEOUT_MS, () =>
          reject(new Error(`the split is still ${region.move?.state}`)),
        )
        timeout.hold()
        region.on('move', ({ state }) => {
          if (state !== 'done') return
          timeout.cancel()
          resolve()
        })
      })
    this.#shards = region.status().shards.length
  }

  async #checkSessions(opened: Region | Replica, description: string): Promise<void> {
    for (const [id, isLive] of this.#isLiveById) {
      if (((await opened.get(id)) !== undefined) === isLive) continue
      const rule = this.#needsCatchUp && !isLive ? 'BACKUP-3' : 'PROC-3'
      this.violations.push({
        rule,
        what: `${description} ${isLive ? 'lacks a session' : 'shows a session that has ended'}`,
      })
      return
    }
  }

  /** Creates two sessions, sometimes takes a backup, and ends one of them. A restore would bring that one back. */
  async #writeAndMaybeBackUp(opened: Region | Replica): Promise<void> {
    const sessionToEnd = await opened.create({})
    const sessionToKeep = await opened.create({})
    this.#isLiveById.set(sessionToEnd.id, false).set(sessionToKeep.id, true)
    if (this.#random.chance(0.5)) {
      const rows: (readonly Row[])[] = []
      for (const replica of 'replicas' in opened ? opened.replicas.values() : [opened])
        for await (const chunk of replica.rows()) rows.push(chunk)
      this.#backup = { rows, ids: new Set(this.#isLiveById.keys()), shards: this.#shards }
    }
    await opened.end(sessionToEnd.id)
  }

  /** Fills a new data directory as `sojourn restore` does. */
  async #restore(): Promise<void> {
    const { rows, ids, shards } = this.#backup!
    const dataDirectory = `restored-${++this.#restoreCount}`
    mkdirSync(join(this.#root, dataDirectory))
    const { store, restoredMarker } = dataPathsIn(join(this.#root, dataDirectory))
    const chunks = async function* () {
      yield* rows
    }
    this.#shards = this.#random.pick([1, 2])
    const backupInfo = { region: 'eu', shards, newShards: this.#shards, takenAt: 0 }
    await fillRegion(store, chunks(), { ...backupInfo, around: (engine) => engine })
    writeFileSync(restoredMarker!, '{"takenAt":0}')
    for (const id of this.#isLiveById.keys()) if (!ids.has(id)) this.#isLiveById.delete(id)
    this.#usePathsOf(dataDirectory)
    this.#needsCatchUp = true
    this.transcript.push(`the backup is restored into ${dataDirectory}, with ${this.#shards} shards`)
  }
}
