/** Adapts requests to a server of 0.11.0, during a rolling upgrade. The next release deletes this file. */
import { SojournError } from '@sojourn/core/internal'
import { type ClientRequest, SUBJECT_USE, WHOLE_REQUESTS, wireOptionsIn } from '@sojourn/wire'
import { callNameOf, connectionLostError } from './call-errors.js'
import type { Channel } from './channel.js'

const STILL_OLD = "the session's shard still runs on 0.11.0"

/** Returns a request as the channel's server takes it, or the error for one that it has no form of. */
export const adaptToServer = (request: ClientRequest, channel: Channel): ClientRequest | SojournError => {
  if (request.type === 'create' && !channel.can(SUBJECT_USE))
    return { ...request, options: { ...request.options, lacksSubject: undefined } }
  if (channel.can(WHOLE_REQUESTS)) return request
  if (request.type === 'open') return { ...request, type: 'get', watch: false }
  const options = wireOptionsIn(request)
  if (request.type === 'replacedBy' || options.uses?.precedesLogin)
    return new SojournError('LINK_VERSION', `${callNameOf(request)}: ${STILL_OLD}`)
  // The sender answers SESSION_CHANGED with a `replace`. That may be a new write, so the save must not have applied.
  if (request.type === 'save')
    return options.writeId?.isRepeated
      ? connectionLostError({ request, wasSentElsewhere: true }, `and ${STILL_OLD}`)
      : new SojournError('SESSION_CHANGED', `${STILL_OLD}. Send the save again, with all of its base`)
  if (options.uses === undefined) return request
  return { ...request, options: { ...options, uses: { ...options.uses, isPageView: undefined } } } as ClientRequest
}
