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
import { toldOf, withFormerMetrics } from '../deprecated.js'
import { type HttpListener, listenForHttp } from '../http-listener.js'
import type { Logger } from '../log.js'
import type { RegionList } from '../members/regions.js'
import type { OpenedRegion } from '../shards/open-region.js'
import { admitApiClients } from './access.js'
import { refusal } from './answers.js'
import { AdminCalls, type AdminHandlers, type AuditEntry } from './calls.js'
import { otherRegions } from './cluster.js'
import { consoleRoutes, NOT_FOUND, pageOr404 } from './console.js'
import { adminHandlers, type OwnHandlers } from './routes.js'
import { SignIns } from './sign-ins.js'

export interface AdminOptions extends Pick<OpenedRegion, 'whole' | 'sessions'> {
  readonly config: Config
  readonly regions: RegionList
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
  readonly failed: (error: unknown) => void
}

const serverHandlers = (options: AdminOptions): AdminHandlers => {
  const { config, whole, regions, activity, registry, tls, status } = options
  const { region, consistency, console } = config.settings
  const own: OwnHandlers = {
    livez: () => ({ text: 'ok\n' }),
    readyz: () => {
      const { ready, reasons } = status()
      return ready ? { text: 'ok\n' } : { status: 503, text: `${reasons.join('\n')}\n` }
    },
    metrics: async () => ({ type: registry.contentType, text: withFormerMetrics(await registry.metrics()) }),
    status: async () => regionStatus(status(), await whole.onProcesses('report'), whole.count),
    history: () => activity.lastDay(),
    rekey: async () => {
      await whole.onProcesses('rekey')
      return {}
    },
    members: (request) => changeMembers(regions, request),
  }
  return adminHandlers(
    {
      ...options,
      region,
      showData: console.showData,
      receiptWaitMs: consistency.timeout,
      readKeys: config.readKeys,
      others: ({ token }) => otherRegions(regions.members.list(), token, tls.credentials),
    },
    own,
  )
}

/** Adds or removes a region, and notifies the other regions. */
const changeMembers = async (
  regions: RegionList,
  request: AdminRequest<'members'>,
): Promise<AdminAnswer<'members'>> => {
  const { members } = regions
  let changed = true
  if (request.call === 'add') {
    if (request.check) await regions.reach(request.region, request.url, request.admin)
    members.add(request.region, request.url, request.admin)
  } else changed = members.remove(request.region)
  const notified = await regions.sendAll()
  return { changed, members: members.list(), notified, told: toldOf(notified) }
}

/** @throws INVALID_OPTION if the address cannot be listened on */
export const listenForAdmin = async (options: AdminOptions): Promise<HttpListener> => {
  const { config, tls, tokens, clock, log, failed } = options
  const { region, admin, console } = config.settings
  const { host, port, limits } = admin
  const called = (entry: AuditEntry) => log.info(entry, 'admin call')
  const handlers = serverHandlers(options)
  const calls = new AdminCalls({ clock, maxStreams: limits.maxStreams, called, failed })
  const admit = admitApiClients(tokens, admin)
  const names = Object.keys(ADMIN_ROUTES) as AdminCall[]
  const signIns = new SignIns(console, clock, systemRandom)
  return listenForHttp({
    name: 'admin',
    createServer: tls.createServer,
    host,
    port,
    limits,
    routes: new Map([
      ...names.map((name) => [ADMIN_ROUTES[name].path, calls.route(name, admit, handlers)] as const),
      ...(console.enabled ? consoleRoutes(calls, { region, handlers, tokens, signIns, called }) : []),
    ]),
    missed: (_, request) => (console.enabled ? pageOr404(request) : NOT_FOUND),
    refused: (error) => refusal(error, failed),
  })
}
