/** Parsing of PostgreSQL URLs and of libpq's environment variables. */
import { describe, expect, it, onTestFinished, vi } from 'vitest'
// Internal module: the engine's URL parser.
import { describeServers, parseLocation } from '../../src/postgres/location.js'

describe('PostgreSQL URLs', () => {
  it('the PostgreSQL engine reads hosts, credentials, database, schema and TLS settings from its URL', () => {
    expect(parseLocation('postgresql://app:p%40ss%2Fw%3Aord@db.example.net:5433/shop%20eu')).toMatchObject({
      hosts: [{ host: 'db.example.net', port: 5433 }],
      user: 'app',
      password: 'p@ss/w:ord',
      database: 'shop eu',
      schema: undefined,
      prefix: 'sojourn_',
    })
    expect(parseLocation('postgres://app:a:b@db/shop').password).toBe('a:b')
    const parameters = '?sslmode=verify-full&sslrootcert=%2Fetc%2Fca.crt&schema=My%20App&prefix=eu_&application_name=a'
    expect(parseLocation(`postgres://db/shop${parameters}`)).toMatchObject({
      sslmode: 'verify-full',
      sslrootcert: '/etc/ca.crt',
      schema: 'My App',
      prefix: 'eu_',
      applicationName: 'a',
    })
  })

  it('the PostgreSQL engine accepts the URL parameters that psql and apps commonly use', () => {
    const others = 'target_session_attrs=read-write&keepalives_idle=30&connection_limit=1&gssencmode=disable'
    const used = 'user=app&password=pw&dbname=shop&options=endpoint%3Da&connect_timeout=7&pgbouncer=true&connections=1'
    expect(parseLocation(`postgres://db?${others}&${used}&sslrootcert=system`)).toMatchObject({
      ...{ user: 'app', password: 'pw', database: 'shop', options: 'endpoint=a', connectTimeoutMs: 7_000 },
      ...{ isPooled: true, connections: 1, sslmode: 'verify-full', sslrootcert: undefined },
    })
  })

  const withVariable = (setting: string, url = 'postgres://db') => {
    vi.stubEnv(...(setting.split('=') as [string, string]))
    onTestFinished(() => void vi.unstubAllEnvs())
    return parseLocation(url)
  }

  it.each([
    ['PGREQUIRESSL=1', '', { sslmode: 'require' }],
    ['PGREQUIRESSL=0', '', { sslmode: 'prefer' }],
    ['PGREQUIRESSL=1', 'sslmode=disable', { sslmode: 'disable' }],
    ['PGREQUIREAUTH=md5,none', '', { authMethods: ['md5', 'none'] }],
    ['PGREQUIREAUTH=!password,!md5,!none', '', { authMethods: ['scram-sha-256', 'gss', 'sspi', 'oauth'] }],
    ['PGREQUIREAUTH=md5', 'require_auth=', { authMethods: undefined }],
    ['PGGSSENCMODE=require', 'gssencmode=disable', { sslmode: 'prefer' }],
    ['PGREQUIREPEER=postgres', '', { hosts: [{ host: 'db' }] }],
    ['PGSSLMAXPROTOCOLVERSION=TLSv1.2', '', { maxVersion: 'TLSv1.2' }],
    ['PGAPPNAME=shop', '', { applicationName: 'shop' }],
    ['PGCONNECT_TIMEOUT=3', '', { connectTimeoutMs: 3_000 }],
    ['PGCONNECT_TIMEOUT=-1', '', { connectTimeoutMs: undefined }],
  ])(
    'the PostgreSQL engine combines environment variables with URL parameters: %s with ?%s',
    (setting, query, expected) => {
      expect(withVariable(setting, `postgres://db?${query}`)).toMatchObject(expected)
    },
  )

  it.each([
    'PGGSSENCMODE=require',
    'PGSSLCERTMODE=require',
    'PGREQUIREPEER=postgres',
    'PGREQUIREAUTH=scram',
    'PGREQUIREAUTH=md5,!none',
    'PGREQUIREAUTH=!md5,none',
    'PGCONNECT_TIMEOUT=3s',
  ])('the PostgreSQL engine rejects %s with an error that names the variable', (setting) => {
    expect(() => withVariable(setting, 'postgres:///shop?host=/run/postgresql')).toThrow(setting.split('=')[0])
  })

  it('a PostgreSQL URL can list several hosts, before its path or as parameters', () => {
    const hosts = (url: string) => parseLocation(url).hosts.map(({ host, port }) => `${host} ${port}`)
    expect(hosts('postgres://app:x@a:1,b,[::1]:3/shop')).toEqual(['a 1', 'b 5432', '::1 3'])
    expect(hosts('postgres://app@%2Frun%2Fpostgresql:5433/shop')).toEqual(['/run/postgresql 5433'])
    expect(hosts('postgres:///shop?host=/run/postgresql')).toEqual(['/run/postgresql 5432'])
    expect(hosts('postgres:///shop?host=a,b&port=1,2')).toEqual(['a 1', 'b 2'])
    expect(hosts('postgres:///shop?host=a,b&port=1')).toEqual(['a 1', 'b 1'])
    expect(describeServers(parseLocation('postgres://app:secret@a:1,b:2/shop'))).toBe('PostgreSQL at a:1, b:2')
  })

  it.each([
    ['postgres://app:secret/word@db/shop', /%2F/],
    ['postgres://app:secret%zz@db/shop', /"%25"/],
    ['postgres://app:secret@db:port/shop', /\[IPv6 address\]:port/],
    ['postgres://app:secret@db:99999/shop', /1 to 65535/],
    ['postgres://app:secret@db/shop?sslmode=on', /disable, allow, prefer, require/],
    ['postgres://app:secret@db/shop?sslmode=verify-ca', /needs sslrootcert/],
    ['postgres://app:secret@db/shop?sslmode=require&sslrootcert=system', /needs sslmode=verify-full/],
    ['postgres://app:secret@db/shop?sslmode=prefer&ssl=true', /asks for TLS/],
    ['postgres://app:secret@db/shop?gssencmode=require', /gssencmode/],
    ['postgres://app:secret@db/shop?prefix=a-b', /a-z, 0-9/],
    ['postgres://app:secret@db/shop?schema=', /1 to 63 bytes/],
    ['postgres://app:secret@db/shop?max=3', /"max".*prefix/],
    ['mysql://app:secret@db/shop', /postgres:\/\//],
  ])('the PostgreSQL engine rejects a malformed URL without showing its password: %s', (url, says) => {
    let error: unknown
    try {
      parseLocation(url)
    } catch (thrown) {
      error = thrown
    }
    expect(error).toMatchObject({ code: 'INVALID_OPTION', option: 'location', message: expect.stringMatching(says) })
    expect(String(error)).not.toContain('secret')
  })
})
