/** Greets a client that the server has accepted. */
import type { SessionApi } from '@sojourn/core/internal'
import type { Agreement, Welcome } from '@sojourn/wire'
import type { ConnectionHost } from './connection-host.js'

/** @param resumes the highest request number that the server knows of this client */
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
