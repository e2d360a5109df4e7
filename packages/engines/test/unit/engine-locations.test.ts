/** Parsing of Redis, MongoDB and Ignite URLs. */
import type { PeerCertificate } from 'node:tls'
import { describe, expect, it } from 'vitest'
// Internal modules: the URL parsers of the engines.
import { parseLocation as ignite } from '../../src/ignite/location.js'
import { parseLocation as mongodb } from '../../src/mongodb/location.js'
import { parseLocation as redis } from '../../src/redis/location.js'

describe('URLs of Redis, MongoDB and Ignite', () => {
  it.each([
    [
      'redis://cache?family=6',
      redis,
      { hosts: [{ host: 'cache', port: 6379 }], database: 0, prefix: 'sojourn:', wait: 0 },
    ],
    [
      'REDIS://:p%2Fw@a:1,[::1]/3?prefix=shop:eu:&wait=1\n',
      redis,
      {
        user: undefined,
        password: 'p/w',
        hosts: [{ port: 1 }, { host: '::1' }],
        database: 3,
        prefix: 'shop:eu:',
        wait: 1,
      },
    ],
    ['valkey://k+ey=@cache/', redis, { user: undefined, password: 'k+ey=' }],
    ['mongodb://a,b', mongodb, { database: 'sojourn', prefix: 'sojourn_' }],
    ['mongodb+srv://app:p@ss@db/shop?prefix=eu_', mongodb, { password: 'p@ss', name: 'MongoDB at db', prefix: 'eu_' }],
    ['ignite://a,b:1/shop', ignite, { hosts: [{ port: 10_800 }, { port: 1 }], cache: 'shop' }],
  ])('an engine extracts its connection settings from a valid URL: %j', (url, parse, parts) => {
    expect(parse(url)).toMatchObject(parts)
  })

  it("an engine accepts a cluster node's certificate if it names a host in the URL, or the node's own address", () => {
    const { tls } = redis('rediss://cache.test')
    const isAccepted = (subjectaltname: string) =>
      tls('10.0.2.7')!.checkServerIdentity!('10.0.2.7', { subjectaltname } as PeerCertificate) === undefined
    expect(['DNS:cache.test', 'IP Address:10.0.2.7', 'DNS:other.test'].map(isAccepted)).toEqual([true, true, false])
  })

  it('the MongoDB engine passes URL parameters on to the driver, except those that it sets itself', () => {
    const own = 'prefix=eu_&minPoolSize=10&readpreference=secondary&readPreferenceTags=dc:eu&maxStalenessSeconds=90&w=0'
    const location = mongodb(`mongodb+srv://app:p@ss@db/shop?${own}&appName=shop`)
    expect(location.urlFor(location)).toBe('mongodb+srv://app:p%40ss@db/shop?appName=shop')
  })

  it.each([
    ['redis://:a/secret@cache', redis, /%2F/],
    ['redis://:a?secret@cache', redis, /%3F/],
    ['redis://:secret@cache/shop', redis, /is a number/],
    ['redis://:secret@cache?prefix={eu}', redis, /prefix must be/],
    ['redis://:secret@cache?wait=all', redis, /number of replicas/],
    ['redis://:secret@cache?ca=ca.crt', redis, /rediss:/],
    ['mongodb://app:secret', mongodb, /host:port/],
    ['mongodb://app:secret@db?prefix=$a', mongodb, /prefix must be/],
    ['ignite://app:secret@grid?cache=a', ignite, /"cache".*prefix/],
  ])('an engine rejects a malformed URL without showing its password: %s', (url, parse, says) => {
    expect(() => parse(url)).toThrow(says)
    expect(() => parse(url)).not.toThrow('secret')
  })
})
