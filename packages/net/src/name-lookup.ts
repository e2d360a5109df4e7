/**
 * Resolves host names without starving the app's own DNS lookups.
 *
 * By default, Node.js runs two lookups at a time for the whole process, and cannot cancel one. If a name server is down,
 * each lookup takes ten seconds or more to fail, while every shard redials sooner than that. The queue would grow
 * without end, and the app could resolve no name at all. So connections share the running lookup of their name, and
 * names whose server has not answered take turns. No address is cached.
 */
import dns, { type LookupAddress, type LookupOptions } from 'node:dns'
import type { LookupFunction, Socket } from 'node:net'

type LookupResult = Parameters<Parameters<LookupFunction>[2]>

/** Beyond this, the name that failed longest ago is forgotten. */
const MAX_UNANSWERED_NAMES = 256

/** The lookups that are running or waiting for their turn, by name and options. */
const pendingLookups = new Map<string, Promise<LookupResult>>()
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
  return result
}

const scheduleLookup = (host: string, options: LookupOptions): Promise<LookupResult> => {
  if (!unansweredNames.has(host)) return runLookup(host, options)
  const retry = lastRetry.then(() => runLookup(host, options))
  lastRetry = retry
  return retry
}

const joinLookup = (host: string, options: LookupOptions): Promise<LookupResult> => {
  const { family = 0, hints = 0, all = false } = options
  const key = [host, family, hints, all].join(' ')
  const lookup = pendingLookups.get(key) ?? scheduleLookup(host, options).finally(() => pendingLookups.delete(key))
  pendingLookups.set(key, lookup)
  return lookup
}

/**
 * The `lookup` option for every outgoing connection.
 * @example connect({ host: 'db.example.net', port: 10800, lookup: sharedLookup })
 */
export const sharedLookup: LookupFunction = (host, options, done) =>
  void joinLookup(host, options).then((result) => done(...result))

/**
 * Returns all addresses of a host.
 * @example await lookUpAddresses('localhost') // [{ address: '127.0.0.1', family: 4 }]
 * @throws the system's error
 */
export const lookUpAddresses = async (host: string): Promise<LookupAddress[]> => {
  const [error, addresses] = await joinLookup(host, { all: true })
  if (error) throw error
  return addresses as LookupAddress[]
}

/**
 * Makes a socket's `connect(port, host)` use {@link sharedLookup}, for a driver that has no `lookup` option.
 * @example useSharedLookup(client.connection.stream)
 */
export const useSharedLookup = (socket: Socket): void => {
  const connect = socket.connect.bind(socket)
  socket.connect = ((port: number, host: string) => connect({ port, host, lookup: sharedLookup })) as Socket['connect']
}
