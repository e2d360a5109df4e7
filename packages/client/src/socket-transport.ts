/**
 * The WebSocket transport of a client. It turns calls into requests of the binary client protocol, and answers into
 * results. The uplink handles connections, retries and caching.
 */
import type { CallDeclaration, Lifetimes, ReadOptions, ReplaceOptions, Session } from '@sojourn/core/internal'
import { sameValue } from '@sojourn/core/internal'
import {
  type ClientRequest,
  callOf,
  editRequestOf,
  editsBetween,
  requestOf,
  UNNUMBERED,
  wireOptionsIn,
  wireOptionsOf,
} from '@sojourn/wire'
import { pageIn, resultIn, subjectPageIn, unexpected } from './answers.js'
import type { SuccessAnswer } from './calls.js'
import type { ClientSettings } from './options.js'
import { scan } from './scan.js'
import { authOf, SessionSnapshot } from './session-snapshot.js'
import type { CallTransport, DataChange, ReadSession, Timed } from './transport.js'
import { type ClientStatus, Uplink } from './uplink.js'

const LOCAL = { read: 'local' } as const
const NO_OPTIONS = {}
const UNTIMED: Timed = {}

/** A write that returns the session of its id. */
type SessionWrite = ClientRequest & { readonly id: string }

export class SocketTransport implements CallTransport {
  readonly #uplink: Uplink
  readonly now: () => number | undefined

  constructor(settings: ClientSettings) {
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
    timed: Timed = UNTIMED,
  ): Promise<unknown> {
    if (call.name === 'get') return this.#get(args[0] as string, options)
    const request = requestOf(call, args, options)
    if (call.gives === 'session' || call.gives === 'session?') return this.#write(request as SessionWrite, timed)
    const until = timed.deadline ?? this.deadline(wireOptionsIn(request).timeoutMs)
    return this.#uplink.call(request, until, (answer) => resultIn(call, answer, this.now), timed.step)
  }

  edit(
    id: string,
    { base, next, continues }: DataChange,
    options: ReplaceOptions | undefined,
    timed: Timed = UNTIMED,
  ): Promise<unknown> | undefined {
    const edits = editsBetween(base, next, { continues, isSame: sameValue })
    if (edits === undefined) return undefined
    const read = SessionSnapshot.of(base)
    return this.#write(editRequestOf(id, base, read?.written, edits, options), timed, read)
  }

  #write(request: SessionWrite, { deadline, step }: Timed, base?: SessionSnapshot): Promise<unknown> {
    const finish = (snapshot: SessionSnapshot | undefined, answer: SuccessAnswer) => {
      if (snapshot === undefined && callOf(request).gives === 'session') throw unexpected(answer)
      return snapshot?.session(request.id, this.now)
    }
    return this.#uplink.write(request, deadline ?? this.deadline(wireOptionsIn(request).timeoutMs), finish, step, base)
  }

  #get(id: string, options: ReadOptions | undefined): Promise<Session<object> | undefined> {
    const choices = wireOptionsOf(options)
    const deadline = this.deadline(choices.timeoutMs)
    return this.#uplink.read(id, choices, deadline, (snapshot) => snapshot?.session(id, this.now))
  }

  read<R>(id: string, { deadline, step }: Timed, finish: (read: ReadSession | undefined) => R): Promise<R> {
    return this.#uplink.read(id, LOCAL, deadline ?? this.deadline(), finish, step === 'first' ? step : undefined)
  }

  kept(id: string, options: ReadOptions | undefined): Session<object> | undefined {
    return this.#uplink.kept(id, options ?? NO_OPTIONS)?.session(id, this.now)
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
