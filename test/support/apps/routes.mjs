/**
 * The routes of the apps that the framework contract tests. Each framework mounts `answer` in its own manner, in the
 * test's process or in another one.
 */

/** Requests that wait for each other, by gate. */
const waiting = new Map()

/** Waits until `of` requests are at the gate. */
const together = (gate, of) =>
  new Promise((resolve) => {
    const here = [...(waiting.get(gate) ?? []), resolve]
    waiting.set(gate, here)
    if (here.length < of) return
    waiting.delete(gate)
    for (const go of here) go()
  })

const ROUTES = {
  '/': () => {},
  /** Adds a field to an object, beside other requests that do the same. */
  '/add': (session, { name }) => {
    session.fields ??= {}
    session.fields[name] = 1
  },
  '/count': (session) => {
    session.views = (session.views ?? 0) + 1
  },
  /** Assigns a whole object. */
  '/assign': (session, { name }) => {
    session.profile = { [name]: name, by: name }
  },
  '/login': (session, { name }) => {
    session.user = name
  },
  '/logout': (session) => session.destroy(),
  '/logout-logged': (session) => session.destroy().then(() => ({ id: session.id })),
  '/enter': (session, { name }) =>
    session.regenerate().then(() => void Object.assign(session, { user: name, since: name })),
  '/regenerate': (session, { name }) => session.regenerate([name]),
  '/remember': (session) => {
    session.user = 'ada'
    session.remember('30 days')
  },
  /** Calls `save`, `reload` or `destroy` at the level `all`, and returns the code of its error. */
  '/quorum': (session, { name, timeout }) => {
    if (name === 'save') session.paid = true
    return session[name]({ [name === 'reload' ? 'read' : 'write']: 'all', timeout }).catch(({ code }) => ({ code }))
  },
  '/tell': (session, { name }) => session.flash('info', name),
  '/hear': (session) => ({ heard: session.flash('info') }),
}

/**
 * Answers a request of the contract: changes the session by the path, and returns what is in it.
 * @param url with the query `name`, and `of`: the number of requests that wait for each other, at each `gate`
 */
export const answer = async (url, session) => {
  const { pathname, searchParams } = new URL(url, 'http://localhost')
  const query = Object.fromEntries(searchParams)
  const before = { ...session }
  if (query.of) for (const gate of (query.gate ?? pathname).split(',')) await together(gate, Number(query.of))
  const result = await ROUTES[pathname](session, query)
  return { before, handle: session.handle ?? null, ...result }
}

/** Counts in the process, because Next.js has several copies of this module. */
globalThis.droppedCount ??= 0
export const onDropped = () => globalThis.droppedCount++
ROUTES['/dropped'] = () => ({ count: globalThis.droppedCount })

/** Streams HTML: a first chunk, and the rest once the test has seen it and has come to the gate. */
const streamed = (gate, rest) => {
  const start = (controller) => {
    const write = (text) => controller.enqueue(new TextEncoder().encode(text))
    write('<p>')
    together(gate, 2)
      .then(() => rest(controller, write))
      .catch((error) => controller.error(error))
  }
  return new Response(new ReadableStream({ start }), { headers: { 'content-type': 'text/html' } })
}

/** The ways in which a request can end. `change` writes to the session, and `throws` has the framework's own answers. */
const ENDINGS = {
  return: ({ change }) => {
    change()
    return Response.json({})
  },
  'thrown-error': ({ change }) => {
    change()
    throw new Error('a bug of the app')
  },
  'thrown-redirect': ({ change, throws }) => {
    change()
    throws.redirect()
  },
  'thrown-refusal': ({ change, throws }) => {
    change()
    throws.refusal()
  },
  'finished-stream': ({ change, gate }) =>
    streamed(gate, (controller) => {
      change()
      controller.close()
    }),
  'failed-stream': ({ change, gate }) =>
    streamed(gate, () => {
      change()
      throw new Error('a bug of the app')
    }),
  'cancelled-stream': ({ change, gate }) =>
    streamed(gate, (_controller, write) => {
      change()
      write('changed')
    }),
  'after-cancel': ({ change, gate }) => streamed(gate, change),
}

export const isEnding = (url) => new URL(url, 'http://localhost').pathname.startsWith('/end/')

/** Like {@link answer}, as a `Response`. `/end/NAME` ends in that way, after a change or, with `?logout`, a logout. */
export const respondTo = async (url, session, throws) => {
  if (!isEnding(url)) return Response.json(await answer(url, session))
  const { pathname, searchParams } = new URL(url, 'http://localhost')
  const gate = pathname.slice('/end/'.length)
  const change = () => (searchParams.has('logout') ? delete session.user : Object.assign(session, { mark: gate }))
  return ENDINGS[gate]({ change, gate, throws })
}
