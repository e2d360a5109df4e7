/** The demo's switch that cuts a region off from the others, and reconnects it. */
import type { Replica } from '@sojourn/replica'
import { Router } from 'express'
import { say } from './say.js'

/** The longest wait for the links of a healed region. */
const HEAL_MS = 2_000

/** Cuts a region off and heals it, for demonstration only: everybody who reaches the port can use it. */
export const linkSwitch = (replica: Replica): Router => {
  const { region } = replica
  const router = Router()
  router.post('/cut', (_req, res) => {
    replica.isolate()
    say(res, { region, links: 'cut' })
  })
  router.post('/heal', async (_req, res) => {
    replica.rejoin()
    say(res, { region, links: (await linked(replica)) ? 'healed' : 'waiting for the others' })
  })
  router.get('/status', (_req, res) => say(res, replica.status()))
  return router
}

export const isLinked = (replica: Replica): boolean =>
  Object.values(replica.status().links).every(({ state }) => state === 'live')

/** Resolves with true when every link is live, or with false after a timeout. */
const linked = (replica: Replica): Promise<boolean> =>
  new Promise((resolve) => {
    const settle = (isUp: boolean) => {
      replica.off('link', look)
      clearTimeout(timer)
      resolve(isUp)
    }
    const look = ({ state }: { state: string }) => {
      if (state === 'live' && isLinked(replica)) settle(true)
    }
    const timer = setTimeout(() => settle(false), HEAL_MS)
    replica.on('link', look)
    // The region may not have been cut off at all.
    if (isLinked(replica)) settle(true)
  })
