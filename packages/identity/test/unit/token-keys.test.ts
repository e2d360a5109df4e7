/** The key formats and algorithms that session tokens and logout tokens accept. */
import { createPublicKey, generateKeyPairSync, KeyObject } from 'node:crypto'
import {
  type Jwks,
  type KeyHalf,
  logoutTokens,
  sessionTokens,
  type TokenAlgorithm,
  type TokenKey,
  type TokenSessions,
} from '@sojourn/identity'
import { exportPKCS8, exportSPKI, generateKeyPair } from 'jose'
import { describe, expect, it, vi } from 'vitest'
import { CLIENT_ID, logoutClaims, logoutToken, PROVIDER, publicJwk } from '#support/logins/logouts.js'
import { AUDIENCE, ISSUER, newKey } from '#support/logins/tokens.js'

const ALGORITHMS: readonly TokenAlgorithm[] = [
  'EdDSA',
  'Ed25519',
  'ES256',
  'ES384',
  'ES512',
  'RS256',
  'RS384',
  'RS512',
  'PS256',
  'PS384',
  'PS512',
]
const rsa = newKey('rsa', 'RS256').privateKey
const keyFor = (alg: TokenAlgorithm) => (/^[RP]S/.test(alg) ? { kid: 'a', alg, privateKey: rsa } : newKey('a', alg))

const sessions: TokenSessions = {
  get: async (id) => ({ id, handle: '0a'.repeat(16), expiresAt: Date.now() + 60_000, subject: 'ada' }),
  rotate: async () => Promise.reject(new Error('not asked for')),
  isLive: async () => true,
}
const tokensOf = (keys: readonly TokenKey[], active: string | null = 'a') =>
  sessionTokens({ sessions, issuer: ISSUER, audience: AUDIENCE, keys: { active, keys } })
const refusalOf = (key: TokenKey): string => {
  try {
    tokensOf([key], null)
    return 'taken'
  } catch (error) {
    expect(error).toMatchObject({ code: 'INVALID_OPTION' })
    return String(error)
  }
}

const logsOut = async (keys: Jwks, key: ReturnType<typeof newKey>, options = {}, header = {}) => {
  const logouts = logoutTokens({ issuer: PROVIDER, audience: CLIENT_ID, keys, ...options })
  return (await logouts.verify(await logoutToken(key, logoutClaims(Date.now()), header))).sub
}

describe('signature algorithms', () => {
  it.each(ALGORITHMS)('the algorithm %s works for both session tokens and logout tokens', async (alg) => {
    const key = keyFor(alg)
    const tokens = tokensOf([key])
    expect(await tokens.verify(await tokens.issue('id'))).toMatchObject({ sub: 'ada' })
    expect(await logsOut({ keys: [publicJwk(key)] }, key)).toBe('ada')
  })

  it('the algorithm names Ed25519 and EdDSA are interchangeable', async () => {
    const { privateKey } = newKey('a')
    const [older, newer] = (['EdDSA', 'Ed25519'] as const).map((alg) => ({ kid: 'a', alg, privateKey }))
    for (const [one, other] of [
      [older!, newer!],
      [newer!, older!],
    ] as const) {
      const token = await tokensOf([one]).issue('id')
      expect(await tokensOf([other]).verify(token)).toMatchObject({ sub: 'ada' })
      expect(await logsOut({ keys: [publicJwk(one)] }, other, { algorithms: [one.alg] })).toBe('ada')
    }
  })
})

describe("a provider's key set", () => {
  const key = newKey('a')

  it("a provider's key set may contain duplicates, and up to 256 keys", async () => {
    const many = Array.from({ length: 254 }, (_, index) => publicJwk(key, { kid: `other-${index}` }))
    expect(await logsOut({ keys: [publicJwk(key), publicJwk(key), ...many] }, key)).toBe('ada')
    expect(await logsOut({ keys: [publicJwk(key), ...many] }, key, {}, { kid: undefined })).toBe('ada')
    const tooMany = { keys: [...many, ...many] }
    await expect(logsOut(tooMany, key)).rejects.toThrow(/at most 256 keys/)
  })

  it('a logout token is rejected if its kid matches two different keys of the provider', async () => {
    const keys = { keys: [publicJwk(key), publicJwk(newKey('a'))] }
    await expect(logsOut(keys, key)).rejects.toMatchObject({ reason: 'key' })
  })
})

describe('signing keys', () => {
  it('a signing key may be a CryptoKey, PEM text, or the bytes of a PEM file', async () => {
    const pair = await generateKeyPair('ES256', { extractable: true })
    const closed = await generateKeyPair('ES256')
    const pem = await exportPKCS8(pair.privateKey)
    const sec1 = (await import('node:crypto')).createPrivateKey(pem).export({ type: 'sec1', format: 'pem' }).toString()
    const parameters = '-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n'
    const halves: readonly (readonly [privateKey: KeyHalf, publicKey: KeyHalf])[] = [
      [pair.privateKey, pair.publicKey],
      [closed.privateKey, closed.publicKey],
      [pem, await exportSPKI(pair.publicKey)],
      [pem.replaceAll('\n', '\\n'), pair.publicKey],
      [pem.replaceAll('\n', ' '), pair.publicKey],
      [pem.replaceAll(/^/gm, '  '), pair.publicKey],
      [Buffer.from(pem), Buffer.from(await exportSPKI(pair.publicKey))],
      [parameters + sec1, pair.publicKey],
    ]
    for (const [privateKey, publicKey] of halves) {
      const signing = tokensOf([{ kid: 'a', alg: 'ES256', privateKey }])
      const token = await signing.issue('id')
      expect(await tokensOf([{ kid: 'a', alg: 'ES256', publicKey }], null).verify(token)).toMatchObject({ sub: 'ada' })
      expect(signing.jwks().keys[0]).toMatchObject({ kty: 'EC', crv: 'P-256' })
      expect(signing.jwks().keys[0]).not.toHaveProperty('d')
    }
  })

  it('an unusable key is rejected with an error that says what it is and what to do', async () => {
    const { privateKey } = generateKeyPairSync('ed25519')
    const encrypted = { type: 'pkcs8', format: 'pem', cipher: 'aes-256-cbc', passphrase: 'p' } as const
    const pem = privateKey.export({ type: 'pkcs8', format: 'pem' }).toString()
    const spki = createPublicKey(privateKey).export({ type: 'spki', format: 'pem' }).toString()
    const certificate = '-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n'
    const pair = await generateKeyPair('EdDSA')
    const oaep = await generateKeyPair('RSA-OAEP')
    const cases: readonly (readonly [key: Omit<TokenKey, 'kid'>, why: RegExp])[] = [
      [{ privateKey: privateKey.export(encrypted).toString() }, /is encrypted; decrypt it with `openssl pkey/],
      [{ publicKey: certificate }, /is a certificate; give its key, which `openssl x509/],
      [{ privateKey: spki }, /is the other half of a key; give a private key/],
      [{ publicKey: pem }, /is the other half of a key; give a public key/],
      [{ privateKey: 'secret' }, /is text without a PEM block/],
      [{ privateKey: pem.slice(0, 40) }, /cannot be read/],
      [{ privateKey: pair.publicKey }, /is a public CryptoKey; give a private key/],
      [{ alg: 'RS256', privateKey: oaep.privateKey }, /may not be used for signatures/],
      [{ alg: 'ES256', privateKey: pair.privateKey }, /does not fit ES256; give a P-256 key, or the alg of this key/],
    ]
    for (const [key, why] of cases) expect(refusalOf({ kid: 'a', ...key })).toMatch(why)
  })

  it('a non-extractable CryptoKey is rejected with advice if the runtime cannot derive its public key', async () => {
    const { privateKey } = await generateKeyPair('EdDSA')
    const from = vi.spyOn(KeyObject, 'from').mockImplementation(() => {
      throw new TypeError('not extractable')
    })
    expect(refusalOf({ kid: 'a', privateKey })).toMatch(/generate it with { extractable: true }/)
    from.mockRestore()
  })
})
