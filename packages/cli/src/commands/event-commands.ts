/** Declares `sojourn events tail` and `replay`, which read a region's log of session events. */
import { textFlag } from '../flags/flags.js'
import { adminCommand } from './admin-command.js'
import type { CommandGroup } from './command.js'
import { snapshot } from './snapshot-command.js'

const FROM_HELP = 'The position of an event, a time such as 2026-12-24T18:00:00Z, a duration ago such as 15m, or start'
const TYPES_FLAG = {
  types: textFlag({ about: 'Only these types, separated by commas, such as ended,expired' }, '<types>'),
}

const tail = adminCommand({
  name: 'tail',
  about: 'Show events as they happen',
  flags: { from: textFlag({ about: FROM_HELP, default: 'now' }, '<position|time>'), ...TYPES_FLAG },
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
    from: textFlag({ about: FROM_HELP }, '<position|time>'),
    sink: textFlag(
      { about: "The name of one of the server's sinks, or the URL of another (default: standard output)" },
      '<name|url>',
    ),
    ...TYPES_FLAG,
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

export const events: CommandGroup = {
  name: 'events',
  about: 'Watch and replay the events of sessions',
  commands: [tail, replay, snapshot],
}
