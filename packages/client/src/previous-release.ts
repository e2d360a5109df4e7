/** Adapts requests to a server of 0.11.0, during a rolling upgrade. The next release deletes this file. */
import { editBetween, SojournError } from '@sojourn/core/internal'
import {
  type ClientRequest,
  editsRequestOf,
  type PendingSave,
  SUBJECT_USE,
  WHOLE_REQUESTS,
  wireOptionsIn,
} from '@sojourn/wire'
import { callNameOf } from './call-errors.js'
import type { Channel } from './channel.js'

const STILL_OLD = "the session's shard still runs on 0.11.0"

/** Returns a request as the channel's server takes it, or the error for one that it has no form of. */
export const adaptToServer = (request: ClientRequest, channel: Channel): ClientRequest | SojournError => {
  if (request.type === 'create' && !channel.can(SUBJECT_USE))
    return { ...request, options: { ...request.options, lacksSubject: undefined } }
  if (channel.can(WHOLE_REQUESTS)) return request
  const options = wireOptionsIn(request)
  if (options.isDefaultLevel)
    return adaptToServer({ ...request, options: { ...options, isDefaultLevel: undefined } } as ClientRequest, channel)
  if (request.type === 'open') return { ...request, type: 'get', watch: false }
  if (request.type === 'replacedBy' || options.uses?.precedesLogin)
    return new SojournError('LINK_VERSION', `${callNameOf(request)}: ${STILL_OLD}`)
  if (request.type === 'save') return adaptSave(request, channel)
  if (options.uses === undefined) return request
  return { ...request, options: { ...options, uses: { ...options.uses, isPageView: undefined } } } as ClientRequest
}

/** Turns a `save` into the `replace` that it stands for. That keeps its write id, so it is applied once. */
const adaptSave = (
  { whole, id, number, counters, options }: PendingSave,
  channel: Channel,
): ClientRequest | SojournError => {
  if (whole) {
    const { base, next, isAssigned } = whole
    const edits = editsRequestOf(id, undefined, editBetween(base, next, isAssigned), () => base, undefined).withBase()
    const unlessAfter = options.uses?.readAt
    return adaptToServer({ ...edits, number, counters, options: { ...options, unlessAfter } }, channel)
  }
  // A server passes its client's save on. That client answers SESSION_CHANGED with a new write, which could apply twice.
  return options.writeId?.isRepeated
    ? new SojournError('LINK_VERSION', `replace: its owner was lost, and ${STILL_OLD}`, { mayHaveApplied: true })
    : new SojournError('SESSION_CHANGED', `${STILL_OLD}. Send the save again, with all of its base`)
}
