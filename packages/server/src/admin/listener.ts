/**
 * The admin listener of a server. It serves probes, metrics, the admin API and the web console on one port. This file
 * adds the handlers that only a server has to the shared ones of routes.ts.
 */
import { type Clock, systemRandom } from '@sojourn/core/internal'
import type { TlsFiles } from '@sojourn/net'
import { regionStatus } from '@sojourn/region/admin'
import type { TokenBook } from '@sojourn/region/clients'
import { ADMIN_ROUTES, type AdminAnswer, type AdminCall, type AdminRequest, type AdminStatus } from '@sojourn/wire'
import type { Registry } from 'prom-client'
import type { ActivityPart } from '../activity/part.js'
import type { Config } from '../config/load.js'
import { toToldField, withFormerMetrics } from '../deprecated.js'
import { type HttpListener, listenForHttp } from '../http-listener.js'
import type { Logger } from '../log.js'
import type { MembershipPart } from '../members/membership.js'
import type { OpenedRegion } from '../shards/open-region.js'
import { createApiAuthorizer } from './access.js'
import { toErrorAnswer } from './answers.js'
import { AdminCalls, type AdminHandlers, type AuditEntry } from './calls.js'
import { createPeerTargets } from './cluster.js'
import { consoleRoutes, NOT_FOUND, pageOr404 } from './console.js'
import { createAdminHandlers, type HostHandlers } from './routes.js'
import { SignIns } from './sign-ins.js'

export interface AdminOptions extends Pick<OpenedRegion, 'wholeRegion' | 'sessions'> {
  readonly config: Config
  readonly regions: MembershipPart
  readonly activity: ActivityPart
  readonly registry: Registry
  /** The certificates of the listener. Requests to other regions use them, too. */
  readonly tls: TlsFiles
  readonly tokens: TokenBook
  readonly clock: Clock
  /** Returns the status of this server alone. */
  readonly status: () => AdminStatus
  readonly log: Pick<Logger, 'info' | 'error'>
  /** Called with unexpected errors. */
  readonly onError: (error: unknown) => void
}

const createServerHandlers = (options: AdminOptions): AdminHandlers => {
  const { config, wholeRegion, regions: membership, activity, registry, tls, status } = options
  const { region, consistency, console } = config.settings
  const hostHandlers: HostHandlers = {
    livez: () => ({ text: 'ok\n' }),
    readyz: () => {
      const { ready, reasons } = status()
      return ready ? { text: 'ok\n' } : { status: 503, text: `${reasons.join('\n')}\n` }
    },
    metrics: async () => ({ type: registry.contentType, text: withFormerMetrics(await registry.metrics()) }),
    status: async () => regionStatus(status(), await wholeRegion.onProcesses('report'), wholeRegion.shardCount),
    history: () => activity.lastDay(),
    rekey: async () => {
      await wholeRegion.onProcesses('rekey')
      return {}
    },
    members: (request) => changeMembers(membership, request),
  }
  return createAdminHandlers(
    {
      ...options,
      region,
      showData: console.showData,
      receiptWaitMs: consistency.timeout,
      readKeys: config.readKeys,
      otherRegions: ({ token }) => createPeerTargets(membership.members.list(), token, tls.credentials),
    },
    hostHandlers,
  )
}

/** Adds or removes a region, and notifies the other regions. */
const changeMembers = async (
  membership: MembershipPart,
  request: AdminRequest<'members'>,
): Promise<AdminAnswer<'members'>> => {
  const { members } = membership
  let changed = true
  if (request.call === 'add') {
    if (request.check) await membership.checkReachable(request.region, request.url, request.admin)
    members.add(request.region, request.url, request.admin)
  } else changed = members.remove(request.region)
  const notified = await membership.sendAll()
  return { changed, members: members.list(), notified, told: toToldField(notified) }
}

/** @throws INVALID_OPTION if the address cannot be listened on */
export const listenForAdmin = async (options: AdminOptions): Promise<HttpListener> => {
  const { config, tls, tokens, clock, log, onError } = options
  const { region, admin, console } = config.settings
  const { host, port, limits } = admin
  const onAudit = (entry: AuditEntry) => log.info(entry, 'admin call')
  const handlers = createServerHandlers(options)
  const calls = new AdminCalls({ clock, maxStreams: limits.maxStreams, onAudit, onError })
  const authorize = createApiAuthorizer(tokens, admin)
  const callNames = Object.keys(ADMIN_ROUTES) as AdminCall[]
  const signIns = new SignIns(console, clock, systemRandom)
  return listenForHttp({
    name: 'admin',
    createServer: tls.createServer,
    host,
    port,
    limits,
    routes: new Map([
      ...callNames.map((name) => [ADMIN_ROUTES[name].path, calls.createRoute(name, authorize, handlers)] as const),
      ...(console.enabled ? consoleRoutes(calls, { region, handlers, tokens, signIns, onAudit }) : []),
    ]),
    answerUnmatched: (_, request) => (console.enabled ? pageOr404(request) : NOT_FOUND),
    answerError: (error) => toErrorAnswer(error, onError),
  })
}
