/** Exchanges the list of regions between servers. */
import { createHmac, timingSafeEqual } from 'node:crypto'
import type { IncomingMessage, RequestListener } from 'node:http'
import { type Clock, isSojournError, SojournError, Task } from '@sojourn/core/internal'
import {
  answerHttp,
  askHttp,
  certificateRefusal,
  type HostOf,
  parseJson,
  readBody,
  type TlsOptions,
  verifiedCertificate,
} from '@sojourn/net'
import type { Notice } from '@sojourn/wire'
import { parseEntries } from './entry.js'
import type { Members } from './members.js'

/** The path on the peer listener, which is otherwise used for links. */
const PATH = '/members'
const PROOF_HEADER = 'sojourn-proof'
/** The interval at which all peers are asked, to find missed changes. */
const INTERVAL_MS = 30_000
const TIMEOUT_MS = 5_000

export interface GossipOptions {
  readonly members: Members
  readonly secret: string
  readonly acceptedSecret?: string | undefined
  readonly clock: Clock
  readonly credentials: () => TlsOptions
  /**
   * The host name that a region's certificate must have; undefined if any valid certificate may speak for every region.
   */
  readonly hostOf: HostOf | undefined
  readonly failed: (error: SojournError) => void
}

interface Request {
  url: string
  /** True until the previous request is answered. */
  isWaiting: boolean
  readonly notice: Promise<Notice>
}

/**
 * Sends the list of added and removed regions over HTTP to the peer listeners. An HMAC with the link secret
 * authenticates each body. Replays are harmless, because versions only increase.
 */
export class Gossip {
  readonly #options: GossipOptions
  /** The latest request to each region, until it is answered. */
  readonly #requests = new Map<string, Request>()
  readonly #task: Task

  constructor(options: GossipOptions) {
    this.#options = options
    this.#task = new Task(options.clock)
  }

  /** Asks at once, because a region that was removed while it was down must not serve outdated sessions. */
  start(): void {
    void this.sendAll()
    this.#task.every(INTERVAL_MS, () => void this.sendAll())
  }

  close(): void {
    this.#task.close()
  }

  /** Exchanges lists with every region that can be dialed. */
  async sendAll(): Promise<{ [region: string]: Notice }> {
    const members = this.#options.members.list()
    const notices = await Promise.all(
      members.map(async ({ region, url }) => [region, await this.send(region, url)] as const),
    )
    return Object.fromEntries(notices)
  }

  /** Sends one request at a time to each region. All calls during a request share the next one. */
  async send(region: string, url: string | null): Promise<Notice> {
    if (url === null) return 'dials this region'
    const previous = this.#requests.get(region)
    if (previous?.isWaiting) {
      previous.url = url
      return previous.notice
    }
    const notice = Promise.resolve(previous?.notice).then(() => this.#ask(region, request))
    const request: Request = { url, isWaiting: true, notice }
    this.#requests.set(region, request)
    return notice
  }

  async #ask(region: string, request: Request): Promise<Notice> {
    request.isWaiting = false
    try {
      return this.#task.isClosed ? 'unreachable' : await this.#exchange(region, request.url)
    } catch (error) {
      if (!isSojournError(error)) return 'unreachable'
      this.#options.failed(error)
      return 'refused'
    } finally {
      if (this.#requests.get(region) === request) this.#requests.delete(region)
    }
  }

  async #exchange(region: string, url: string): Promise<Notice> {
    const { members, credentials } = this.#options
    const target = new URL(url)
    const body = JSON.stringify(members.entries)
    const answer = await askHttp(target, {
      method: 'POST',
      path: PATH,
      headers: { [PROOF_HEADER]: this.#prove('request', body) },
      body,
      timeoutMs: TIMEOUT_MS,
      tls: credentials(),
    })
    this.#checkAnswerer(answer, region)
    const text = await readBody(answer)
    if (answer.statusCode !== 200) return 'refused'
    this.#check('response', text, answer)
    const what = `the answer of ${target.host}`
    const entries = parseEntries(parseJson(text, 'the answer about regions'), 'FRAME_INVALID', what)
    if (this.#countsNewsOf(region)) members.join(entries)
    return 'notified'
  }

  /** Returns true if the request was for this path and is being answered. */
  handle(...[request, response]: Parameters<RequestListener>): boolean {
    if (request.method !== 'POST' || !request.url?.endsWith(PATH)) return false
    const answer = async (): Promise<void> => {
      const isMember = this.#isAskedByMember(request)
      const body = await readBody(request)
      this.#check('request', body, request)
      const entries = parseEntries(parseJson(body, 'a request about regions'), 'FRAME_INVALID', 'the request')
      if (isMember) this.#options.members.join(entries)
      const ours = JSON.stringify(this.#options.members.entries)
      response.setHeader(PROOF_HEADER, this.#prove('response', ours))
      await answerHttp(response, { type: 'application/json', text: ours })
    }
    answer().catch((error: unknown) => {
      if (isSojournError(error) && error.code !== 'LINK_SECRET' && error.code !== 'FRAME_TOO_LARGE')
        this.#options.failed(error)
      // A caller without the secret learns nothing.
      response.writeHead(403, { connection: 'close' }).end()
    })
    return true
  }

  /** The reason why the certificate does not allow the other side to speak for the region, if there is one. */
  #refusalOf({ socket }: IncomingMessage, region: string): string | undefined {
    const { hostOf } = this.#options
    return hostOf && certificateRefusal(verifiedCertificate(socket), region, hostOf)
  }

  /** @throws LINK_CERTIFICATE if another region answers */
  #checkAnswerer(answer: IncomingMessage, region: string): void {
    const refusal = this.#refusalOf(answer, region)
    if (refusal !== undefined) throw new SojournError('LINK_CERTIFICATE', refusal)
  }

  /**
   * True if the caller is a member. A removed region receives an answer, so that it learns of its removal, but its list
   * is ignored: a stolen key must not add it again.
   * @throws LINK_CERTIFICATE if the caller was never a region
   */
  #isAskedByMember(request: IncomingMessage): boolean {
    const { members, hostOf } = this.#options
    if (hostOf === undefined) return true
    const is = ({ region }: { readonly region: string }) => this.#refusalOf(request, region) === undefined
    if (members.list().some(is)) return true
    if (members.entries.some(is)) return false
    throw new SojournError('LINK_CERTIFICATE', 'the certificate of a request about regions belongs to none of them')
  }

  /** Like {@link #isAskedByMember}: ignores lists of regions that have been removed. */
  #countsNewsOf(region: string): boolean {
    const { members, hostOf } = this.#options
    return hostOf === undefined || members.list().some((member) => member.region === region)
  }

  #prove(role: 'request' | 'response', body: string, secret = this.#options.secret): string {
    return createHmac('sha256', secret).update(`sojourn members ${role}\0${body}`).digest('hex')
  }

  #check(role: 'request' | 'response', body: string, { headers }: IncomingMessage): void {
    const given = Buffer.from(String(headers[PROOF_HEADER] ?? ''))
    const { secret, acceptedSecret = secret } = this.#options
    const proofs = [secret, acceptedSecret].map((each) => Buffer.from(this.#prove(role, body, each)))
    if (!proofs.some((good) => given.length === good.length && timingSafeEqual(given, good)))
      throw new SojournError('LINK_SECRET', `a ${role} about regions does not prove the secret`)
  }
}
