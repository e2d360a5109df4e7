/** The part of the session API that `sessionTokens` needs. Embedded regions and remote clients both provide it. */
import type { Duration } from '@sojourn/core'

/** The fields of a session from which its tokens are made. */
export interface TokenSession {
  /** The secret that opens the session. */
  readonly id: string
  /** The session's public identifier: 32 hex digits that never change. */
  readonly handle: string
  /** Milliseconds since the epoch. */
  readonly expiresAt: number
  /** The user who logged in. */
  readonly subject?: string | undefined
  /** The time and method of the login. */
  readonly auth?: LoginDetails | undefined
}

interface LoginDetails {
  /** Milliseconds since the epoch. */
  readonly time: number
  readonly acr?: string | undefined
  readonly amr?: readonly string[] | undefined
}

export interface TokenSessions<S extends TokenSession = TokenSession> {
  get(id: string, options?: object): Promise<S | undefined>
  rotate(id: string, options: { readonly grace?: Duration }): Promise<S>
  /** Returns true if a session with this handle is live in this region. It does not contact other regions. */
  isLive(handle: string): Promise<boolean>
  /** Returns the store's time in milliseconds since the epoch. Without it, this machine's clock is used. */
  now?(): number | undefined
}
