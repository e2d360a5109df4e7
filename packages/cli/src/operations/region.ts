/**
 * Implements `sojourn region add` and `remove`. One region changes the member list, and the command prints which other
 * regions know of the change.
 */
import { isSojournError, messageOf, SojournError } from '@sojourn/core/internal'
import type { AdminRequest, NotifyResult } from '@sojourn/wire'
import type { AdminClient } from '../admin/admin-client.js'
import { EXIT } from '../exit-codes.js'
import type { Output } from '../terminal/output.js'
import { formatTable } from '../terminal/table.js'

const NOTICE_TEXTS: { readonly [notice in NotifyResult]: string } = {
  notified: 'knows',
  unreachable: 'cannot be reached, and learns of the change as soon as it is linked',
  refused: 'refused the change, and its log says why',
  'dials this region': 'dials this region, and learns of the change then',
}

const START_FIRST_HINT =
  'Start the new region first, or add it with --force: from then on it counts in majorities, also while it is down'

export const changeRegions = async (
  client: AdminClient,
  request: AdminRequest<'members'>,
  out: Output,
): Promise<number> => {
  const answer = await client.ask('members', request).catch((error: unknown) => {
    // `option` is `url` if the new region did not answer, and unset if the server itself is unavailable.
    if (isSojournError(error, 'UNAVAILABLE') && error.option === 'url')
      throw new SojournError('UNAVAILABLE', `${messageOf(error)}. ${START_FIRST_HINT}`, { cause: error })
    // An older server rejects the field `check`, so retry without it.
    if (request.call !== 'add' || !request.check || !isSojournError(error, 'INVALID_OPTION') || error.option)
      throw error
    const { check: _, ...unchecked } = request
    return client.ask('members', unchecked)
  })
  if (out.isJson) out.json(answer)
  else {
    const { changed, members, notified } = answer
    const rows = members.map(({ region, url }) => [
      region,
      url ?? undefined,
      notified[region] && NOTICE_TEXTS[notified[region]],
    ])
    if (!changed) out.text(`${JSON.stringify(request.region)} is not a region here`)
    out.text(formatTable(['REGION', 'ADDRESS', 'NEWS'], rows))
  }
  return answer.changed ? EXIT.ok : EXIT.negative
}
