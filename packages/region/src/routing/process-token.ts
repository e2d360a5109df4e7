/** The tokens by which the processes of a region recognise each other. */
import { hash, timingSafeEqual } from 'node:crypto'

export interface ProcessSecrets {
  /** Empty if only the processes can reach the sockets. */
  readonly secret: string
  readonly replica: { readonly acceptedSecret?: string | undefined }
}

export interface ProcessToken {
  /** Shown to the others. */
  readonly own: string
  accepts(shown: string): boolean
}

/** @param use tokens for one use are worthless for another */
export const processToken = (use: 'processes' | 'links', { secret, replica }: ProcessSecrets): ProcessToken => {
  const tokenOf = (each: string) => (secret === '' ? '' : hash('sha256', `${use} ${each}`, 'base64url'))
  const accepted = [secret, replica.acceptedSecret ?? secret].map((each) => Buffer.from(tokenOf(each)))
  return {
    own: tokenOf(secret),
    accepts(shown) {
      const bytes = Buffer.from(shown)
      return accepted.some((token) => token.length === bytes.length && timingSafeEqual(token, bytes))
    },
  }
}
