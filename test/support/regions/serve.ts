/** Serves a replica to clients in tests, and closes both afterwards. */
import { type Client, type ClientOptions, connect } from '@sojourn/client'
import type { SessionApi } from '@sojourn/core/internal'
import { type ClientListener, type ListenForClientsOptions, listenForClients } from '@sojourn/gateway'
import { openReplica, type Replica, type ReplicaOptions } from '@sojourn/replica'
import { ANYBODY } from './entry-point.js'
import { openProxy, type TcpProxy } from './proxy.js'

/** A region that serves clients, behind a proxy that a test can cut. */
export interface Served {
  readonly replica: Replica
  readonly listener: ClientListener
  readonly proxy: TcpProxy
  /** The address of the proxy. */
  readonly url: string
  /** Closes the listener at once, like a crash, and opens another one for the same replica and proxy. */
  restart(): Promise<void>
  close(): Promise<void>
}

export interface ServeOptions extends Omit<Partial<ListenForClientsOptions>, 'sessions' | 'replica'> {
  /** An open replica, which the caller must close. */
  readonly on?: Replica
  readonly region?: Partial<ReplicaOptions>
  /** Wraps the replica that serves the calls. */
  readonly around?: (replica: Replica) => SessionApi
}

/** Closes the clients and servers of a test. */
export class Opened {
  readonly #closers: (() => Promise<unknown>)[] = []

  add<T extends { close(): Promise<unknown> }>(what: T): T {
    this.#closers.push(() => what.close())
    return what
  }

  async close(): Promise<void> {
    for (const close of this.#closers.splice(0).reverse()) await close()
  }

  async serve({ on, region, around, ...options }: ServeOptions = {}): Promise<Served> {
    const replica = on ?? this.add(await openReplica({ region: 'eu', location: ':memory:', ...region }))
    const listen = () =>
      listenForClients({
        replica,
        tokens: ANYBODY,
        listen: { port: 0 },
        ...options,
        ...(around && { sessions: around(replica) }),
      })
    let listener = await listen()
    const proxy = this.add(await openProxy(() => listener.address))
    return this.add({
      replica,
      get listener() {
        return listener
      },
      proxy,
      url: proxy.url,
      async restart() {
        await listener.close()
        listener = await listen()
      },
      close: () => listener.close(),
    })
  }

  /** A client that quickly notices the end of a connection. Silence is tolerated, because the machine may be busy. */
  async connect(options: ClientOptions): Promise<Client> {
    return this.add(
      await connect({
        timeout: '10s',
        ...options,
        connection: { heartbeat: 50, timeout: '30s', maxReconnectDelay: 100, failback: 50, ...options.connection },
      }),
    )
  }
}

/** Passes calls to a replica, and holds back the answers while it is shut, to simulate a lost connection. */
export class Gate {
  #held: (() => void)[] = []
  #isShut = false

  get held(): number {
    return this.#held.length
  }

  shut(): void {
    this.#isShut = true
  }

  open(): void {
    this.#isShut = false
    for (const go of this.#held.splice(0)) go()
  }

  readonly around = (replica: Replica): SessionApi =>
    new Proxy(replica, {
      get: (target, name) => {
        const value: unknown = Reflect.get(target, name, target)
        if (typeof value !== 'function') return value
        return (...args: unknown[]) => {
          const answer: unknown = value.apply(target, args)
          if (!(answer instanceof Promise) || !this.#isShut) return answer
          // Answers after the gate was opened are not held back.
          return answer.finally(() => this.#isShut && new Promise<void>((resolve) => this.#held.push(resolve)))
        }
      },
    })
}
