/** Declares `sojourn events tail` and `replay`, which read a region's log of session events. */

import { text } from '../flags/flags.js'
import { adminCommand } from './admin-command.js'
import type { Group } from './command.js'
import { snapshot } from './snapshot-command.js'

const FROM = 'The position of an event, a time such as 2026-12-24T18:00:00Z, a duration ago such as 15m, or start'
const TYPES = { types: text({ about: 'Only these types, separated by commas, such as ended,expired' }, '<types>') }

const tail = adminCommand({
  name: 'tail',
  about: 'Show events as they happen',
  flags: { from: text({ about: FROM, default: 'now' }, '<position|time>'), ...TYPES },
  example: { line: 'sojourn events tail --types elevated,ended', does: 'A line appears for each login and each end' },
  async run({ flags, out }, [client]) {
    const { tailEvents } = await import('../operations/events.js')
    return tailEvents(client, flags, out)
  },
})

const replay = adminCommand({
  name: 'replay',
  about: 'Send past events again',
  flags: {
    from: text({ about: FROM }, '<position|time>'),
    sink: text(
      { about: "The name of one of the server's sinks, or the URL of another (default: standard output)" },
      '<name|url>',
    ),
    ...TYPES,
  },
  example: {
    line: 'sojourn events replay --from 2h --sink kafka',
    does: 'The sink named kafka gets the events of the last two hours again, with the same ids',
  },
  async run({ flags, out }, [client]) {
    const { replayEvents } = await import('../operations/events.js')
    return replayEvents(client, flags, out)
  },
})

export const events: Group = {
  name: 'events',
  about: 'Watch and replay the events of sessions',
  commands: [tail, replay, snapshot],
}
