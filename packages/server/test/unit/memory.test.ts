/** The limits of a server that follow the setting `memory`, and those that do not. */
import { loadConfig } from '@sojourn/server'
import { expect, it } from 'vitest'

const settingsWith = (memory: string) =>
  loadConfig({ file: undefined, env: { SOJOURN_REGION: 'eu', SOJOURN_MEMORY: memory }, flags: new Map() }).settings

it('a small budget keeps the limits on bytes in transit, so that a burst closes no connection', () => {
  const inTransit = ({ clients: { limits }, redis, memcached }: ReturnType<typeof settingsWith>) => [
    [limits.maxInFlightBytesInAll, limits.maxFrameBytesInAll, limits.maxBufferedBytesInAll],
    [redis.limits.maxBytesInAll, memcached.limits.maxBytesInAll],
  ]
  const [small, large] = [settingsWith('8MB'), settingsWith('256MB')]
  expect(inTransit(small)).toEqual(inTransit(large))
  expect(inTransit(small).flat()).not.toContain(undefined)
  expect(small.clients.limits.maxRememberedBytesInAll).toBeLessThan(large.clients.limits.maxRememberedBytesInAll)
})
