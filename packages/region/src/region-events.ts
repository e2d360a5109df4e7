/** Implements `Region.on`: it emits the events of this process's shards, the region's faults, and a move's progress. */
import {
  checkOption,
  choiceRule,
  errorMessage,
  FUNCTION_RULE,
  isSojournError,
  printWarning,
  quoted,
  SojournError,
  warnOnce,
  yieldToLoop,
} from '@sojourn/core/internal'
import { EVENT_NAMES, type Replica, type ReplicaEvents, UNSENT_LOGOUTS } from '@sojourn/replica'
import { type MoveStatus, moveText } from '@sojourn/wire'
import { joinStatuses } from './admin/joined-status.js'
import type { RegionHost } from './host.js'
import { LinkNotices } from './links/link-notices.js'
import type { RegionSettings } from './options.js'
import type { Probes } from './probes.js'

export interface RegionEventMap extends ReplicaEvents {
  /** A move or split has changed its state or its reasons to wait, or has copied another tenth of the records. */
  move: [MoveStatus]
}

type Listener = readonly [name: keyof RegionEventMap, listener: (...event: never) => void, hearsKeeper: boolean]

type RegionFault = ReplicaEvents['fault'][0]

const TENTHS = 10
/** Without a listener, each kind of fault is printed once in this period, up to a number of kinds. */
const FAULT_PERIOD_MS = 3_600_000
const MAX_PRINTED_FAULTS = 32
const NAME_RULE = choiceRule([...EVENT_NAMES, 'move'])

export class RegionEvents {
  /** Called when {@link relayedNames} may have changed. */
  onListenersChanged: (() => void) | undefined
  readonly #listeners: Listener[] = []
  readonly #settings: RegionSettings
  readonly #host: RegionHost
  readonly #probes: Probes
  readonly #replicas: () => Iterable<Replica>
  /** Lets {@link emitMove} skip a status that says nothing new. */
  #lastMoveSummary = ''
  /** The monotonic time at which each kind of fault was printed. */
  readonly #printedAt = new Map<string, number>()
  readonly #linkNotices: LinkNotices

  /** @param replicas returns the replicas that run now. Call {@link watch} for each later one */
  constructor(settings: RegionSettings, host: RegionHost, probes: Probes, replicas: () => Iterable<Replica>) {
    this.#settings = settings
    this.#host = host
    this.#probes = probes
    this.#replicas = replicas
    const statuses = () => Array.from(replicas(), (replica) => replica.status())
    this.#linkNotices = new LinkNotices({
      clock: settings.clock,
      links: () => joinStatuses(settings.region, statuses()).links,
      print: (text) => this.warn('SOJOURN_LINK', text),
    })
  }

  on<K extends keyof RegionEventMap>(
    name: K,
    listener: (...event: RegionEventMap[K]) => void,
    hearsKeeper = true,
  ): void {
    checkOption(name, 'event', NAME_RULE)
    checkOption(listener, 'listener', FUNCTION_RULE)
    if (name !== 'move' && name !== 'fault' && !this.#settings.processes.runsShards && !this.#host.notice)
      throw new SojournError(
        'INVALID_OPTION',
        `the listener for ${quoted(name)} would never be called, because processes.runsShards is false. Listen in the process that runs the shards, or give the servers a sink`,
      )
    if (name !== 'move') for (const replica of this.#replicas()) replica.on(name as never, listener as never)
    this.#listeners.push([name, listener as Listener[1], hearsKeeper])
    this.onListenersChanged?.()
  }

  off<K extends keyof RegionEventMap>(name: K, listener: (...event: RegionEventMap[K]) => void): void {
    checkOption(name, 'event', NAME_RULE)
    checkOption(listener, 'listener', FUNCTION_RULE)
    const index = this.#listeners.findIndex(([eventName, registered]) => eventName === name && registered === listener)
    if (index >= 0) this.#listeners.splice(index, 1)
    if (name !== 'move') for (const replica of this.#replicas()) replica.off(name as never, listener as never)
    this.onListenersChanged?.()
  }

  /** The events that this process needs from its keeper. Faults are printed here if the app has no listener. */
  get relayedNames(): (keyof ReplicaEvents)[] {
    const names = this.#listeners.flatMap(([name, , hearsKeeper]) => (hearsKeeper && name !== 'move' ? name : []))
    return [...new Set(['fault' as const, ...names])]
  }

  /** Emits an event of this process's keeper, which has counted it in its own metrics. */
  readonly emitRelayed = (name: keyof ReplicaEvents, event: unknown): void => {
    if (name === 'fault') this.#printFault((event as RegionFault).message)
    this.#emit(name, event as never, true)
  }

  watch(replica: Replica): void {
    replica.on('fault', this.#recordFault)
    if (!this.#host.isCommand) {
      replica.on('link', this.#linkNotices.watch)
      this.#linkNotices.watch()
    }
    for (const [name, listener] of this.#listeners) if (name !== 'move') replica.on(name, listener as never)
  }

  readonly emitFault = (error: unknown): void => {
    const code = isSojournError(error) ? error.code : 'STORE_FAILED'
    const fault = { code, message: errorMessage(error) }
    this.#recordFault(fault)
    this.#emit('fault', fault)
  }

  readonly #recordFault = ({ code, message }: RegionFault): void => {
    this.#probes.onFault?.(code)
    this.#printFault(message)
  }

  /** Prints a fault if the app has no listener. Faults that differ only in numbers are of one kind. */
  #printFault(message: string): void {
    if (this.#host.isCommand || this.#listeners.some(([name]) => name === 'fault')) return
    const now = this.#settings.clock.monotonic()
    for (const [kind, at] of this.#printedAt) if (now - at >= FAULT_PERIOD_MS) this.#printedAt.delete(kind)
    const kind = message.replace(/[\w-]*\d[\w-]*/g, '')
    if (this.#printedAt.has(kind) || this.#printedAt.size >= MAX_PRINTED_FAULTS) return
    this.#printedAt.set(kind, now)
    this.warn('SOJOURN_FAULT', message)
  }

  /** Prints a warning, or has the host log it. */
  warn(code: string, message: string): void {
    const { notice = (text) => printWarning(code, text) } = this.#host
    notice(`region ${quoted(this.#settings.region)}: ${message}`, code)
  }

  /** Warns if any of the replicas that have closed with this process had logouts that no peer has confirmed. */
  async warnOfUnsentLogouts(closed: readonly Replica[]): Promise<void> {
    if (this.#host.isCommand || !closed.some(({ hasUnsentLogouts }) => hasUnsentLogouts)) return
    this.warn('SOJOURN_UNSENT_LOGOUTS', UNSENT_LOGOUTS)
    // Node.js prints a warning on a later tick, and the app may exit right after `close`.
    await yieldToLoop(this.#settings.clock)
  }

  close(): void {
    this.#linkNotices.close()
  }

  /** Calls the listeners asynchronously, and rethrows their errors outside the region's code, as a replica does. */
  #emit<K extends keyof RegionEventMap>(name: K, event: RegionEventMap[K][0], isRelayed = false): boolean {
    const listeners = this.#listeners.flatMap(([eventName, listener, hearsKeeper]) =>
      eventName === name && (hearsKeeper || !isRelayed) ? listener : [],
    )
    const rethrow = (error: unknown) =>
      this.#settings.clock.soon(() => {
        throw error
      })
    for (const listener of listeners)
      Promise.resolve(event)
        .then((payload) => void (listener as (event: unknown) => void)(payload))
        .catch(rethrow)
    return listeners.length > 0
  }

  /** Emits `move` if the status changed, and prints the main states if the app has no listener. */
  emitMove(status: MoveStatus | undefined): void {
    if (status === undefined) return
    const { region } = this.#settings
    const mayPrint = !this.#host.reportsMoves && !this.#host.isCommand
    const { state, shards, copied, total, reasons } = status
    const summary = `${state} ${shards} ${reasons} ${state === 'copying' && Math.floor((TENTHS * copied) / (total || 1))}`
    if (summary === this.#lastMoveSummary) return
    this.#lastMoveSummary = summary
    const hasListeners = this.#emit('move', status)
    const isNotable = reasons.length > 0 || state === 'copying' || state === 'done' || status.keptUntil
    if (mayPrint && isNotable && !hasListeners)
      warnOnce(`SOJOURN_MOVE: ${state} ${shards}`, `region ${quoted(region)}: ${moveText(status)}`, 'SojournNotice')
  }
}
