/**
 * An identity provider for OAuth 2 and for keycloak-connect. It rotates
 * refresh tokens as real ones do: a spent token works for a short while, and afterwards only the latest one does.
 */
import { generateKeyPairSync, sign } from 'node:crypto'
import express from 'express'

// A short key, because the pairs need thousands of signatures.
const { privateKey, publicKey } = generateKeyPairSync('rsa', { modulusLength: 1_024 })

export const claimsOf = (token: string) => JSON.parse(Buffer.from(token.split('.')[1]!, 'base64url').toString())

export class Provider {
  readonly publicKey = publicKey.export({ type: 'spki', format: 'der' }).toString('base64')
  url = ''
  /** The time that the app sees, in seconds. Access tokens last for an hour of it. */
  now = Math.floor(Date.now() / 1_000)
  /** For each login: the number of its latest refresh token, and that of the oldest one that still works. */
  readonly #logins: { latest: number; oldest: number }[] = []

  readonly app = express().post('/{*path}', express.urlencoded(), ({ body }, response) => {
    const used = body.refresh_token && claimsOf(body.refresh_token)
    const login = used ? used.login : this.#logins.push({ latest: 0, oldest: 0 }) - 1
    const tokens = this.#logins[login]!
    if (used && used.serial < tokens.oldest) return void response.sendStatus(400)
    const serial = ++tokens.latest
    response.json({
      access_token: this.#token({ typ: 'Bearer', exp: this.now + 3_600 }),
      id_token: this.#token({ typ: 'ID', exp: this.now + 3_600 }),
      refresh_token: this.#token({ typ: 'Refresh', exp: 2 ** 40, login, serial }),
    })
  })

  /** Lets all access tokens expire, and ends the grace period of spent refresh tokens. */
  passTime(): void {
    this.now += 7_200
    for (const tokens of this.#logins) tokens.oldest = tokens.latest
  }

  #token(claims: object): string {
    const parts = [{ alg: 'RS256' }, { iss: `${this.url}/realms/shop`, aud: 'shop', sub: 'ada', iat: 1, ...claims }]
    const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.')
    return `${signed}.${sign('sha256', Buffer.from(signed), privateKey).toString('base64url')}`
  }
}
