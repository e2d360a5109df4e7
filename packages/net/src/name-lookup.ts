/**
 * Resolves host names without starving the app's own DNS lookups.
 *
 * By default, Node.js runs two lookups at a time for the whole process, and cannot cancel one. If a name server is down,
 * each lookup takes ten seconds or more to fail, while every shard redials sooner than that. The queue would grow
 * without end, and the app could resolve no name at all. So connections share the running lookup of their name, and
 * names whose server has not answered take turns.
 *
 * If only the first of two name servers is down, each lookup succeeds after five seconds, when its connection has just
 * timed out. So the answer of a slow lookup is kept for the next attempts. Each of them still starts a lookup, whose
 * answer replaces the kept one. No other address is cached.
 */
import dns, { type LookupAddress, type LookupOptions } from 'node:dns'
import { isIP, type LookupFunction, type Socket } from 'node:net'
import { systemClock } from '@sojourn/core/internal'
import { routableAddresses } from './routing-table.js'

type LookupResult = Parameters<Parameters<LookupFunction>[2]>

/** Beyond this, the name that failed longest ago is forgotten. */
const MAX_UNANSWERED_NAMES = 256
/** Beyond this, the oldest slow answer is forgotten. */
const MAX_SLOW_ANSWERS = 256
/** A lookup is slow if it takes this long. It is the shortest time for which a resolver can wait for a name server. */
const SLOW_LOOKUP_MS = 1_000
/** How long a slow answer is used. This must outlast the pause between two attempts to connect. */
const SLOW_ANSWER_TTL_MS = 30_000

interface PendingLookup {
  readonly host: string
  readonly slowAt: number
  readonly result: Promise<LookupResult>
}

/** The lookups that are running or waiting for their turn, by name and options. */
const pendingLookups = new Map<string, PendingLookup>()
/** The answer of the latest lookup, if that was slow and succeeded, by name and options. */
const slowAnswers = new Map<string, { readonly result: LookupResult; readonly expiresAt: number }>()
/** The names whose latest lookup got no answer from a name server. */
const unansweredNames = new Set<string>()
/** The end of the queue in which those names take turns. */
let lastRetry: Promise<unknown> = Promise.resolve()

const runLookup = async (host: string, options: LookupOptions): Promise<LookupResult> => {
  // Read `dns.lookup` at each call, as Node.js does, because DNS caches and tracers replace it.
  const result = await new Promise<LookupResult>((resolve) =>
    dns.lookup(host, options, (...values) => resolve(values)),
  ).catch((error): LookupResult => [error, []])
  unansweredNames.delete(host)
  if (result[0]?.code === 'EAI_AGAIN') unansweredNames.add(host)
  if (unansweredNames.size > MAX_UNANSWERED_NAMES) unansweredNames.delete(unansweredNames.values().next().value!)
  const [error, addresses] = result
  return !error && Array.isArray(addresses) ? [null, await routableAddresses(addresses)] : result
}

const scheduleLookup = (host: string, options: LookupOptions): Promise<LookupResult> => {
  if (!unansweredNames.has(host)) return runLookup(host, options)
  const retry = lastRetry.then(() => runLookup(host, options))
  lastRetry = retry
  return retry
}

const startLookup = (key: string, host: string, options: LookupOptions): PendingLookup => {
  const slowAt = systemClock.monotonic() + SLOW_LOOKUP_MS
  const finish = (result: LookupResult) => {
    const [error] = result
    const now = systemClock.monotonic()
    pendingLookups.delete(key)
    slowAnswers.delete(key)
    if (!error && now >= slowAt) slowAnswers.set(key, { result, expiresAt: now + SLOW_ANSWER_TTL_MS })
    if (slowAnswers.size > MAX_SLOW_ANSWERS) slowAnswers.delete(slowAnswers.keys().next().value!)
    return result
  }
  const lookup = { host, slowAt, result: scheduleLookup(host, options).then(finish) }
  pendingLookups.set(key, lookup)
  return lookup
}

const keyOf = (host: string, { family = 0, hints = 0, all = false }: LookupOptions): string =>
  [host, family, hints, all].join(' ')

const slowAnswerOf = (key: string): LookupResult | undefined => {
  const answer = slowAnswers.get(key)
  return answer && systemClock.monotonic() < answer.expiresAt ? answer.result : undefined
}

const joinLookup = (host: string, options: LookupOptions): Promise<LookupResult> => {
  const key = keyOf(host, options)
  const lookup = pendingLookups.get(key) ?? startLookup(key, host, options)
  const kept = slowAnswerOf(key)
  // Answer in a later turn, as a real lookup does, so that the caller has added its listeners to the socket.
  return kept ? new Promise((resolve) => systemClock.soon(() => resolve(kept))) : lookup.result
}

/**
 * Adds the cause to the message of a timeout, if connections to one of these hosts are waiting for a slow lookup.
 * @example withLookupDelay('no answer within 5000 ms', ['db.example.net'])
 */
export const withLookupDelay = (message: string, hosts: readonly string[]): string => {
  for (const [key, { host, slowAt }] of pendingLookups)
    if (hosts.includes(host) && systemClock.monotonic() >= slowAt && !slowAnswerOf(key))
      return `${message}: the DNS lookup of ${host} has not finished`
  return message
}

/**
 * The `lookup` option for every outgoing connection.
 * @example connect({ host: 'db.example.net', port: 10800, lookup: sharedLookup })
 */
export const sharedLookup: LookupFunction = (host, options, done) =>
  void joinLookup(host, options).then((result) => done(...result))

/** The `lookup` option for a connection to one address of a host. */
export const fixedLookup =
  (address: string): LookupFunction =>
  (_host, { all }, done) => {
    const family = isIP(address)
    systemClock.soon(() => (all ? done(null, [{ address, family }]) : done(null, address, family)))
  }

/**
 * Returns the addresses of a host.
 * @example await lookUpAddresses('localhost') // [{ address: '127.0.0.1', family: 4 }]
 * @throws the system's error
 */
export const lookUpAddresses = async (host: string): Promise<LookupAddress[]> => {
  const [error, addresses] = await joinLookup(host, { all: true })
  if (error) throw error
  return addresses as LookupAddress[]
}

/**
 * Returns the result of {@link lookUpAddresses} if that was slow, for a driver that would repeat the lookup.
 * @example slowlyResolvedAddresses('db.example.net')?.[0]?.address ?? 'db.example.net'
 */
export const slowlyResolvedAddresses = (host: string): LookupAddress[] | undefined =>
  slowAnswerOf(keyOf(host, { all: true }))?.[1] as LookupAddress[] | undefined

/**
 * Makes a socket's `connect(port, host)` use {@link sharedLookup}, for a driver that has no `lookup` option.
 * @example useSharedLookup(client.connection.stream)
 */
export const useSharedLookup = (socket: Socket): void => {
  const connect = socket.connect.bind(socket)
  socket.connect = ((port: number, host: string) => connect({ port, host, lookup: sharedLookup })) as Socket['connect']
}
