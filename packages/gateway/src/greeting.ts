/** Builds the `welcome` message, which completes a client's handshake and gives it the server's limits. */
import type { SessionApi } from '@sojourn/core/internal'
import type { Agreement, Welcome } from '@sojourn/wire'
import type { ConnectionHost } from './connection-host.js'

/** @param resumes the highest request number received from this client before, if it is reconnecting */
export const welcomeTo = (
  { server, region, limits }: ConnectionHost,
  agreement: Agreement,
  sessions: SessionApi,
  resumes: number | undefined,
): Welcome => ({
  type: 'welcome',
  ...agreement,
  server,
  region,
  resumes,
  maxInFlight: limits.maxInFlight,
  maxFrameBytes: limits.maxFrameBytes,
  atomic: [],
  ...sessions.lifetimes(),
})
