/**
 * The WebSocket transport of a client. It turns calls into requests of the binary client protocol, and answers into
 * results. `uplink.ts` handles connections, retries and caching.
 */
import type { CallDeclaration, Lifetimes, ReadOptions, ReplaceOptions, Session } from '@sojourn/core/internal'
import { editsAnArray } from '@sojourn/core/internal'
import {
  type ClientRequest,
  callOf,
  editsRequestOf,
  requestOf,
  UNNUMBERED,
  wireOptionsIn,
  wireOptionsOf,
} from '@sojourn/wire'
import { pageIn, resultIn, subjectPageIn, unexpectedAnswerError } from './answers.js'
import type { SuccessAnswer } from './calls.js'
import type { ClientSettings } from './options.js'
import { scan } from './scan.js'
import { authOf, SessionSnapshot } from './session-snapshot.js'
import type { CallTiming, CallTransport, DataChange, ReadSession } from './transport.js'
import { type ClientStatus, Uplink } from './uplink.js'

const NO_OPTIONS = {}
const NO_TIMING: CallTiming = {}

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

  get hasCacheGrants(): boolean {
    return this.#uplink.channel?.hasCacheGrants === true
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

  sendCall(
    call: CallDeclaration,
    args: readonly unknown[],
    options: object | undefined,
    timing: CallTiming = NO_TIMING,
  ): Promise<unknown> {
    if (call.name === 'get') return this.#get(args[0] as string, options)
    const request = requestOf(call, args, options)
    if (call.returns === 'session' || call.returns === 'session?') return this.#write(request as SessionWrite, timing)
    const deadline = timing.deadline ?? this.deadline(wireOptionsIn(request).timeoutMs)
    return this.#uplink.call(request, deadline, (answer) => resultIn(call, answer, this.now), timing.step)
  }

  /** The base of an array's edit is as large as the array, so it is sent only if the server asks for it. */
  edit(id: string, change: DataChange, options: ReplaceOptions | undefined, timing = NO_TIMING): Promise<unknown> {
    const base = SessionSnapshot.of(change.base)
    const request = editsRequestOf(id, base?.written, change.edit, change.partRead, options)
    if (request.at === undefined || timing.deadline !== undefined || !editsAnArray(change.edit))
      return this.#write(request.withBase(), timing, base)
    const deadline = this.deadline(request.choices.timeoutMs)
    const sendWithBase = () => this.#write(request.withBase(), { deadline, step: 'last' }, base)
    return this.#write(request, { deadline, step: 'first' }, base, sendWithBase)
  }

  #write(
    request: SessionWrite,
    { deadline, step }: CallTiming,
    base?: SessionSnapshot,
    sendWithBase?: () => Promise<unknown>,
  ): Promise<unknown> {
    const finish = (snapshot: SessionSnapshot | undefined, answer: SuccessAnswer) => {
      if (answer.type === 'needsBase' && sendWithBase) return sendWithBase()
      if (snapshot === undefined && callOf(request).returns === 'session') throw unexpectedAnswerError(answer)
      return snapshot?.toSession(request.id, this.now)
    }
    return this.#uplink.write(request, deadline ?? this.deadline(wireOptionsIn(request).timeoutMs), finish, step, base)
  }

  #get(id: string, options: ReadOptions | undefined): Promise<Session<object> | undefined> {
    const wireOptions = wireOptionsOf(options)
    const deadline = this.deadline(wireOptions.timeoutMs)
    return this.#uplink.read(id, wireOptions, deadline, (snapshot) => snapshot?.toSession(id, this.now))
  }

  read<R>(id: string, { deadline, step, batch }: CallTiming, finish: (read: ReadSession | undefined) => R): Promise<R> {
    const options = { read: 'local', batch } as const
    return this.#uplink.read(id, options, deadline ?? this.deadline(), finish, step === 'first' ? step : undefined)
  }

  getCached(id: string, options: ReadOptions | undefined): Session<object> | undefined {
    return this.#uplink.getCached(id, options ?? NO_OPTIONS)?.toSession(id, this.now)
  }

  list({ name }: CallDeclaration, [subject]: readonly unknown[]): AsyncIterable<unknown> {
    return name === 'sessions' ? this.#sessions() : this.#sessionsOf(subject as string)
  }

  async *#sessionsOf(subject: string) {
    const firstRequest = { type: 'sessionsOf', number: UNNUMBERED, subject } as const
    const entries = scan(this.#uplink, {
      name: 'sessionsOf',
      firstRequest,
      nextPageType: 'stepOf',
      pageIn: subjectPageIn,
    })
    for await (const { handle, createdAt, lastUsedAt, expiresAt, more } of entries) {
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
    const firstRequest = { type: 'scan', number: UNNUMBERED } as const
    const entries = scan(this.#uplink, { name: 'sessions', firstRequest, nextPageType: 'step', pageIn })
    for await (const { key, createdAt, expiresAt, data } of entries) {
      const snapshot = new SessionSnapshot({ data, objects: [], createdAt, expiresAt })
      yield { key, data: snapshot.data, createdAt, expiresAt }
    }
  }

  close(): void {
    this.#uplink.close()
  }
}
