/** Lists the admin routes that the web console may call, below `/console/api`, after an operator has signed in. */
import type { AdminCall } from './admin.js'

/** `session` is left out on purpose, because it takes secret ids and returns all session data. */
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
