/**
 * Checks that every answer of a client is one that the server gave to the same call [NET-1]. It matches each client
 * call with the replica calls that the server recorded, by session, time and written data.
 */

import { canonicalText } from '../world/canonical-text.js'
import { violation } from '../world/expectations.js'
import type { Checker, Operation, ServedCall } from '../world/history.js'

/** The replica calls that each kind of client call may cause. */
const REPLICA_CALLS: { readonly [kind: string]: readonly string[] } = {
  create: ['create'],
  get: ['get'],
  set: ['replace'],
  save: ['replace'],
  add: ['replace'],
  drop: ['replace'],
  array: ['replace'],
  increment: ['increment'],
  touch: ['touch'],
  rotate: ['rotate'],
}

/** Protocol errors, which must never occur between our own client and server. */
const PROTOCOL_ERRORS: ReadonlySet<string> = new Set([
  'FRAME_UNEXPECTED',
  'FRAME_INVALID',
  'LINK_VERSION',
  'TOKEN_REFUSED',
])

export const checkAnswers: Checker = function* ({ operations, clients }) {
  if (clients === undefined) return
  const servedCallsByKey = new Map<string, ServedCall[]>()
  for (const servedCall of clients.servedCalls) {
    const key = lookupKeyOf(servedCall.region, servedCall.incarnation, servedCall.id)
    servedCallsByKey.getOrInsert(key, []).push(servedCall)
  }
  for (const op of operations) {
    if (op.app === undefined) continue
    if (op.code !== undefined && PROTOCOL_ERRORS.has(op.code))
      yield violation('NET-1', `${op.kind} of ${op.app} at ${op.invokedAt.toFixed(0)} ms came to ${op.code}`)
    if (op.seen === undefined || op.isCached) continue
    const answerText = canonicalText(op.seen)
    const candidates = servedCallsByKey.get(lookupKeyOf(op.region, op.incarnation, op.usedId ?? op.madeId)) ?? []
    if (!candidates.some((servedCall) => isAnswerTo(servedCall, op) && servedCall.answerText === answerText))
      yield violation(
        'NET-1',
        `${op.kind} ${op.session.name} of ${op.app} at ${op.invokedAt.toFixed(0)} ms shows ${answerText}, which ${op.region} did not answer`,
      )
  }
}

const lookupKeyOf = (region: string, incarnation: number, id: string | undefined): string =>
  `${region} ${incarnation} ${id}`

/** Returns true if a replica call matches a client call in kind, in time, and in the number `n` that marks its data. */
const isAnswerTo = ({ kind, n, until }: ServedCall, op: Operation): boolean =>
  REPLICA_CALLS[op.kind]!.includes(kind) &&
  until !== undefined &&
  until >= op.invokedAt &&
  until <= op.returnedAt! &&
  (n === undefined || op.kind === 'get' || n === (op.kind === 'increment' ? op.by : op.n))
