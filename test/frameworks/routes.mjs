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
