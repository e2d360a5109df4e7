/**
 * Gives a command the admin API of a region that has no server, such as one embedded in an app (ADR 55). With
 * `--location`, the command attaches to the region as one more process, and runs the admin handlers itself.
 */
import { isSojournError, refuseOption, SojournError, systemClock } from '@sojourn/core/internal'
import type { HttpAnswer } from '@sojourn/net'
import { type Region, visitRegion } from '@sojourn/region'
import { AppProcess, regionStatus, WholeRegion } from '@sojourn/region/admin'
import { ADMIN_ROUTES, type AdminCall, type AdminRoute, type AdminStatus, checkJson } from '@sojourn/wire'
import { ActivityHistory } from '../activity/history.js'
import { type AdminHandlers, answerCall } from '../admin/calls.js'
import type { RegionTarget } from '../admin/compare.js'
import { adminHandlers } from '../admin/routes.js'
import type { ServerCalls } from '../shards/server-calls.js'

export interface AttachedRegionOptions {
  /** The location, secrets and keys with which the command attaches to the region. */
  readonly attachTo: Parameters<typeof visitRegion>[0]
  /** The fields of session data that `inspect` may show. */
  readonly showData: readonly string[]
  /** Returns the other regions that the command is attached to. */
  readonly others: () => readonly AttachedRegion[]
  /** Called with unexpected errors. */
  readonly failed: (error: unknown) => void
}

/** How long a receipt waits for linked regions. */
const RECEIPT_MS = 2_000

const onlyServers = (): never =>
  refuseOption('location', 'only a server takes this call. In an app, change the options of openRegion')

/**
 * @internal A command's attachment to one region.
 * @example const attached = await AttachedRegion.join({ attachTo: { location: './data/eu' }, ...options })
 */
export class AttachedRegion {
  readonly handlers: AdminHandlers
  readonly #region: Region
  readonly #options: AttachedRegionOptions
  readonly #closed = new AbortController()
  readonly #caller = { token: undefined, lastEventId: undefined, signal: this.#closed.signal }
  /** The other regions, as of the last status. */
  #members: AdminStatus['members'] = []

  private constructor(region: Region, options: AttachedRegionOptions) {
    this.#region = region
    this.#options = options
    const { whole } = AppProcess.of(region, 'command')
    const servers = new WholeRegion<Pick<ServerCalls, 'history'>>(region, {})
    this.handlers = adminHandlers(
      {
        region: region.region,
        whole,
        sessions: region,
        clock: systemClock,
        showData: options.showData,
        receiptWaitMs: RECEIPT_MS,
        readKeys: () => options.attachTo.encryption,
        others: () => this.#members.map(({ region: name }) => this.#other(name)),
        log: { info() {} },
      },
      {
        status: () => this.#status(),
        async history() {
          const history = new ActivityHistory()
          history.add([...(await servers.onProcesses('history')).values()].flat())
          return history.lastDay(systemClock.now())
        },
        livez: onlyServers,
        readyz: onlyServers,
        metrics: onlyServers,
        rekey: onlyServers,
        members: onlyServers,
      },
    )
  }

  /**
   * Attaches to the region in a location. It never creates a region.
   * @throws the errors of `openRegion`; TOKEN_REFUSED for a wrong secret
   */
  static async join(options: AttachedRegionOptions): Promise<AttachedRegion> {
    let region: Region | undefined
    region = await visitRegion(options.attachTo, {
      awaitsRestored: true,
      answer(request) {
        if (region === undefined) throw new SojournError('SHARD_MOVED', 'the command is starting')
        return AppProcess.of(region, 'command').answer(request)
      },
    })
    const attached = new AttachedRegion(region, options)
    try {
      // Make a first call now. Only that distinguishes a wrong secret from a process that does not answer.
      await AppProcess.of(region).whole.onShards('status', [], [0])
    } catch (error) {
      // An app of an earlier version lacks this call, but still answers session calls.
      if (isSojournError(error, 'LINK_VERSION')) return attached
      await attached.close()
      throw error
    }
    return attached
  }

  get region(): string {
    return this.#region.region
  }

  /** Runs an admin call, and encodes the result as a server's admin listener would. @throws the error of the call */
  async answer(name: AdminCall, request: unknown): Promise<HttpAnswer> {
    const route: AdminRoute = ADMIN_ROUTES[name]
    const input = checkJson(route.request, JSON.parse(JSON.stringify(request)), 'INVALID_OPTION', 'the request')
    const answer = await this.handlers[name](input as never, this.#caller)
    return answerCall(route, answer, { clock: systemClock, check() {}, failed: this.#options.failed })
  }

  /** Merges the status of all processes. It waits for shards in handover, since a command has no status of its own. */
  async #status(): Promise<AdminStatus> {
    const { whole } = AppProcess.of(this.#region)
    let reports = await whole.onProcesses('report')
    if (new Set([...reports.values()].flatMap(({ shards }) => shards)).size < whole.count) {
      await whole.onShards('status', [])
      reports = await whole.onProcesses('report')
    }
    const all = [...reports.values()].map(({ status }) => status).sort((a, b) => b.uptimeSeconds - a.uptimeSeconds)
    if (all.length === 0) throw new SojournError('UNAVAILABLE', 'the processes of the region have left. Try again')
    const reasons = [...new Set(all.flatMap((status) => status.reasons))]
    this.#members = all[0]!.members
    return regionStatus({ ...all[0]!, ready: reasons.length === 0, reasons }, reports, whole.count)
  }

  #other(region: string): RegionTarget {
    const attached = this.#options.others().find((each) => each.region === region)
    const ask: RegionTarget['client']['ask'] = async (name, request) => {
      if (attached === undefined) throw new SojournError('UNAVAILABLE', 'the command was not given its --location')
      return attached.handlers[name](request, this.#caller) as never
    }
    return { region, client: { ask } }
  }

  async close(): Promise<void> {
    this.#closed.abort()
    await this.#region.close()
  }
}
