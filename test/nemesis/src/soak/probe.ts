/** Runs inside an instance of the app: tells the soak its addresses, and measures the process on request. */
import { readdirSync } from 'node:fs'
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { Region } from '@sojourn/region'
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

export const probe = (server: Server, sessions: Region): void => {
  const tell = (message: Addresses | Usage) => process.send!(message)
  server.once('listening', () => tell({ port: (server.address() as AddressInfo).port, links: sessions.address }))
  process.on('message', () => tell(measure(sessions)))
  process.on('disconnect', () => process.exit(1))
  // The app must end by itself after an orderly stop.
  process.channel!.unref()
}
