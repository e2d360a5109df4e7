/** Runs one region in its own process: `region.js eu`. The cluster marks its output with its name. */
import { once } from 'node:events'
import { pageAnswer } from '@sojourn/console'
import { sendHttpResponse } from '@sojourn/net'
import { type LinkChange, openReplica, type Replica } from '@sojourn/replica'
import type { RequestHandler } from 'express'
import { account } from './account.js'
import { explain } from './fault.js'
import { isLinked, linkSwitch } from './link-switch.js'
import { readSecret } from './secret.js'
import { HOST, type RegionSettings, readSettings } from './settings.js'
import { shop } from './shop.js'

/** A report to the cluster: serving requests, linked with all others, or the reason why it could not start. */
export type RegionMessage = { readonly kind: 'serving' | 'linked' } | { readonly kind: 'failed'; readonly why: string }

const log = (line: string) => console.log(line)
const report = (message: RegionMessage) => process.send?.(message)

/** Otherwise, the channel to the cluster would keep a stopped process alive. */
const hangUp = () => {
  if (process.connected) process.disconnect!()
}
// The cluster is gone, but the region must still stop in order.
process.stdout.on('error', () => {})

/** Prints events. Returns a function that stops reporting links, for the shutdown. */
const follow = (replica: Replica): (() => void) => {
  /** The first link with a region is no news. */
  const inSync = new Map<string, boolean>()
  /** The code of each region's latest refusal, so that redials print nothing. */
  const refusals = new Map<string, LinkChange['code']>()
  const linkChanged = ({ region, state, code }: LinkChange) => {
    if (state === 'live') {
      // A link that lagged for a moment becomes live again.
      if (inSync.get(region) === false) log(`in sync with ${region}`)
      inSync.set(region, true)
      refusals.delete(region)
    } else if (state === 'down' && inSync.get(region)) {
      // Two regions that dial each other at once close one of their links, and lose nothing.
      if (code === 'LINK_DUPLICATE') return
      inSync.set(region, false)
      log(`lost ${region}`)
    } else if (state === 'refused' && refusals.get(region) !== code) {
      refusals.set(region, code)
      log(`cannot link with ${region} (${code})`)
    }
    if (state === 'live' && isLinked(replica)) report({ kind: 'linked' })
  }
  replica.on('link', linkChanged)
  const from = (origin: string) => (origin === 'local' ? 'here' : `in ${origin}`)
  // Prints a part of the handle, because the id would let readers of the log into the session.
  replica.on('created', ({ handle, origin }) => log(`session ${handle.slice(0, 8)} began ${from(origin)}`))
  replica.on('elevated', ({ handle, origin }) => log(`session ${handle.slice(0, 8)} has a new login ${from(origin)}`))
  replica.on('ended', ({ handle, origin, reason }) =>
    log(`session ${handle.slice(0, 8)} ended ${from(origin)} (${reason})`),
  )
  replica.on('expired', ({ handle }) => log(`session ${handle.slice(0, 8)} expired`))
  replica.on('fault', ({ code, message }) => log(`fault ${code}: ${message}`))
  return () => void replica.off('link', linkChanged)
}

const page: RequestHandler = ({ method, originalUrl, headers }, response, next) => {
  const answer = ['GET', 'HEAD'].includes(method) && pageAnswer(originalUrl, headers['accept-encoding'])
  if (answer) sendHttpResponse(response, answer, method === 'HEAD').catch(() => response.destroy())
  else next()
}

/** Sends a browser from the port's root to the demo page, which links to the manual. curl gets the shop. */
const entrance: RequestHandler = (request, response, next) => {
  if (request.path === '/' && request.accepts('json', 'html') === 'html') response.redirect('demo/')
  else next()
}

const listen = async (app: ReturnType<typeof shop>, port: number) => {
  const server = app.listen(port, HOST)
  // `once` rejects if an error comes first.
  await once(server, 'listening')
  return server
}

/** Resolves with a function that stops the region. */
const start = async (settings: RegionSettings, linkSecret: string, cookieSecret: string) => {
  const replica = await openReplica({
    region: settings.name,
    location: settings.location,
    listen: { host: HOST, port: settings.linkPort },
    peers: settings.peers,
    secret: linkSecret,
  })
  const unfollow = follow(replica)
  const app = shop({
    region: replica.region,
    sessions: replica,
    besides: {
      '/': entrance,
      '/demo': page,
      '/manual': page,
      '/admin': linkSwitch(replica),
      '/account': account({ region: replica.region, sessions: replica, port: settings.appPort, cookieSecret, log }),
    },
    cookieSecret,
    log,
  })
  const server = await listen(app, settings.appPort).catch(async (error) => {
    unfollow()
    await replica.close()
    throw error
  })
  report({ kind: 'serving' })
  return async () => {
    unfollow()
    // Closes the server before the replica. Proxies keep using their connections until a response closes them.
    server.prependListener('request', (_request, response) => response.setHeader('connection', 'close'))
    server.close()
    await once(server, 'close')
    await replica.close()
    log('stopped')
  }
}

const run = (settings: RegionSettings, linkSecret: string, cookieSecret: string): void => {
  const started = start(settings, linkSecret, cookieSecret)
  let isStopping = false
  const stop = async () => {
    if (isStopping) return
    isStopping = true
    // A region that could not start has nothing to stop.
    const close = await started.catch(() => undefined)
    await close?.()
    hangUp()
  }
  process.on('message', stop)
  // The cluster is gone.
  process.on('disconnect', stop)
  process.on('SIGTERM', stop)
  // Ctrl-C reaches every process of the terminal, but only the cluster acts on it.
  process.on('SIGINT', () => {})
  started.catch((error: unknown) => {
    process.exitCode = 1
    report({ kind: 'failed', why: explain(error, settings) })
    hangUp()
  })
}

const demo = readSettings(process.env)
const settings = demo.regions.find(({ name }) => name === process.argv[2])
if (settings === undefined) throw new Error('give the name of a region: eu, us or ap')
run(settings, readSecret(demo.linkSecretFile), readSecret(demo.cookieSecretFile))
