/** The rows of calls keep the layout that earlier versions read, and say from which version each later field is sent. */
import { ByteWriter, CALL_NAMES, CALLS, type CallFields, type CallName, withContext } from '@sojourn/core/internal'
import {
  CLIENT_DIALECT,
  type ClientRequest,
  callFromRequest,
  readFromClient,
  requestOf,
  writeFromClient,
} from '@sojourn/wire'
import { describe, expect, it } from 'vitest'
import { EXAMPLE_CONTEXT, exampleArguments, exampleOptions } from '#support/example-calls.js'

const END = 'write timeout reason shard batch'

/**
 * The fields of each call in version 13, and those that each later release appended. These lists never change, so a new
 * field needs a later version.
 */
const FIELDS_BY_VERSION: { readonly [version: number]: { readonly [call in CallName]?: string } } = {
  13: {
    create:
      'write timeout id idleTimeout maxLifetime atomic subject device auth auth.time auth.acr auth.amr auth.sid loggedInAt writeId merge batch',
    get: 'read timeout after batch',
    update: 'write timeout touch idleTimeout atomic writeId merge batch',
    replace:
      'write timeout touch idleTimeout atomic base counters assigned within unlessAfter writeId merge lists batch',
    increment: 'write timeout touch idleTimeout writeId batch',
    touch: 'write timeout touch idleTimeout writeId batch',
    end: END,
    elevate:
      'write timeout subject device auth auth.time auth.acr auth.amr auth.sid idleTimeout maxLifetime writeId batch rebind nextId',
    rotate: 'write timeout grace writeId batch',
    endHandle: END,
    endOthers: END,
    endSubject: 'write timeout reason except sid ifKnown shard batch',
    endAll: END,
    turn: 'step ticket pollMs place',
    recentEnds: 'since',
  },
  14: { increment: 'atomic merge', end: 'hasSuccessor', rotate: 'nextId' },
  15: { create: 'firstHandle' },
  16: { create: 'reopens keptForMs renewsExpired' },
  17: { replace: 'readSet' },
  18: { create: 'isNewId', replace: 'readAt dataHash', touch: 'readAt', elevate: 'readAt' },
  19: {
    get: 'sender isUntimed',
    update: 'sender isUntimed waitedMs',
    replace: 'mergedEntries mergeLogHash sender isUntimed waitedMs',
    increment: 'sender isUntimed waitedMs',
    touch: 'sender isUntimed waitedMs',
    updateHandle: 'write timeout read touch idleTimeout atomic merge writeId batch sender isUntimed waitedMs',
  },
}

const FIRST_LISTED_VERSION = 13

/** Lists the fields in their order, each with the first listed version that has it. */
const versionsOf = (fields: CallFields, callVersion: number, prefix = ''): { path: string; version: number }[] =>
  Object.entries(fields).flatMap(([name, { since, form }]) => {
    // A field that the processes of a region had first has had its place ever since.
    const version = since?.regionName ? callVersion : Math.max(callVersion, since?.version ?? 0)
    const members = typeof form === 'object' ? versionsOf(form, version, `${prefix}${name}.`) : []
    return [{ path: prefix + name, version }, ...members]
  })

const throughFrame = (request: ClientRequest): ClientRequest => {
  const out = new ByteWriter()
  writeFromClient(out, request)
  return readFromClient(out.finish(), 1_000_000).next().value as ClientRequest
}

describe('the rows of calls', () => {
  it.each(CALL_NAMES)(
    '[WIRE-6] %s keeps its fields in their places, and a new one is last and has a version',
    (name) => {
      const { fields, since } = CALLS[name]
      const listed = versionsOf(fields, Math.max(FIRST_LISTED_VERSION, since?.version ?? 0))
      for (const [version, fieldsByCall] of Object.entries(FIELDS_BY_VERSION)) {
        const paths = listed.filter((field) => field.version === Number(version)).map(({ path }) => path)
        expect(paths.join(' '), `version ${version}`).toBe(fieldsByCall[name] ?? '')
      }
      // A group has its own list on the wire, so the order counts among the fields of one group, or of none.
      const groupOf = (path: string) => path.slice(0, path.lastIndexOf('.') + 1)
      for (const group of new Set(listed.map(({ path }) => groupOf(path)))) {
        const versions = listed.filter(({ path }) => groupOf(path) === group).map(({ version }) => version)
        expect(versions).toEqual(versions.toSorted((a, b) => a - b))
      }
    },
  )

  it('[WIRE-6] each part of the context is declared by a call, and arrives with every call that declares it', () => {
    const declared = new Set<string>()
    for (const name of CALL_NAMES) {
      const parts = Object.keys(CALLS[name].fields).filter((field) => CALLS[name].fields[field]!.role === 'context')
      if (parts.length === 0) continue
      const context = Object.fromEntries(Object.entries(EXAMPLE_CONTEXT).filter(([part]) => parts.includes(part)))
      const request = requestOf(CALLS[name], exampleArguments(name), withContext(exampleOptions(name), context))
      // A client adds `watch` to a `get`.
      expect(callFromRequest(throughFrame(Object.assign(request, { watch: false })), undefined).context, name).toEqual(
        context,
      )
      for (const part of parts) declared.add(part)
    }
    expect([...declared].sort()).toEqual(Object.keys(EXAMPLE_CONTEXT).sort())
  })

  it('[WIRE-4] the capabilities of released versions keep their names, versions and order', () => {
    const released = Object.entries(CLIENT_DIALECT.capabilities).filter(([, version]) => version <= 13)
    expect(released.map(([name, version]) => `${name} ${version}`)).toEqual([
      ...['objects 2', 'identity 3', 'providerSessions 4', 'loginTimes 5', 'timeouts 5', 'formerLogins 5'],
      ...['shards 6', 'direct 6', 'turns 7', 'lists 7', 'edits 8', 'recentEnds 9', 'dataEdits 10'],
      ...['storedLogins 11', 'documents 12', 'nextIds 13'],
    ])
  })
})
