/**
 * The program of a keeper: a process of the region that runs shards, and none of the app's code (ADR 144). It gets its
 * options from its parent, reports events and warnings there, and ends when the parent closes the region or ends.
 */
import { closeSync, readdirSync, readlinkSync } from 'node:fs'
import { deferred, systemClock, Task, tryOrUndefined, VERSION, yieldToLoop } from '@sojourn/core/internal'
import { trustAuthorities, useGlobalProxy } from '@sojourn/net'
import type { ReplicaEvents } from '@sojourn/replica'
import { AppProcess } from './admin/app-process.js'
import {
  type Assignment,
  BEAT_MS,
  CLOSE_MS,
  type FromKeeper,
  type KeeperBatch,
  type KeeperRequest,
  OTHER_VERSION_EXIT,
  sentError,
  type ToKeeper,
  type Wishes,
} from './keeper/messages.js'
import { hostRegion } from './opening.js'
import type { Region } from './region.js'

/** Terminals and supervisors send these to the whole tree, while the apps still need their sessions. */
const IGNORED_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGUSR1', 'SIGUSR2']
const LEVEL_FILE = /\/(LOCK|LOG|LOG\.old|MANIFEST-\d+|\d+\.(log|ldb|dbtmp))( \(deleted\))?$/
/** The most messages that wait for a blocked parent. Beyond it, events and warnings are dropped. */
const MAX_UNSENT = 50_000

/**
 * Closes the files of the parent's LevelDB, which a child inherits on Linux. They hold no lock, but they would keep
 * deleted sessions on the disk. This must come before any shard opens: closing a file releases all locks on it.
 */
const closeInheritedFiles = (): void => {
  for (const name of tryOrUndefined(() => readdirSync('/proc/self/fd')) ?? []) {
    const path = tryOrUndefined(() => readlinkSync(`/proc/self/fd/${name}`)) ?? ''
    if (Number(name) > 2 && LEVEL_FILE.test(path)) closeSync(Number(name))
  }
}

/** Sends the messages of one turn of the event loop together. */
class Outbox {
  #batch: FromKeeper[] = []
  #unsentCount = 0
  #droppedCount = 0
  #lastSend: Promise<unknown> = Promise.resolve()

  get isBehind(): boolean {
    return this.#unsentCount > 0
  }

  add(message: FromKeeper): void {
    if (!process.connected) {
      if (message.type === 'warning') console.error(`[${message.code}] ${message.name}: ${message.message}`)
    } else if (this.#unsentCount >= MAX_UNSENT && message.type !== 'answer') this.#droppedCount++
    else {
      this.#unsentCount++
      if (this.#batch.push(message) === 1) systemClock.soon(() => this.flush())
    }
  }

  /** Resolves when the system has taken all messages so far. */
  flush(): Promise<unknown> {
    const batch = this.#batch
    if (batch.length === 0) return this.#lastSend
    this.#batch = []
    const message: KeeperBatch = { fromKeeper: batch }
    this.#lastSend = new Promise((resolve) => process.send!(message, resolve)).then(() => this.#onSent(batch.length))
    return this.#lastSend
  }

  #onSent(count: number): void {
    this.#unsentCount -= count
    if (this.#droppedCount === 0 || this.isBehind) return
    const message = `this process was blocked, and its listeners have missed ${this.#droppedCount} events. A sink misses none`
    this.#droppedCount = 0
    this.add({ type: 'event', name: 'fault', event: { code: 'OVERLOADED', message } })
  }
}

const outbox = new Outbox()
const listeners = new Map<keyof ReplicaEvents, (event: unknown) => void>()

/** Grants the wishes that need no open region. */
const prepare = (region: Region, { isIsolated, events, hasMetrics, authorities }: Wishes): void => {
  trustAuthorities(authorities)
  for (const [name, listener] of listeners)
    if (!events.includes(name)) {
      region.off(name, listener)
      listeners.delete(name)
    }
  for (const name of events)
    if (!listeners.has(name)) {
      listeners.set(name, (event) => outbox.add({ type: 'event', name, event }))
      region.on(name, listeners.get(name)!)
    }
  if (hasMetrics) AppProcess.of(region)
  if (isIsolated) region.isolate()
  else region.rejoin()
}

const grant = (region: Region, wishes: Wishes): void => {
  const { peers, isDraining } = wishes
  prepare(region, wishes)
  if (peers) {
    for (const [name, url] of Object.entries(peers)) region.addPeer(name, url)
    for (const name of Object.keys(region.peers)) if (!Object.hasOwn(peers, name)) region.removePeer(name)
  }
  if (isDraining) region.drain()
}

const perform = async (region: Region, request: KeeperRequest): Promise<unknown> => {
  if (request.name === 'rekey') return region.rekey(request.encryption)
  const { all } = AppProcess.of(region).meter.instruments
  return new Map(await Promise.all(all.map(async (metric) => [metric.name, await metric.samples()] as const)))
}

const handle = (region: Region, message: ToKeeper): void => {
  if (message.type === 'wishes') grant(region, message.wishes)
  if (message.type !== 'request') return
  const { number, request } = message
  perform(region, request).then(
    (result) => outbox.add({ type: 'answer', number, result }),
    (error: unknown) => outbox.add({ type: 'answer', number, error: sentError(error) }),
  )
}

const ending = deferred()
let isEnding = false
let region: Region | undefined

/** Called when the parent closes its region or has ended. */
const end = (): void => {
  isEnding = true
  ending.resolve()
  systemClock.after(CLOSE_MS, () => process.exit(1))
}

const keep = async ({ version, parentPid, id, options, env, proxy, wishes }: Assignment): Promise<void> => {
  if (version !== VERSION) process.exit(OTHER_VERSION_EXIT)
  Object.assign(process.env, env)
  useGlobalProxy(proxy)
  const opened = deferred<Region>()
  process.on('message', (message: ToKeeper) => {
    if (message.type === 'close') end()
    else opened.promise.then((open) => isEnding || handle(open, message)).catch(fail)
  })
  const beat = () => {
    const shards = [...(region?.replicas ?? [])].map(([number, replica]) => [number, replica.status()] as const)
    if (!outbox.isBehind) outbox.add({ type: 'beat', shards: new Map(shards) })
  }
  beat()
  new Task(systemClock).every(BEAT_MS, beat)
  // The parent may have closed or ended while this process was loading. The channel reports its end only later.
  await yieldToLoop(systemClock)
  if (isEnding || process.ppid !== parentPid) return
  // The wishes apply before the first shard opens, so that no event is missed, and an isolated region stays so.
  region = await hostRegion(options, { keeperId: id, reportsMoves: true }, (created) => prepare(created, wishes))
  opened.resolve(region)
  beat()
  await ending.promise
  await region.close()
}

const exit = async (code: number): Promise<void> => {
  // Node.js emits a warning on a later tick.
  await yieldToLoop(systemClock)
  await outbox.flush()
  process.exit(code)
}

const fail = (error: unknown): void => {
  outbox.add({ type: 'failure', message: sentError(error).message })
  end()
  void exit(1)
}

process.title = 'sojourn keeper'
closeInheritedFiles()
for (const signal of IGNORED_SIGNALS) process.on(signal, () => {})
process.on('warning', ({ code = '', name, message }: NodeJS.ErrnoException) =>
  outbox.add({ type: 'warning', code, name, message }),
)
// After the parent has ended, a script may delete or restore the directory. Opening the region would create it again.
process.once('disconnect', () => (region ? end() : process.exit(0)))
process.once('message', (assignment: Assignment) => keep(assignment).then(() => exit(0), fail))
