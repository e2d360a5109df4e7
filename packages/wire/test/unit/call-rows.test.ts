/** The rows of calls keep the layout that the previous release reads. */
import { ByteWriter, CALL_NAMES, CALLS, type CallFields, type CallName, withContext } from '@sojourn/core/internal'
import { type ClientRequest, callFromRequest, readFromClient, writeFromClient } from '@sojourn/wire'
import { describe, expect, it } from 'vitest'
import { EXAMPLE_CONTEXT, exampleArguments, exampleOptions, requestFor } from '#support/example-calls.js'

const END = 'write timeout reason shard batch'

const READ = 'read timeout after batch sender unused skipsPeers isRefresh isDefaultLevel'

const SENDER = 'sender unused waitedMs'

/** The fields of each call in the previous release, in their order on the wire. A new field goes after them. */
const RELEASED_FIELDS: { readonly [call in CallName]?: string } = {
  create:
    'write timeout id idleTimeout maxLifetime atomic subject device auth auth.time auth.acr auth.amr auth.sid loggedInAt writeId merge batch firstHandle reopens keptForMs renewsExpired isNewId lacksSubject',
  get: READ,
  open: READ,
  update: `write timeout touch idleTimeout atomic writeId merge batch ${SENDER}`,
  replace: `write timeout touch idleTimeout atomic base counters assigned within unlessAfter writeId merge lists batch readSet readAt dataHash mergedEntries mergeLogHash ${SENDER} uses awaitsLinks isDefaultLevel`,
  save: `uses writeId batch readAt awaitsLinks touch idleTimeout counters merge atomic write timeout ${SENDER} isDefaultLevel`,
  increment: `write timeout touch idleTimeout writeId batch atomic merge ${SENDER}`,
  touch: `write timeout touch idleTimeout writeId batch readAt ${SENDER} prolongs`,
  end: `${END} hasSuccessor isVisitor isDefaultLevel`,
  elevate:
    'write timeout subject device auth auth.time auth.acr auth.amr auth.sid idleTimeout maxLifetime writeId batch rebind nextId readAt',
  rotate: 'write timeout grace writeId batch nextId isRefresh',
  updateHandle: `write timeout read touch idleTimeout atomic merge writeId batch ${SENDER}`,
  endHandle: `${END} subject`,
  endOthers: END,
  endSubject: 'write timeout reason except sid ifKnown shard batch',
  endAll: END,
  turn: 'step ticket pollMs place',
  replacedBy: 'set unlessSet',
  recentEnds: 'since',
}

const pathsOf = (fields: CallFields, prefix = ''): string[] =>
  Object.entries(fields).flatMap(([name, { form }]) => [
    prefix + name,
    ...(typeof form === 'object' ? pathsOf(form, `${prefix}${name}.`) : []),
  ])

const throughFrame = (request: ClientRequest): ClientRequest => {
  const out = new ByteWriter()
  writeFromClient(out, request)
  return readFromClient(out.finish(), 1_000_000).next().value as ClientRequest
}

describe('the rows of calls', () => {
  it.each(Object.entries(RELEASED_FIELDS))('%s keeps its fields in their places', (name, released) => {
    const paths = released.split(' ')
    expect(pathsOf(CALLS[name as CallName].fields).slice(0, paths.length)).toEqual(paths)
  })

  it('each part of the context is declared by a call, and arrives with every call that declares it', () => {
    const declared = new Set<string>()
    for (const name of CALL_NAMES) {
      const parts = Object.keys(CALLS[name].fields).filter((field) => CALLS[name].fields[field]!.role === 'context')
      if (parts.length === 0) continue
      const context = Object.fromEntries(Object.entries(EXAMPLE_CONTEXT).filter(([part]) => parts.includes(part)))
      const request = requestFor(name, exampleArguments(name), withContext(exampleOptions(name), context))
      // A client adds `watch` to a `get`.
      expect(callFromRequest(throughFrame(Object.assign(request, { watch: false })), undefined).context, name).toEqual(
        context,
      )
      for (const part of parts) declared.add(part)
    }
    expect([...declared].sort()).toEqual(Object.keys(EXAMPLE_CONTEXT).sort())
  })
})
