/** Apps see only a small part of what the packages export to each other. */
import * as automerge from '@sojourn/automerge'
import * as client from '@sojourn/client'
import * as face from '@sojourn/core'
import * as internal from '@sojourn/core/internal'
import * as postgres from '@sojourn/engines/postgres'
import * as identity from '@sojourn/identity'
import * as express from '@sojourn/middleware/express'
import * as replica from '@sojourn/replica'
import * as server from '@sojourn/server'
import * as umbrella from 'sojourn'
import { describe, expect, it } from 'vitest'
import { filesBelow, readSource, sourceFiles } from '#support/sources.js'

/**
 * The names an app, an adapter, an engine or a transport needs. Each is a promise to users: think twice before adding
 * one.
 */
const FACE = [
  // The session API.
  ...[
    'AnyData',
    'CreateOptions',
    'Data',
    'DataOptions',
    'Duration',
    'Size',
    'EndOptions',
    'EndReason',
    'Level',
    'Lifetimes',
    'MergePatch',
  ],
  ...['ReadOptions', 'ReplaceOptions', 'Session', 'SessionApi', 'SessionKey', 'StoredSession', 'TouchOptions'],
  ...['Update', 'UpdateOptions', 'Value', 'WriteOptions', 'sessionKey'],
  // Logins, and sessions on other devices.
  ...['Authenticated', 'ElevateOptions', 'EndHandleOptions', 'EndReceipt', 'EndSubjectOptions', 'RotateOptions'],
  'UpdateHandleOptions',
  ...['SubjectSession', 'PROFILES', 'Profile'],
  // Errors and limits.
  ...['ERROR_CODES', 'ErrorCode', 'ErrorDetails', 'SojournError', 'isSojournError', 'DEFAULT_LIMITS', 'Limits'],
  // The ports, and the real implementations of two of them.
  ...['Clock', 'Random', 'Timer', 'systemClock', 'systemRandom'],
  ...['Journal', 'JournalEntry', 'Row', 'RowWrite', 'Rows', 'Storage', 'StorageEngine'],
  ...['Member', 'Roster', 'SharedEngine', 'SharedStorage', 'SharedStorageOptions'],
  ...['Connection', 'ConnectionFault', 'ConnectionHandler', 'Listener', 'Transport', 'TransportOptions'],
  ...['CloudEvent', 'EventData', 'EventKind', 'EventSink', 'RejectedEvent', 'SinkContext'],
  // The requests of Node.js and of the Fetch standard.
]

const APPS = { automerge, client, postgres, express, identity, replica, server, sojourn: umbrella }

const INTERNAL = /\bexport\b[^;'"]*\bfrom '@sojourn\/[^']*\/internal'/

/** The names that a module re-exports. */
const exportedBy = (code: string): string[] =>
  [...code.matchAll(/^export (?:type )?\{([^}]*)\}/gm)].flatMap(([, names]) =>
    names!
      .split(',')
      .map((name) => name.trim().replace(/^type /, ''))
      .filter((name) => name !== ''),
  )

describe('[FACE-1] the public entry point of core', () => {
  const index = readSource('packages/core/src/index.ts').code

  it("core's public entry point exports exactly the listed names", () => {
    expect(index).not.toMatch(/export \*/)
    expect(exportedBy(index).sort()).toEqual([...FACE].sort())
  })

  it("core's internal entry point does not list a public name a second time", () => {
    const inner = readSource('packages/core/src/internal.ts').code
    expect(inner).toMatch(/^export \* from '.\/index.js'$/m)
    expect(exportedBy(inner).filter((name) => FACE.includes(name))).toEqual([])
  })
})

describe('[FACE-2] the internals of core', () => {
  const hidden = new Map(
    Object.entries(internal)
      .filter(([name, value]) => !(name in face) && /^(object|function)$/.test(typeof value))
      .map(([name, value]) => [value, name]),
  )

  it.each(Object.entries(APPS))("core's internals are not exported by %s", (_name, door) => {
    expect(hidden.size).toBeGreaterThan(50)
    expect(Object.values(door).flatMap((value) => hidden.get(value) ?? [])).toEqual([])
  })

  it("core's internals are not re-exported by any file, not even as types", () => {
    const sources = sourceFiles().map(readSource)
    expect(sources.filter(({ code }) => INTERNAL.test(code)).map(({ path }) => path)).toEqual([])
    expect("export { a } from '@sojourn/core/internal'").toMatch(INTERNAL)
  })

  it("core's internals are not imported by any app", () => {
    const apps = ['demo', 'examples', 'packages/sojourn/src'].flatMap((folder) => filesOf(folder))
    expect(apps.length).toBeGreaterThan(3)
    const strays = apps.filter(({ imports }) => imports.some((target) => target.endsWith('/internal')))
    expect(strays.map(({ path }) => path)).toEqual([])
  })
})

const filesOf = (folder: string) => {
  try {
    return ['.ts', '.js', '.mjs'].flatMap((ending) => filesBelow(folder, ending)).map(readSource)
  } catch {
    return []
  }
}
