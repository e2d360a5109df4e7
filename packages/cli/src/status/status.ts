/** The commands `sojourn status` and `sojourn top`, which ask the regions for their status and print it as tables. */
import { type Clock, isSojournError } from '@sojourn/core/internal'
import { moveText } from '@sojourn/wire'
import type { AdminClient } from '../admin/admin-client.js'
import { askRegions, isLocation, type RegionReport } from '../admin/regions.js'
import { EXIT } from '../exit-codes.js'
import type { Paint, Style } from '../terminal/colour.js'
import type { Output } from '../terminal/output.js'
import { type Cell, table, time } from '../terminal/table.js'
import { callsBetween, clientsOf, freeShardText, serverTable } from './servers.js'
import { sinkText } from './sink-status.js'

const painted = (text: string | undefined, style: Style): Cell => text && { text, style }

const regionTable = (asked: readonly RegionReport[], paint: Paint): string =>
  table(
    ['REGION', 'STATE', 'SESSIONS', 'ENDED', 'COMMITS', 'CLIENTS', 'UP'],
    asked.map(({ region, status, why }) =>
      status === undefined
        ? [region, painted(why, 'red')]
        : [
            region,
            status.ready ? painted('ready', 'green') : painted(`not ready: ${status.reasons.join('; ')}`, 'yellow'),
            status.replica.sessions,
            status.replica.tombstones,
            status.replica.head,
            clientsOf(status),
            time(status.uptimeSeconds * 1_000),
          ],
    ),
    paint,
  )

type Link = NonNullable<RegionReport['status']>['replica']['links'][string]

/** Describes a broken link and its next attempt. */
const stateOf = ({ state, lastError, nextTryAt }: Link): string => {
  if (state !== 'down' || lastError === undefined) return state
  const next = nextTryAt === undefined ? '' : `, next try at ${new Date(nextTryAt).toISOString().slice(11, 19)}`
  // Peers choose this text, and it is printed to a terminal.
  return `down: ${lastError.reason} (${lastError.why.replace(/\p{C}/gu, '?')})${next}`
}

const hasLinks = ({ status }: RegionReport): boolean => Object.keys(status?.replica.links ?? {}).length > 0

const linkTable = (asked: readonly RegionReport[], paint: Paint): string =>
  table(
    ['LINK', 'STATE', 'UNACKED', 'LAG', 'TO RECEIVE', 'ROUND TRIP', 'SKEW', 'VERSION'],
    asked.flatMap(({ region, status }) =>
      Object.entries(status?.replica.links ?? {}).map(([peer, link]) => [
        `${region} → ${peer}`,
        painted(stateOf(link), link.state === 'live' ? 'green' : link.state === 'down' ? 'red' : 'yellow'),
        link.unacked,
        link.state === 'down' ? undefined : time(link.lag),
        link.toReceive,
        time(link.rtt),
        link.state === 'down' ? undefined : time(link.skew),
        link.version,
      ]),
    ),
    paint,
  )

const jsonOf = (asked: readonly RegionReport[]) => ({
  regions: Object.fromEntries(asked.map(({ region, status, why }) => [region, status ?? { error: why }])),
})

/** A region with an unknown address is not a failure. */
const exitOf = (asked: readonly RegionReport[]): number =>
  asked.some(({ client, status }) => client !== undefined && status === undefined) ? EXIT.unreachable : EXIT.ok

/** Names the regions that were not asked, so that the tables do not look complete. JSON output contains them. */
export const nameUnasked = (asked: readonly RegionReport[], out: Pick<Output, 'aside'>): void => {
  const names = asked.flatMap(({ region, client }) => (client === undefined ? [region] : []))
  const remedy = asked.some(({ client }) => client && isLocation(client))
    ? 'To include a region, repeat --location with its directory or database'
    : 'Set admin.peers of the server, or give --admin for each region'
  if (names.length > 0) out.aside(`sojourn: not asked: ${names.join(', ')}. ${remedy}`)
}

export interface Repeated {
  readonly intervalMs: number
  /** Default: until it is interrupted. */
  readonly times: number | undefined
  readonly clock: Clock
  readonly pause: (ms: number) => Promise<void>
}

export interface StatusOptions extends Repeated {
  readonly isJson: boolean
}

const CLEAR = '\u001b[H\u001b[2J'

/** Overwrites the previous output on a terminal, and appends to it elsewhere. */
const showLook = (text: string, isFirst: boolean, out: Output): void =>
  out.text(`${out.isLive ? CLEAR : isFirst ? '' : '\n'}${text}`)

/** Describes the encryption of the regions; undefined if none is encrypted. */
const encryptionTable = (asked: readonly RegionReport[], paint: Paint): string | undefined => {
  const sealed = asked.flatMap(({ region, status }) => {
    const encryption = status?.replica.encryption
    return encryption ? [{ region, ...encryption }] : []
  })
  if (sealed.length === 0) return undefined
  return table(
    ['ENCRYPTED', 'ACTIVE KEY', 'KEYS NEEDED', 'DATA KEYS', 'WAITING', 'REKEY'],
    sealed.map(({ region, active, ringKeys, dataKeys, waiting, isRekeying, failure }) => [
      region,
      active,
      ringKeys.join(', '),
      dataKeys,
      painted(String(waiting), waiting === 0 ? 'green' : 'yellow'),
      failure === undefined ? (isRekeying ? 'running' : undefined) : painted(failure, 'red'),
    ]),
    paint,
  )
}

/** Describes lost sessions; undefined if there are none. */
const lossText = (asked: readonly RegionReport[], paint: Paint): string | undefined => {
  const lines = asked.flatMap(({ region, status }) =>
    (status?.replica.losses ?? []).map((loss) => paint('red', `${region}: ${loss.replace(/\p{C}/gu, '?')}`)),
  )
  return lines.length > 0 ? lines.join('\n') : undefined
}

/** Names the options that must be the same in all regions, and are not; undefined if there are none. */
const differenceText = (asked: readonly RegionReport[], paint: Paint): string | undefined => {
  const lines = asked.flatMap(({ region, status }) =>
    Object.entries(status?.replica.links ?? {}).flatMap(([peer, { differingOptions = [] }]) =>
      differingOptions.length === 0
        ? []
        : paint(
            'yellow',
            `${region} and ${peer} differ in ${differingOptions.join(', ')}. Set the same in all regions`,
          ),
    ),
  )
  return lines.length > 0 ? lines.join('\n') : undefined
}

/** Names the regions that do not have the newest format, and why; undefined if there are none. */
const formatText = (asked: readonly RegionReport[], paint: Paint): string | undefined => {
  const lines = asked.flatMap(({ region, status }) => {
    const { current, reasons = [] } = status?.replica.format ?? {}
    const why = reasons.join('; ').replace(/\p{C}/gu, '?')
    return why === '' ? [] : paint('yellow', `${region} keeps format ${current}, in which arrays do not merge: ${why}`)
  })
  return lines.length > 0 ? lines.join('\n') : undefined
}

/** Describes the moves in progress; undefined if there are none. */
const movesText = (asked: readonly RegionReport[], paint: Paint): string | undefined => {
  const lines = asked.flatMap(({ region, status: { move } = {} }) =>
    move
      ? paint(move.state === 'done' ? 'green' : 'yellow', `${region}: ${moveText(move).replace(/\p{C}/gu, '?')}`)
      : [],
  )
  return lines.length > 0 ? lines.join('\n') : undefined
}

const statusText = (asked: readonly RegionReport[], { paint }: Output): string =>
  [
    regionTable(asked, paint),
    serverTable(asked, paint),
    freeShardText(asked, paint),
    asked.some(hasLinks) ? linkTable(asked, paint) : undefined,
    sinkText(asked, paint),
    encryptionTable(asked, paint),
    differenceText(asked, paint),
    formatText(asked, paint),
    movesText(asked, paint),
    lossText(asked, paint),
  ]
    .filter((part) => part !== undefined)
    .join('\n\n')

/**
 * Shows the status once or repeatedly. A cluster that stops answering later is shown as such.
 * @throws UNAVAILABLE if no region answers at first
 */
export const showStatus = async (
  clients: readonly AdminClient[],
  { isJson, intervalMs, times, pause }: StatusOptions,
  out: Output,
): Promise<number> => {
  for (let round = 1; ; round++) {
    const asked = await askRegions(clients).catch((error: unknown) => {
      if (round === 1 || !isSojournError(error, 'UNAVAILABLE')) throw error
      return error.message
    })
    if (round === 1 && !isJson && typeof asked !== 'string') nameUnasked(asked, out)
    if (isJson) out.json(typeof asked === 'string' ? { error: asked } : jsonOf(asked))
    else {
      const text = typeof asked === 'string' ? out.paint('red', asked) : statusText(asked, out)
      if (times === 1) out.text(text)
      else showLook(text, round === 1, out)
    }
    if (round === times) return typeof asked === 'string' ? EXIT.unreachable : exitOf(asked)
    await pause(intervalMs)
  }
}

export interface TopOptions extends Repeated {
  readonly isJson: boolean
}

/** Computes rates per second from two consecutive answers. */
const rates = (now: RegionReport, before: RegionReport | undefined, seconds: number) => {
  const [status, old] = [now.status, before?.status]
  if (status === undefined || old === undefined || status.uptimeSeconds < old.uptimeSeconds) return undefined
  const { requests, errors, seconds: busy } = callsBetween(status, old)
  const links = Object.values(status.replica.links)
  const sum = (of: typeof status, direction: 'sent' | 'received') =>
    Object.values(of.replica.links).reduce((total, { bytes }) => total + bytes[direction], 0)
  return {
    requests: requests / seconds,
    errors: errors / seconds,
    meanMs: requests === 0 ? 0 : (busy / requests) * 1_000,
    commits: (status.replica.totals.commits - old.replica.totals.commits) / seconds,
    sentBytes: (sum(status, 'sent') - sum(old, 'sent')) / seconds,
    receivedBytes: (sum(status, 'received') - sum(old, 'received')) / seconds,
    lagMs: Math.max(0, ...links.map(({ lag }) => lag)),
  }
}

interface TopRow {
  readonly asked: RegionReport
  readonly rate: ReturnType<typeof rates>
}

const topText = (rows: readonly TopRow[], { paint }: Output): string =>
  table(
    ['REGION', 'CALLS/S', 'ERRORS/S', 'MEAN', 'COMMITS/S', 'SENT KB/S', 'RECEIVED KB/S', 'SESSIONS', 'LAG'],
    rows.map(({ asked, rate }) => [
      asked.region,
      rate && Math.round(rate.requests),
      rate && Math.round(rate.errors),
      time(rate?.meanMs),
      rate && Math.round(rate.commits),
      rate && Math.round(rate.sentBytes / 1_024),
      rate && Math.round(rate.receivedBytes / 1_024),
      asked.status?.replica.sessions,
      rate ? time(rate.lagMs) : painted(asked.why, 'red'),
    ]),
    paint,
  )

export const showTop = async (clients: readonly AdminClient[], options: TopOptions, out: Output): Promise<number> => {
  const { intervalMs, times, isJson, clock, pause } = options
  let before: readonly RegionReport[] = await askRegions(clients)
  let at = clock.monotonic()
  for (let round = 0; times === undefined || round < times; round++) {
    await pause(intervalMs)
    const now = await askRegions(clients)
    const seconds = (clock.monotonic() - at) / 1_000
    at = clock.monotonic()
    const rows = now.map((asked): TopRow => {
      const old = before.find(({ region }) => region === asked.region)
      return { asked, rate: rates(asked, old, seconds) }
    })
    if (isJson)
      out.json({
        regions: Object.fromEntries(rows.map(({ asked, rate }) => [asked.region, rate ?? { error: asked.why }])),
      })
    else
      showLook(`${topText(rows, out)}${now.some(hasLinks) ? `\n\n${linkTable(now, out.paint)}` : ''}`, round === 0, out)
    before = now
  }
  return exitOf(before)
}
