/** The part of `node:events` that the replica uses, for the demo in the browser. */
type Listener = (event: unknown) => void

export class EventEmitter {
  readonly #listeners: { [name: string]: readonly Listener[] } = {}

  on(name: string, listener: Listener): void {
    this.#listeners[name] = [...(this.#listeners[name] ?? []), listener]
  }

  off(name: string, listener: Listener): void {
    this.#listeners[name] = this.#listeners[name]?.filter((other) => other !== listener) ?? []
  }

  listenerCount(name: string): number {
    return this.#listeners[name]?.length ?? 0
  }

  listeners(name: string): readonly Listener[] {
    return this.#listeners[name] ?? []
  }
}
