import { describe, expect, it } from 'vitest'
// Internal module: which errors of the driver the engine outlasts.
import { failureOf, isPassing } from '../../src/postgres/failure.js'

const failure = (code: string) => failureOf(Object.assign(new Error(code), { code }), 'PostgreSQL at db:5432')

describe('[STORE-1] a failure of a PostgreSQL database', () => {
  it.each(['ECONNREFUSED', 'ENOTFOUND', '57P03'])('passes when the server is back after a restart: %s', (code) =>
    expect(isPassing(failure(code))).toBe(true),
  )
  it.each(['28P01', '3D000', '53100'])('stays until somebody corrects it: %s', (code) =>
    expect(isPassing(failure(code))).toBe(false),
  )
})
