/** An Express app with Sojourn's own session, for one test. */
import { createServer } from 'node:http'
import type { AnyData } from '@sojourn/core'
import type { MiddlewareOptions } from '@sojourn/middleware'
import express from 'express'
import { session } from 'sojourn/express'
import { onTestFinished } from 'vitest'
import { openRegions, steppedClock } from '../regions/region.js'
import { serving } from './answers.js'
import { CONTRACT_OPTIONS } from './contract.js'

export type Handler = (req: AnyData, res: AnyData, next: AnyData) => unknown

interface Setup extends Partial<MiddlewareOptions> {
  readonly region?: Parameters<typeof openRegions<'eu'>>[1]
  /** Middleware behind the session's. */
  readonly use?: readonly Handler[]
  readonly onError?: (error: AnyData, req: AnyData, res: AnyData, next: AnyData) => unknown
}

/** A region with a clock that the test moves. */
export const regionOfTest = async (options: Setup['region'] = {}) => {
  const clock = steppedClock()
  const regions = await openRegions(['eu'], { ports: { clock }, session: { idleTimeout: '30m' }, ...options })
  onTestFinished(() => regions.close())
  return { sessions: regions.eu, clock }
}

/** A route that has not answered gets its result as JSON. `/` returns the data, and `/login` logs ada in. */
export const sessionApp = async (
  routes: Record<string, Handler>,
  { region, use = [], onError, ...options }: Setup = {},
) => {
  const { sessions, clock } = await regionOfTest(region)
  const app = express().set('env', 'test')
  app.use(session({ sessions, clock, ...CONTRACT_OPTIONS, ...options }), ...use)
  const usual: Record<string, Handler> = {
    '/': (req) => req.session,
    '/login': (req) => Object.assign(req.session, { user: 'ada' }),
  }
  for (const [path, route] of Object.entries({ ...usual, ...routes }))
    app.all(path, async (req, res, next) => {
      const result = await route(req, res, next)
      if (result !== res && !res.headersSent) res.json(result ?? null)
    })
  if (onError) app.use(onError)
  const { url, stop } = await serving(createServer(app).listen(0, '127.0.0.1'))
  onTestFinished(async () => void (await stop()))
  return { url, sessions, clock }
}
