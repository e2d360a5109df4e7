/**
 * Notices that a write was repeated, which no answer says. If this misses a retry, the check of linearizability fails:
 * it cannot pass by mistake.
 */
import { appendFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { Client } from '@sojourn/client'
import { Call, type SessionApi, sessionKey } from '@sojourn/core/internal'

/** In a run with clients: a directory in which servers add a byte to a session's file whenever they repeat its write. */
const { NEMESIS_RETRIES } = process.env
const retriesByKey = new Map<string, number>()

const withOptions = Call.prototype.with
Call.prototype.with = function (...added) {
  const call = withOptions.apply(this, added)
  if (!call.context.writeId?.isRepeated) return call
  if (NEMESIS_RETRIES) appendFileSync(join(NEMESIS_RETRIES, call.key!), '.')
  else retriesByKey.set(call.key!, (retriesByKey.get(call.key!) ?? 0) + 1)
  return call
}

/** Returns a number that grows whenever a write of this session may have been repeated. */
export const retriesOf = (sessions: SessionApi, id: string): number => {
  if (!(sessions instanceof Client)) return retriesByKey.get(sessionKey(id)) ?? 0
  const byServers = statSync(join(NEMESIS_RETRIES!, sessionKey(id)), { throwIfNoEntry: false })?.size ?? 0
  return byServers + sessions.status().totals.repeated
}
