/** Sends the calls of a client over a WebSocket, as requests of the client protocol. */
import type { CallDeclaration, Lifetimes, ReadOptions, Session } from '@sojourn/core/internal'
import { choicesIn, choicesOf, requestOf, UNNUMBERED } from '@sojourn/wire'
import { pageIn, resultIn, subjectPageIn } from './answers.js'
import type { Settings } from './options.js'
import { scan } from './scan.js'
import { authOf, SessionSnapshot } from './session-snapshot.js'
import type { CallTransport, ReadSession, Timed } from './transport.js'
import { type ClientStatus, Uplink } from './uplink.js'

const LOCAL = { read: 'local' } as const
const NO_CHOICES = {}

export class SocketTransport implements CallTransport {
  readonly #uplink: Uplink
  readonly now: () => number | undefined

  constructor(settings: Settings) {
    this.#uplink = new Uplink(settings)
    this.now = this.#uplink.now
  }

  get lifetimes(): Lifetimes {
    return this.#uplink.lifetimes
  }

  get isGranted(): boolean {
    return this.#uplink.channel?.isGranted === true
  }

  get isRouting(): boolean {
    return this.#uplink.isRouting
  }

  get status(): ClientStatus {
    return this.#uplink.status
  }

  ready(): Promise<void> {
    return this.#uplink.ready()
  }

  deadline(timeoutMs?: number): number {
    return this.#uplink.deadline(timeoutMs)
  }

  ask(
    call: CallDeclaration,
    args: readonly unknown[],
    options: object | undefined,
    timed: Timed = {},
  ): Promise<unknown> {
    if (call.name === 'get') return this.#get(args[0] as string, options)
    const request = requestOf(call, args, options)
    const { deadline, step } = timed
    const until = deadline ?? this.deadline(choicesIn(request).timeoutMs)
    return this.#uplink.call(request, until, (answer) => resultIn(call, answer, args[0], this.now), step)
  }

  #get(id: string, options: ReadOptions | undefined): Promise<Session<object> | undefined> {
    const choices = choicesOf(options)
    const deadline = this.deadline(choices.timeoutMs)
    return this.#uplink.read(id, choices, deadline, (snapshot) => snapshot?.session(id, this.now))
  }

  read<R>(id: string, { deadline, step }: Timed, finish: (read: ReadSession | undefined) => R): Promise<R> {
    return this.#uplink.read(id, LOCAL, deadline ?? this.deadline(), finish, step === 'first' ? step : undefined)
  }

  kept(id: string, options: ReadOptions | undefined): Session<object> | undefined {
    return this.#uplink.kept(id, options ?? NO_CHOICES)?.session(id, this.now)
  }

  list({ name }: CallDeclaration, [subject]: readonly unknown[]): AsyncIterable<unknown> {
    return name === 'sessions' ? this.#sessions() : this.#sessionsOf(subject as string)
  }

  async *#sessionsOf(subject: string) {
    const begin = { type: 'sessionsOf', number: UNNUMBERED, subject } as const
    const all = scan(this.#uplink, { name: 'sessionsOf', begin, step: 'stepOf', pageIn: subjectPageIn })
    for await (const { handle, createdAt, lastUsedAt, expiresAt, more } of all) {
      const { device, auth, region, loggedInAt } = more
      yield {
        handle,
        ...(device !== undefined && { device }),
        createdAt,
        lastUsedAt,
        expiresAt,
        ...(auth && { auth: authOf(auth) }),
        ...(loggedInAt !== undefined && { loggedInAt }),
        ...(region !== undefined && { region }),
      }
    }
  }

  async *#sessions() {
    const begin = { type: 'scan', number: UNNUMBERED } as const
    const all = scan(this.#uplink, { name: 'sessions', begin, step: 'step', pageIn })
    for await (const { key, createdAt, expiresAt, data } of all) {
      const snapshot = new SessionSnapshot({ data, objects: [], createdAt, expiresAt })
      yield { key, data: snapshot.data, createdAt, expiresAt }
    }
  }

  close(): void {
    this.#uplink.close()
  }
}
