/**
 * Regions with slow links in virtual time, and real clients for them. Time passes only while a region works on a call,
 * so a lagging region is just as stale for a client as for an embedded app, however slow the machine is.
 */
import { connect } from '@sojourn/client'
import {
  type Deferred,
  deferred,
  isThenable,
  type Level,
  type SessionApi,
  SessionCalls,
  sleep,
  systemClock,
} from '@sojourn/core/internal'
import { listenForClients } from '@sojourn/gateway'
import type { Replica } from '@sojourn/replica'
import { ANYBODY } from '../regions/entry-point.js'
import { Opened } from '../regions/serve.js'
import { openRegions } from './virtual-regions.js'

/** How an app reaches a region. `balancer` is a `fetch` client whose requests go to all regions in turn. */
export const WAYS = ['embedded', 'socket', 'fetch', 'balancer'] as const

export interface ClusterPlan {
  /** One number for each region. The one-way delay of a link is the sum for its two ends. */
  readonly distancesMs: readonly number[]
  readonly read?: Level | undefined
  readonly write?: Level | undefined
  readonly way: (typeof WAYS)[number]
}

export const openSlowCluster = async ({ distancesMs, read, write, way }: ClusterPlan) => {
  const names = distancesMs.map((_, index) => `r${index}` as const)
  let pause: Deferred | undefined
  let runningCount = 0
  const withTimePassing = async <T>(work: () => Promise<T>): Promise<T> => {
    runningCount++
    pause?.resolve()
    pause = undefined
    try {
      return await work()
    } finally {
      if (--runningCount === 0) pause = deferred()
    }
  }
  const regions = await withTimePassing(() =>
    openRegions(
      names,
      { consistency: { read, write }, links: { heartbeat: '5s' } },
      {
        latencyMs: (from, to) => distancesMs[names.indexOf(from)]! + distancesMs[names.indexOf(to)]!,
        whenRunning: () => pause?.promise,
      },
    ),
  )
  const opened = new Opened()
  opened.add({ close: () => withTimePassing(regions.close) })

  const embed = (replica: Replica): SessionApi => {
    const calls = new SessionCalls((call) =>
      call.declaration.returns === 'list' ? call.on(replica) : withTimePassing(async () => call.on(replica)),
    )
    return Object.assign(calls, { lifetimes: () => replica.lifetimes() })
  }
  /** Unlike `embed`, it keeps all members of a region, such as its synchronous calls. */
  const whole = (replica: Replica): Replica =>
    new Proxy(replica, {
      get(_, name) {
        const member = Reflect.get(replica, name)
        if (typeof member !== 'function') return member
        return (...args: unknown[]) => {
          const result = member.apply(replica, args)
          return isThenable(result) ? withTimePassing(async () => result) : result
        }
      },
    })
  const ports: number[] = []
  let requestCount = 0
  const balance = (url: string) => url.replace(/:\d+/, `:${ports[requestCount++ % ports.length]}`)
  const serve = async (replica: Replica): Promise<SessionApi> => {
    const listener = await listenForClients({ replica, sessions: embed(replica), tokens: ANYBODY, listen: { port: 0 } })
    const { port } = opened.add(listener).address
    ports.push(port)
    // A client says how long a call has waited, so its clock must run as fast as the server's.
    const clock = { ...systemClock, monotonic: () => replica.runtime.clock.monotonic() }
    if (way === 'socket')
      return opened.connect({
        url: `ws://127.0.0.1:${port}`,
        timeout: '1m',
        connection: { timeout: '5m' },
        ports: { clock },
      })
    const send = (url: string, init: object) => fetch(way === 'balancer' ? balance(url) : url, init)
    return opened.add(await connect({ url: `http://127.0.0.1:${port}`, timeout: '1m', ports: { fetch: send } }))
  }
  const apps: SessionApi[] = []
  for (const replica of regions.all) apps.push(way === 'embedded' ? embed(replica) : await serve(replica))
  return {
    /** The session API of each region. */
    apps,
    replicas: regions.all.map(whole),
    now: () => regions.all[0]!.now(),
    sleep: (ms: number) => withTimePassing(() => sleep(regions.all[0]!.runtime.clock, ms, true)),
    settled: () => withTimePassing(regions.settled),
    cutAll: () => withTimePassing(regions.cutAll),
    [Symbol.asyncDispose]: () => opened.close(),
  }
}
