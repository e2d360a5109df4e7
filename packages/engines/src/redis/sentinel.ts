/** Has the driver ask Redis Sentinel for the primary. */
import type { Clock } from '@sojourn/core/internal'
import { lookUpAddresses, sharedLookup, slowlyResolvedAddresses } from '@sojourn/net'
import type { DatabaseHost } from '../shared/address.js'
import { TIMED_OUT, withTimeout } from '../shared/deadline.js'
import type { RedisLocation } from './location.js'

/** Without TLS, the driver takes no `lookup`. So it gets the addresses of a name that it could not resolve in time. */
const avoidSlowLookup = ({ host, port }: DatabaseHost): DatabaseHost[] =>
  slowlyResolvedAddresses(host)?.map(({ address }) => ({ host: address, port })) ?? [{ host, port }]

/** Returns the options of ioredis with which it asks each of these sentinels once, and connects to their primary. */
export const sentinelOptions = (
  { sentinel, tls }: RedisLocation,
  sentinels: readonly DatabaseHost[],
  timeoutMs: number,
) => ({
  sentinels: sentinels.flatMap((host) => (tls() ? { ...host } : avoidSlowLookup(host))),
  name: sentinel!.name,
  ...(sentinel!.user && { sentinelUsername: sentinel!.user }),
  ...(sentinel!.password && { sentinelPassword: sentinel!.password }),
  ...(tls() && {
    tls: { ...tls(), lookup: sharedLookup },
    sentinelTLS: { ...tls(), lookup: sharedLookup },
    enableTLSForSentinelMode: true,
  }),
  sentinelCommandTimeout: timeoutMs,
  sentinelRetryStrategy: () => null,
  updateSentinels: false,
})

const noAnswer = (cause: string): string => `the sentinel does not answer (${cause})`

/**
 * Returns the reason if a sentinel's name does not resolve. Check that before the driver dials: it starts a DNS lookup
 * for each attempt, and those would pile up while the name server is down.
 */
export const sentinelLookupFault = (
  { host }: DatabaseHost,
  clock: Clock,
  timeoutMs: number,
): Promise<string | undefined> =>
  withTimeout(clock, timeoutMs, lookUpAddresses(host)).then(
    (result) => (result === TIMED_OUT ? noAnswer('the lookup of its name timed out') : undefined),
    (error: Error) => noAnswer(error.message),
  )

/** The start of the driver's error if no sentinel has named a primary. */
const NO_PRIMARY = /^All sentinels are unreachable and retry is disabled\.(?: Last error: (.*))?/s

/** Explains the driver's error if it comes from the sentinels. A wrong name or password is not transient. */
export const sentinelFault = (message: string): { reason: string; isTransient: boolean } | undefined => {
  const [isFromSentinel, cause] = NO_PRIMARY.exec(message) ?? []
  if (!isFromSentinel) return undefined
  if (cause === undefined)
    return { reason: 'the sentinel knows no primary of this name. Check ?sentinel=', isTransient: false }
  if (/WRONGPASS|NOAUTH|NOPERM/.test(cause))
    return { reason: 'the sentinel refuses the login. Check ?sentinelUser= and ?sentinelPassword=', isTransient: false }
  if (/unknown command/i.test(cause))
    return { reason: 'the server is no sentinel. List the sentinels, or remove ?sentinel=', isTransient: false }
  return { reason: noAnswer(cause), isTransient: true }
}

/** The private part of an ioredis client that has its subscriptions to sentinels. */
interface WithFailoverDetector {
  readonly connector?: {
    readonly failoverDetector?: {
      readonly sentinels?: readonly { readonly client?: { on(event: 'error', listener: () => void): unknown } }[]
    }
  }
}

/** Keeps the driver from printing each error of its subscription to a sentinel. It reconnects by itself. */
export const ignoreSubscriptionErrors = (connected: object): void => {
  for (const { client } of (connected as WithFailoverDetector).connector?.failoverDetector?.sentinels ?? [])
    client?.on('error', () => {})
}
