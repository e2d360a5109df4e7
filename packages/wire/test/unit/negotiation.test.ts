import { describe, expect, it } from 'vitest'
import {
  agreedCapabilities,
  CLIENT_DIALECT,
  negotiate,
  protocolOfferOf,
  withRegionCapabilities,
} from '../../src/index.js'

describe('a handshake', () => {
  it('[WIRE-4] names at most the 16 capabilities that 0.2.0 accepts', () => {
    expect(withRegionCapabilities(protocolOfferOf(CLIENT_DIALECT), true).capabilities.length).toBeLessThanOrEqual(16)
  })

  it.each([
    [1, ['named']],
    [2, ['named', 'implied']],
  ])('[WIRE-4] implies later capabilities by the agreed version %i', (maxVersion, expected) => {
    const dialect = { oldest: 1, newest: 2, lastNamed: 1, capabilities: { named: 1, implied: 2 } }
    const offer = protocolOfferOf(dialect)
    expect(offer.capabilities).toEqual(['named'])
    expect(agreedCapabilities(dialect, negotiate(offer, protocolOfferOf(dialect, maxVersion)))).toEqual(expected)
  })
})
