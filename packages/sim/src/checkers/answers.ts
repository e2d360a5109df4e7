/**
 * Checks that every answer of a client is one that the server gave to the same call [NET-1]. It matches each client
 * call with the replica calls that the server recorded, by session, time and written data.
 */
import { violation } from '../world/expectations.js'
import type { Checker, Operation, Service } from '../world/history.js'
import { shownOf } from '../world/shown.js'

/** The replica calls that each kind of client call may cause. */
const BECOMES: { readonly [kind: string]: readonly string[] } = {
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
const FAULTS: ReadonlySet<string> = new Set(['FRAME_UNEXPECTED', 'FRAME_INVALID', 'LINK_VERSION', 'TOKEN_REFUSED'])

export const answers: Checker = function* ({ operations, clients }) {
  if (clients === undefined) return
  const byPlace = new Map<string, Service[]>()
  for (const service of clients.services) {
    const place = placeOf(service.region, service.incarnation, service.id)
    byPlace.set(place, [...(byPlace.get(place) ?? []), service])
  }
  for (const op of operations) {
    if (op.app === undefined) continue
    if (op.code !== undefined && FAULTS.has(op.code))
      yield violation('NET-1', `${op.kind} of ${op.app} at ${op.invokedAt.toFixed(0)} ms came to ${op.code}`)
    if (op.seen === undefined || op.isCached) continue
    const shown = shownOf(op.seen)
    const given = byPlace.get(placeOf(op.region, op.incarnation, op.usedId ?? op.madeId)) ?? []
    if (!given.some((service) => isAnswerTo(service, op) && service.shown === shown))
      yield violation(
        'NET-1',
        `${op.kind} ${op.session.name} of ${op.app} at ${op.invokedAt.toFixed(0)} ms shows ${shown}, which ${op.region} did not answer`,
      )
  }
}

const placeOf = (region: string, incarnation: number, id: string | undefined): string =>
  `${region} ${incarnation} ${id}`

const isAnswerTo = ({ kind, n, until }: Service, op: Operation): boolean =>
  BECOMES[op.kind]!.includes(kind) &&
  until !== undefined &&
  until >= op.invokedAt &&
  until <= op.returnedAt! &&
  (n === undefined || op.kind === 'get' || n === (op.kind === 'increment' ? op.by : op.n))
