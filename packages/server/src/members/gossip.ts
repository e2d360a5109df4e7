/**
 * Spreads the member list, the regions added or removed at run time, to the other regions.
 *
 * A server posts its list to a peer's link listener and gets the peer's list in response, and both sides merge. This
 * happens at startup, after each change, when a link comes up, and every 30 seconds. An HMAC with the link secret
 * authenticates each body. Replays are harmless, because the versions of entries only increase.
 *
 * A list that merges needs no leader, so a region can be added while another is down. It does not travel on the links,
 * because those exist only between members. The majorities of two lists are sure to overlap only if the lists differ by
 * one region, so operators make one change at a time.
 */
import { createHmac, timingSafeEqual } from 'node:crypto'
import type { IncomingMessage, RequestListener } from 'node:http'
import { type Clock, isSojournError, SojournError, Task } from '@sojourn/core/internal'
import {
  certificateRefusal,
  type DialTarget,
  type HostOf,
  parseJson,
  readBody,
  sendHttpRequest,
  sendHttpResponse,
  verifiedCertificate,
} from '@sojourn/net'
import type { NotifyResult } from '@sojourn/wire'
import { parseEntries } from './entry.js'
import type { Members } from './members.js'

/** The path on the link listener, which otherwise only accepts WebSocket links. */
const PATH = '/members'
const PROOF_HEADER = 'sojourn-proof'
/** How often lists are exchanged with all peers, to pick up missed changes. */
const INTERVAL_MS = 30_000
const TIMEOUT_MS = 5_000

export interface GossipOptions {
  readonly members: Members
  readonly secret: string
  readonly acceptedSecret?: string | undefined
  readonly clock: Clock
  readonly dialTarget: (url: string) => DialTarget
  /** Returns the host name that a region's certificate must have. Undefined without `links.tls.bindRegion`. */
  readonly hostOf: HostOf | undefined
  readonly onError: (error: SojournError) => void
}

/** A queued or running request to one region. */
interface PendingExchange {
  url: string
  /** True while the request is queued behind the previous one. */
  isQueued: boolean
  /** The outcome, such as `notified` or `unreachable`. */
  readonly notice: Promise<NotifyResult>
}

export class Gossip {
  readonly #options: GossipOptions
  /** The latest request to each region, until it is answered. */
  readonly #pendingExchanges = new Map<string, PendingExchange>()
  readonly #task: Task

  constructor(options: GossipOptions) {
    this.#options = options
    this.#task = new Task(options.clock)
  }

  /** Exchanges lists immediately, because a region that was removed while it was down must not serve stale sessions. */
  start(): void {
    void this.sendAll()
    this.#task.every(INTERVAL_MS, () => void this.sendAll())
  }

  close(): void {
    this.#task.close()
  }

  /** Exchanges lists with every region that can be dialed. */
  async sendAll(): Promise<{ [region: string]: NotifyResult }> {
    const members = this.#options.members.list()
    const outcomes = await Promise.all(
      members.map(async ({ region, url }) => [region, await this.send(region, url)] as const),
    )
    return Object.fromEntries(outcomes)
  }

  /**
   * Exchanges lists with one region. Calls made while a request is in flight share a single next request.
   * @param url null for a region without a listener, which starts the exchange itself
   */
  async send(region: string, url: string | null): Promise<NotifyResult> {
    if (url === null) return 'dials this region'
    const previous = this.#pendingExchanges.get(region)
    if (previous?.isQueued) {
      previous.url = url
      return previous.notice
    }
    const outcome = Promise.resolve(previous?.notice).then(() => this.#runExchange(region, exchange))
    const exchange: PendingExchange = { url, isQueued: true, notice: outcome }
    this.#pendingExchanges.set(region, exchange)
    return outcome
  }

  async #runExchange(region: string, exchange: PendingExchange): Promise<NotifyResult> {
    exchange.isQueued = false
    try {
      return this.#task.isClosed ? 'unreachable' : await this.#exchange(region, exchange.url)
    } catch (error) {
      if (!isSojournError(error)) return 'unreachable'
      this.#options.onError(error)
      return 'refused'
    } finally {
      if (this.#pendingExchanges.get(region) === exchange) this.#pendingExchanges.delete(region)
    }
  }

  async #exchange(region: string, url: string): Promise<NotifyResult> {
    const { members, dialTarget } = this.#options
    const dialed = dialTarget(url)
    const target = new URL(dialed.url)
    const body = JSON.stringify(members.entries)
    const answer = await sendHttpRequest(target, {
      method: 'POST',
      path: PATH,
      headers: { [PROOF_HEADER]: this.#sign('request', body) },
      body,
      timeoutMs: TIMEOUT_MS,
      tls: dialed.tls,
    })
    const refusal = this.#certificateProblem(answer, region)
    if (refusal !== undefined) throw new SojournError('LINK_CERTIFICATE', refusal)
    const text = await readBody(answer)
    if (answer.statusCode !== 200) return 'refused'
    this.#verify('response', text, answer)
    const source = `the answer of ${target.host}`
    const entries = parseEntries(parseJson(text, 'the answer about regions'), 'FRAME_INVALID', source)
    if (this.#acceptsListOf(region)) members.merge(entries)
    return 'notified'
  }

  /** Handles a peer's request. Returns false, without responding, if the request is not for this path. */
  handle(...[request, response]: Parameters<RequestListener>): boolean {
    if (request.method !== 'POST' || !request.url?.endsWith(PATH)) return false
    const respond = async (): Promise<void> => {
      const isMember = this.#isFromMember(request)
      const body = await readBody(request)
      this.#verify('request', body, request)
      const entries = parseEntries(parseJson(body, 'a request about regions'), 'FRAME_INVALID', 'the request')
      if (isMember) this.#options.members.merge(entries)
      const ownList = JSON.stringify(this.#options.members.entries)
      response.setHeader(PROOF_HEADER, this.#sign('response', ownList))
      await sendHttpResponse(response, { type: 'application/json', text: ownList })
    }
    respond().catch((error: unknown) => {
      if (isSojournError(error) && error.code !== 'LINK_SECRET' && error.code !== 'FRAME_TOO_LARGE')
        this.#options.onError(error)
      // Send no details, so that a caller without the secret learns nothing.
      response.writeHead(403, { connection: 'close' }).end()
    })
    return true
  }

  /** Returns the reason why the other side's certificate is not valid for a region, or undefined if it is. */
  #certificateProblem({ socket }: IncomingMessage, region: string): string | undefined {
    const { hostOf } = this.#options
    return hostOf && certificateRefusal(verifiedCertificate(socket), region, hostOf)
  }

  /**
   * Returns true if the caller's certificate belongs to a current member. A removed region gets a response, so that it
   * learns of its removal, but its list is ignored: a stolen key must not add it again.
   * @throws LINK_CERTIFICATE if the caller was never a member
   */
  #isFromMember(request: IncomingMessage): boolean {
    const { members, hostOf } = this.#options
    if (hostOf === undefined) return true
    const isCaller = ({ region }: { readonly region: string }) =>
      this.#certificateProblem(request, region) === undefined
    if (members.list().some(isCaller)) return true
    if (members.entries.some(isCaller)) return false
    throw new SojournError('LINK_CERTIFICATE', 'the certificate of a request about regions belongs to none of them')
  }

  /** Returns false for a removed region, whose list is ignored for the same reason as in {@link #isFromMember}. */
  #acceptsListOf(region: string): boolean {
    const { members, hostOf } = this.#options
    return hostOf === undefined || members.list().some((member) => member.region === region)
  }

  #sign(role: 'request' | 'response', body: string, secret = this.#options.secret): string {
    return createHmac('sha256', secret).update(`sojourn members ${role}\0${body}`).digest('hex')
  }

  #verify(role: 'request' | 'response', body: string, { headers }: IncomingMessage): void {
    const presented = Buffer.from(String(headers[PROOF_HEADER] ?? ''))
    const { secret, acceptedSecret = secret } = this.#options
    const validProofs = [secret, acceptedSecret].map((candidate) => Buffer.from(this.#sign(role, body, candidate)))
    if (!validProofs.some((expected) => presented.length === expected.length && timingSafeEqual(presented, expected)))
      throw new SojournError('LINK_SECRET', `a ${role} about regions does not prove the secret`)
  }
}
