/** Runs inside an instance of the app: reports its addresses, and answers calls about the process and its region. */

import { readdirSync } from 'node:fs'
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { Region } from '@sojourn/region'
import type { Answered, Asked } from '../child.js'
import type { Address } from '../proxy.js'

export interface Addresses {
  readonly port: number
  readonly links: Address | undefined
}

export interface Usage {
  readonly rssBytes: number
  /** After a full collection, with buffers. */
  readonly heapBytes: number
  readonly memory: { readonly heldBytes: number; readonly budgetBytes: number }
  readonly descriptors: number
  /** Since the start of the process. */
  readonly cpuMs: number
}

const measure = (sessions: Region): Usage => {
  globalThis.gc?.()
  const { rss, heapUsed, external } = process.memoryUsage()
  const { user, system } = process.cpuUsage()
  const descriptors = readdirSync('/dev/fd').length
  const { memory } = sessions.status()
  return { rssBytes: rss, heapBytes: heapUsed + external, memory, descriptors, cpuMs: (user + system) / 1000 }
}

/** The figures of one shard that show whether its links are in sync. */
export interface ShardLinks {
  readonly sessions: number
  readonly links: {
    readonly [peer: string]: {
      readonly state: string
      readonly unacked: number
      readonly toReceive?: number | undefined
    }
  }
}

/** The shards that each region runs at one moment. */
export type Survey = { readonly [region: string]: readonly ShardLinks[] }

const methodsOf = (sessions: Region) => ({
  measure: () => measure(sessions),
  /** The shards that run in this process. */
  shards: (): ShardLinks[] =>
    sessions
      .status()
      .shards.flatMap(({ replica }) => (replica ? { sessions: replica.sessions, links: replica.links } : [])),
  addPeer: (region: string, url: string) => sessions.addPeer(region, url),
  removePeer: (region: string) => sessions.removePeer(region),
})

export type ProbeMethods = ReturnType<typeof methodsOf>

export const probe = (server: Server, sessions: Region): void => {
  const tell = (message: Addresses | Answered) => process.send!(message)
  server.once('listening', () => tell({ port: (server.address() as AddressInfo).port, links: sessions.address }))
  const methods = methodsOf(sessions)
  process.on('message', ({ number, call, args }: Asked<keyof ProbeMethods>) =>
    tell({ number, value: Reflect.apply(methods[call], undefined, args) }),
  )
  process.on('disconnect', () => process.exit(1))
  // The app must end by itself after an orderly stop.
  process.channel!.unref()
}
