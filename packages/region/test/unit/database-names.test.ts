/** The names of databases in the progress of a move and in errors. */
import { expect, test } from 'vitest'
import { databaseNameOf } from '../../src/engines.js'

test.each([
  [
    'postgres://app:hidden@db1,db2/shop?password=hidden&prefix=eu_&schema=s',
    'the postgres database shop (schema s, prefix eu_)',
  ],
  [['redis://:hidden@one/3', 'redis://two/4'], 'the redis database 3'],
  ['mongodb://one?prefix=eu_', 'the mongodb database (prefix eu_)'],
  ['postgres://app:hid/den@db/shop', 'the postgres database'],
  ['postgres://app:hid?prefix=den&x@db/shop', 'the postgres database'],
  ['./data/eu', undefined],
])('error messages name a database without its password: %s', (location, name) => {
  expect(databaseNameOf(location)).toBe(name)
})
