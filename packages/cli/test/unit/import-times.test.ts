/** The expiry of an imported session does not depend on the zone of the machine. */
import { afterEach, describe, expect, it, vi } from 'vitest'
import { normalizeSession } from '../../src/import/imported-session.js'

afterEach(() => void vi.unstubAllEnvs())

describe.each(['Europe/Berlin', 'America/New_York'])('an import in %s', (zone) => {
  it.each([
    '2027-01-05T00:00:00.000',
    '2027-01-05 00:00:00.000000',
    '2027-01-05',
    '2027/01/05 00:00',
    'Tue Jan 5 00:00:00 2027',
    'Jan 5 2027 GMT',
    '2027-01-05T00:00:00Z',
    '2027-01-05 02:00:00+02',
    '2027-01-05 02:00:00.000 +02:00',
    '2027-01-04T19:00:00-05:00',
    'Mon, 04 Jan 2027 19:00:00 EST',
    'Tue Jan 05 2027 01:00:00 GMT+0100 (Central European Standard Time)',
  ])('reads %s as midnight in UTC', (expiresAt) => {
    vi.stubEnv('TZ', zone)
    expect(normalizeSession({ id: 'a', data: {}, expiresAt }, undefined, 0).remainingMs).toBe(Date.UTC(2027, 0, 5))
  })
})
