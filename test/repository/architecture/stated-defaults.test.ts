/**
 * An app that writes an option's default, as the reference states it, gets what it had without the option. If omitting
 * an option does something that no value does, its declaration says so in words (`otherwise`), and states no default.
 */
import { inspect } from 'node:util'
import { CLIENT_OPTIONS } from '@sojourn/client'
import type { AnyData } from '@sojourn/core'
import { type Options, optionsOfGroup, SINK_OPTIONS } from '@sojourn/core/internal'
import { POSTGRES_OPTIONS } from '@sojourn/engines/postgres'
import { stdoutSink } from '@sojourn/events'
import { COOKIE_OPTIONS, sessionCookie } from '@sojourn/identity'
import { KEY_VALUE_OPTIONS, MIDDLEWARE_OPTIONS } from '@sojourn/middleware'
import { STORE_OPTIONS } from '@sojourn/middleware/express'
import { REGION_OPTIONS } from '@sojourn/region/options'
import { loadConfig, SERVER_OPTIONS } from '@sojourn/server'
import { describe, expect, it } from 'vitest'
import { SIGNATURES, TABLES } from '#support/pages/option-docs.js'
import { withRegions } from '#support/simulation/virtual-regions.js'
import { resolveOptions as resolveClient } from '../../../packages/client/src/options.js'
import { resolvePostgresOptions } from '../../../packages/engines/src/postgres/options.js'
import { checkOptions, readKeyValueOptions } from '../../../packages/middleware/src/options.js'
import { checkStoreOptions } from '../../../packages/middleware/src/store/options.js'
import { takesKeepers } from '../../../packages/region/src/keeper/keeping.js'
import { resolveRegion } from '../../../packages/region/src/options.js'
import { resolveOptions as resolveReplica } from '../../../packages/replica/src/options.js'
import { replicaOptions } from '../../../packages/server/src/shards/open-region.js'

/** Returns the paths of the options that state a default, each with that default. */
const statedDefaults = (options: Options, prefix = ''): [string, unknown][] =>
  Object.entries(options).flatMap(([name, option]) => {
    const members = optionsOfGroup(option)
    // To give a member of a group that is off by default is to turn it on. A server's `events` is such a group, too.
    const isOnByDefault = typeof option.fallback === 'object' && name !== 'events'
    if (members && isOnByDefault) return statedDefaults(members, `${prefix}${name}.`)
    if (members && option.fallback !== false) return []
    return option.fallback === undefined || option.otherwise ? [] : [[prefix + name, option.fallback]]
  })

const nested = (path: string, value: unknown): AnyData =>
  path.split('.').reduceRight((inner, name) => ({ [name]: inner }), value)

/** The limits that follow `memory` state their defaults for this budget. */
const MEMORY = '256MB'
const sessions = () => expect.unreachable()

const settingsOfRegion = async (given: AnyData) => {
  const options = { region: 'eu', location: ':memory:', memory: MEMORY, ...given }
  const { replica, remembered, ...region } = await resolveRegion(options, { notice() {} })
  const shard = resolveReplica({ ...replica, region: 'eu', location: ':memory:' } as AnyData)
  return { ...region, shard, hasSetPeers: remembered.ownPeers !== undefined, takesKeepers: takesKeepers(options) }
}

const settingsOfServer = async (flags: [string, string][]) => {
  const config = loadConfig({
    file: undefined,
    env: {},
    flags: new Map([['region', 'eu'], ['memory', MEMORY], ...flags]),
  })
  return [config.settings, await settingsOfRegion(replicaOptions(config))]
}

const flagsOf = (given: object, prefix = ''): [string, string][] =>
  Object.entries(given).flatMap(([name, value]) => {
    if (typeof value !== 'object' || Array.isArray(value)) return [[prefix + name, String(value)]]
    return Object.keys(value).length === 0 ? [[prefix + name, '{}']] : flagsOf(value, `${prefix}${name}.`)
  })

/** For each table of the reference: its options, and everything that the product derives from them. */
const OWNERS: Record<string, [Options, (given: AnyData) => unknown]> = {
  region: [REGION_OPTIONS, settingsOfRegion],
  postgres: [POSTGRES_OPTIONS, resolvePostgresOptions],
  client: [
    CLIENT_OPTIONS.ClientOptions,
    (given) => resolveClient({ url: 'ws://127.0.0.1:1', memory: MEMORY, ...given }),
  ],
  middleware: [MIDDLEWARE_OPTIONS, (given) => checkOptions({ sessions, ...given })],
  cookie: [
    COOKIE_OPTIONS,
    (given) => {
      const cookie = sessionCookie({ url: 'https://localhost', ...given })
      return [cookie, cookie.serialize({ id: 'a'.repeat(45), expiresAt: 60_000 }, { now: 0 })]
    },
  ],
  store: [STORE_OPTIONS, (given) => checkStoreOptions({ sessions, ...given }, false)],
  keyValues: [KEY_VALUE_OPTIONS, (given) => readKeyValueOptions({ sessions, ...given })],
  sink: [SINK_OPTIONS, stdoutSink],
  server: [SERVER_OPTIONS, (given) => settingsOfServer(flagsOf(given))],
}

/** Unlike a comparison of the values, this takes two closures of one function for equal. */
const textOf = (value: unknown) => inspect(value, { depth: 6, getters: true, sorted: true, maxArrayLength: null })

describe('[OPT-4] a stated default does the same as its omission', () => {
  it.each(Object.keys(TABLES))('in the options of %s', async (name) => {
    const [options, resolve] = OWNERS[name]!
    const omitted = textOf(await resolve({}))
    const defaults = statedDefaults(options)
    expect(defaults).not.toEqual([])
    for (const [path, value] of defaults) expect.soft(textOf(await resolve(nested(path, value))), path).toBe(omitted)
  })

  const ARGUMENTS: Record<string, (session: AnyData) => unknown[]> = {
    update: ({ id }) => [id, { n: 1 }],
    updateHandle: ({ handle }) => [handle, { n: 1 }],
    replace: ({ id }) => [id, { n: 1 }],
    increment: ({ id }) => [id, '/n', 1],
    create: () => [{}],
    endHandle: ({ handle }) => [handle],
    endSubject: () => ['ada'],
    endAll: () => [],
  }

  /** Makes a call in a world that repeats exactly, and returns its result with all that the region then has. */
  const outcomeOf = async (call: string, options: object) => {
    let outcome = ''
    await withRegions(['eu'], { seed: 1 }, async ({ eu }, { time }) => {
      const [session, other] = [await eu.create({}, { subject: 'ada' }), await eu.create({}, { subject: 'ada' })]
      await time.sleep(600_000)
      const args = ARGUMENTS[call]?.(session) ?? [session.id]
      const result = await (eu as AnyData)[call](...args, { ...options, ...(call === 'elevate' && { subject: 'ada' }) })
      const states = [await eu.inspect(session.handle), await eu.inspect(other.handle), await eu.get(session.id)]
      outcome = JSON.stringify([result, states])
    })
    return outcome
  }

  it.each(SIGNATURES.filter(([page]) => page.endsWith('api.md')))('in %s, for %s', async (_, call, options) => {
    const omitted = await outcomeOf(call, {})
    for (const [path, value] of statedDefaults(options))
      expect.soft(await outcomeOf(call, nested(path, value)), path).toBe(omitted)
  })
})
