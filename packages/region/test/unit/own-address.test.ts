/** The address that a process announces to the others of its region. */
import type { NetworkInterfaceInfo } from 'node:os'
import { systemClock } from '@sojourn/core/internal'
import { postgresEngine } from '@sojourn/engines/postgres'
import { ownAddress } from '@sojourn/net'
import { describe, expect, it } from 'vitest'
// Internal module: the address that a process announces.
import { advertisedUrl, isValidAdvertise } from '../../src/own-address.js'

const interfaces = (...addresses: string[]) => ({
  all: addresses.map((address) => ({ address, family: 'IPv4', internal: false }) as NetworkInterfaceInfo),
})

describe('the address of a process', () => {
  it.each([
    ['10.0.2.7', ['172.17.0.1', '10.0.2.7'], '10.0.2.7'],
    ['fdaa::3', ['172.17.0.1'], 'fdaa::3'],
    ['127.0.0.1', ['169.254.172.2', '10.0.2.7'], '10.0.2.7'],
    [undefined, ['169.254.172.2', '10.0.2.7'], '10.0.2.7'],
    ['::1', [], '127.0.0.1'],
  ])(
    'a process uses its source address toward the database, or else a routable interface: %s among %j gives %s',
    (source, all, chosen) => {
      expect(ownAddress(source, interfaces(...all))).toBe(chosen)
    },
  )

  it('a process takes its address from the route to the first database server that is not a Unix socket', async () => {
    const source = (location: string) => postgresEngine().sourceAddress!(location, systemClock)
    expect(await source('postgres://%2Frun,127.0.0.1:1/shop')).toBe('127.0.0.1')
    expect(await source('postgres://%2Frun/shop')).toBeUndefined()
  })

  it.each([
    [undefined, 'ws://[::]:41'],
    ['node-1.internal', 'ws://node-1.internal:41'],
    ['10.0.2.7:42', 'ws://10.0.2.7:42'],
    ['[fdaa::3]:42', 'ws://[fdaa::3]:42'],
    ['fdaa::3', 'ws://[fdaa::3]:41'],
  ])(
    'processes.advertise overrides the address of a process, and its port defaults to the listening port: %s',
    (advertise, url) => expect(advertisedUrl('ws://[::]:41', advertise)).toBe(url),
  )

  it.each(['', 'ws://a:1', 'a:0', 'a:65536', 'a b'])('an invalid processes.advertise is refused: %j', (text) =>
    expect(isValidAdvertise(text)).toBe(false),
  )
})
