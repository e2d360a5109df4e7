/** A process that calls the API of a store, without HTTP. */
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Region, RegionOptions } from '@sojourn/region'
import { openKeys, openPgSimple, openRedis, openSojourn, type Store } from './api-stores.js'
import { answerCalls } from './child.js'
import { CALLERS, MIX, VISITS } from './plan.js'
import { retrying } from './retrying.js'
import { lastPath, numberedId, sessionData, shopperData } from './session-data.js'
import type { Round } from './turns.js'

export type ApiStore =
  | {
      readonly kind: 'sojourn'
      readonly checkout: string
      readonly options: RegionOptions
      readonly hasSink: boolean
      /** True to store the sessions through Better Auth's storage. */
      readonly hasKeys?: boolean
    }
  | { readonly kind: 'redis'; readonly port: number }
  | { readonly kind: 'connect-pg-simple'; readonly url: string }

let store: Store
let region: Region | undefined
/** The ids of the sessions. A large store has numbers instead, because their list would count as its memory. */
let ids: { readonly length: number; at(index: number): string | undefined } = []
/** The ids of the sessions of 4.5 kB, the oldest first. */
const shoppers: string[] = []
let writes = 0
let events = 0

/** Only counts, so that it shows the cost of events without that of a broker's driver. */
const SINK = {
  name: 'counting',
  open: async () => {},
  send: async (batch: readonly unknown[]) => {
    events += batch.length
  },
  close: async () => {},
}

const randomId = (): string => ids.at(Math.floor(Math.random() * ids.length))!

const read = async (id: string): Promise<void> => {
  if (!(await store.read(id))) throw new Error('a session is missing')
}

/** Makes the calls of a mixed request that is no login. */
const sessionRequest = async (id: string): Promise<void> => {
  const dice = Math.random() * (1 - MIX.edits)
  await read(id)
  if (dice < MIX.renewals) await store.renew!(id)
  else if (dice < MIX.renewals + MIX.writes) await store.update(id, lastPath(writes++))
}

/** The sessions that a request is using, each with the number of such requests. A logout would make them fail. */
const inUse = new Map<string, number>()

const requestOfShopper = async (index: number): Promise<void> => {
  const id = shoppers.at(index)!
  inUse.set(id, (inUse.get(id) ?? 0) + 1)
  await retrying(() => sessionRequest(id))
  const left = inUse.get(id)! - 1
  if (left === 0) inUse.delete(id)
  else inUse.set(id, left)
}

const logIn = (): Promise<string> => retrying(() => store.create(shopperData(writes++)))

const logOut = async (id: string): Promise<void> => {
  if (!(await retrying(() => store.end!(id)))) throw new Error('a session is missing')
}

const randomIndex = (share = 1): number => Math.floor(Math.random() * share * shoppers.length)

const replaceRandom = async (): Promise<void> => {
  const id = await logIn()
  let index = randomIndex()
  while (inUse.has(shoppers[index]!)) index = randomIndex()
  const previous = shoppers[index]!
  shoppers[index] = id
  await logOut(previous)
}

const replaceOldest = async (): Promise<void> => {
  shoppers.push(await logIn())
  await logOut(shoppers.shift()!)
}

const OPERATIONS = {
  /** A login and a logout take the place of each edit of a cart. */
  mix: () => (Math.random() < MIX.edits ? replaceRandom() : requestOfShopper(randomIndex())),
  /** A request of a site whose users arrive, click for a while, and leave. */
  visit: () =>
    Math.random() < VISITS.logins ? replaceOldest() : requestOfShopper(-1 - randomIndex(VISITS.activeSessions)),
  replaceRandom,
  replaceOldest,
  read: () => read(randomId()),
  update: () => store.update(randomId(), lastPath(writes++)),
  create: () => store.create(sessionData(writes++)),
}

export type Operation = keyof typeof OPERATIONS

/** Calls that are answered from memory never yield, but timers and checkpoints need the event loop. */
const MAX_BLOCK_MS = 2

/** Runs callers, each with one call at a time, until the number of calls or the time is reached. */
const drive = async (
  call: (index: number) => Promise<unknown>,
  callers: number,
  { count = Number.POSITIVE_INFINITY, ms = Number.POSITIVE_INFINITY }: Partial<Round>,
): Promise<Round> => {
  const start = performance.now()
  let begun = 0
  let yieldAt = MAX_BLOCK_MS
  // All callers wait for the same turn. One that went on would block the others.
  let turn: Promise<void> | undefined
  const caller = async () => {
    for (let passed = 0; begun < count && passed < ms;) {
      await call(begun++)
      passed = performance.now() - start
      if (passed < yieldAt) continue
      turn ??= nextTurn().then(() => {
        turn = undefined
        yieldAt = performance.now() - start + MAX_BLOCK_MS
      })
      await turn
    }
  }
  await Promise.all(Array.from({ length: callers }, caller))
  return { count: begun, ms: performance.now() - start }
}

const SEED_CALLERS = 256

const methods = {
  async open(given: ApiStore): Promise<void> {
    if (given.kind === 'redis') store = await openRedis(given.port)
    else if (given.kind === 'connect-pg-simple') store = openPgSimple(given.url)
    else {
      const opened = await openSojourn(given.checkout, {
        ...given.options,
        ...(given.hasSink && { events: [SINK] }),
      })
      store = given.hasKeys ? await openKeys(given.checkout, opened.region) : opened
      region = opened.region
    }
  },
  async seed(count: number): Promise<void> {
    const created: string[] = []
    await drive(async (index) => created.push(await store.create(sessionData(index))), SEED_CALLERS, { count })
    ids = created
  },
  /** Like `seed`, with sessions of 4.5 kB. */
  async seedShoppers(count: number): Promise<void> {
    await drive(async () => shoppers.push(await logIn()), CALLERS, { count })
    ids = shoppers
  },
  async seedNumbered(count: number): Promise<void> {
    await drive((index) => store.create(sessionData(index), numberedId(index)), SEED_CALLERS, { count })
    methods.adoptNumbered(count)
  },
  adoptNumbered(length: number): void {
    ids = { length, at: numberedId }
  },
  run: (operation: Operation, callers: number, limit: Partial<Round>) => drive(OPERATIONS[operation], callers, limit),
  /** Reads the first sessions, so that they are cached. */
  readFirst: (count: number) => drive((index) => read(ids.at(index)!), 1, { count }),
  /** Creates sessions, and ends each at once. */
  logOut: (count: number) =>
    drive(async (index) => region!.end(await store.create(sessionData(index))), SEED_CALLERS, { count }),
  /** The bytes of all objects and buffers in use. */
  heldBytes(): number {
    // One collection frees the owners of buffers, and a later one the buffers.
    for (let times = 0; times < 3; times++) globalThis.gc!()
    const { heapUsed, external } = process.memoryUsage()
    return heapUsed + external
  },
  /** The totals of a region with one shard. */
  totals() {
    const { store, sessions } = region!.status().shards[0]!.replica!
    return { checkpoints: store.checkpoints.checkpoints, sessions, events }
  },
  /** The progress of the sweeps in a region with one shard. */
  sweeps() {
    const { sweeper } = [...region!.replicas.values()][0]!.runtime.store
    return { sweptBytes: sweeper?.figures?.sweptBytes ?? 0, isRunning: sweeper?.running !== undefined }
  },
  /** Accepts a link from a region, and returns the address for it. */
  expectPeer(name: string): string {
    region!.addPeer(name, null)
    return `ws://127.0.0.1:${region!.address!.port}`
  },
  close: () => region!.close(),
}

export type ApiMethods = typeof methods

answerCalls(methods)
