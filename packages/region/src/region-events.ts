/** Implements `Region.on`: it emits the events of this process's shards, the region's faults, and a move's progress. */
import {
  type Clock,
  checkOption,
  choiceRule,
  FUNCTION_RULE,
  isSojournError,
  quoted,
  warnOnce,
} from '@sojourn/core/internal'
import { EVENT_NAMES, type Replica, type ReplicaEvents } from '@sojourn/replica'
import { type MoveStatus, moveText } from '@sojourn/wire'

export interface RegionEventMap extends ReplicaEvents {
  /** A move or split has changed its state or its reasons to wait, or has copied another tenth of the records. */
  move: [MoveStatus]
}

type Listener = readonly [name: keyof RegionEventMap, listener: (...event: never) => void]

const TENTHS = 10
const NAME_RULE = choiceRule([...EVENT_NAMES, 'move'])

export class RegionEvents {
  readonly #listeners: Listener[] = []
  readonly #clock: Clock
  readonly #replicas: () => Iterable<Replica>
  /** Lets {@link emitMove} skip a status that says nothing new. */
  #lastMoveSummary = ''

  /** @param replicas returns the replicas that run now. Call {@link watch} for each later one */
  constructor(clock: Clock, replicas: () => Iterable<Replica>) {
    this.#clock = clock
    this.#replicas = replicas
  }

  on<K extends keyof RegionEventMap>(name: K, listener: (...event: RegionEventMap[K]) => void): void {
    checkOption(name, 'event', NAME_RULE)
    checkOption(listener, 'listener', FUNCTION_RULE)
    if (name !== 'move') for (const replica of this.#replicas()) replica.on(name as never, listener as never)
    this.#listeners.push([name, listener as Listener[1]])
  }

  off<K extends keyof RegionEventMap>(name: K, listener: (...event: RegionEventMap[K]) => void): void {
    checkOption(name, 'event', NAME_RULE)
    const index = this.#listeners.findIndex(([eventName, registered]) => eventName === name && registered === listener)
    if (index >= 0) this.#listeners.splice(index, 1)
    if (name !== 'move') for (const replica of this.#replicas()) replica.off(name as never, listener as never)
  }

  watch(replica: Replica): void {
    for (const [name, listener] of this.#listeners) if (name !== 'move') replica.on(name, listener as never)
  }

  readonly emitFault = (error: unknown): void => {
    const code = isSojournError(error) ? error.code : 'STORE_FAILED'
    this.#emit('fault', { code, message: error instanceof Error ? error.message : String(error) })
  }

  /** Calls the listeners asynchronously, and rethrows their errors outside the region's code, as a replica does. */
  #emit<K extends keyof RegionEventMap>(name: K, event: RegionEventMap[K][0]): boolean {
    const listeners = this.#listeners.flatMap(([eventName, listener]) => (eventName === name ? listener : []))
    const rethrow = (error: unknown) =>
      this.#clock.soon(() => {
        throw error
      })
    for (const listener of listeners)
      Promise.resolve(event)
        .then((payload) => void (listener as (event: unknown) => void)(payload))
        .catch(rethrow)
    return listeners.length > 0
  }

  /** Emits `move` if the status changed. @param mayPrint true to print the main states if the app has no listener */
  emitMove(region: string, status: MoveStatus | undefined, mayPrint: boolean): void {
    if (status === undefined) return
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
