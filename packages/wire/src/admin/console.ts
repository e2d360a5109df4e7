/** The part of the admin API that a browser reaches below `/console/api` after signing in. */
import type { AdminCall } from './admin.js'

/** `session` is missing on purpose: it takes ids and shows all data. */
export const CONSOLE_CALLS = [
  'live',
  'events',
  'history',
  'sessions',
  'recent',
  'inspect',
  'end',
  'receipt',
  'verify',
  'backup',
  'members',
] as const satisfies readonly AdminCall[]

export type ConsoleCall = (typeof CONSOLE_CALLS)[number]

/** The token with which a browser has signed in, and the region that answers. */
export interface ConsoleUser {
  readonly name: string
  readonly scope: 'read' | 'write' | 'admin'
  readonly region: string
}
