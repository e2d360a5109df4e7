/** Classification of PostgreSQL driver errors as transient or permanent. */
import { describe, expect, it } from 'vitest'
// Internal module: the classification of driver errors.
import { isTransient, toStoreError } from '../../src/postgres/failure.js'

const failure = (code: string) => toStoreError(Object.assign(new Error(code), { code }), 'PostgreSQL at db:5432')

describe('PostgreSQL errors', () => {
  it.each(['ECONNREFUSED', 'ENOTFOUND', '57P03'])(
    'a PostgreSQL error counts as transient if a server restart can cause it: %s',
    (code) => expect(isTransient(failure(code))).toBe(true),
  )
  it('a PostgreSQL error counts as transient if another connection has held a lock for too long', () =>
    expect(isTransient(failure('55P03'))).toBe(true))
  it.each(['28P01', '3D000', '42P01', '53100'])(
    'a PostgreSQL error counts as permanent if an operator must correct its cause: %s',
    (code) => expect(isTransient(failure(code))).toBe(false),
  )
})
