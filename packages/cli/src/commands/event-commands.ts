/** Declares `sojourn events tail` and `replay`, which read a region's log of session events. */
import { textFlag } from '../flags/flags.js'
import { adminCommand } from './admin-command.js'
import type { CommandGroup } from './command.js'
import { snapshot } from './snapshot-command.js'

const FROM_HELP = 'Where to begin: an event position, a time such as 2026-12-24T18:00:00Z, an age such as 15m, or start'
const TYPES_FLAG = {
  types: textFlag({ about: 'Only these types, separated by commas, such as ended,expired' }, '<types>'),
}

const tail = adminCommand({
  name: 'tail',
  about: 'Show events as they happen',
  flags: { from: textFlag({ about: FROM_HELP, default: 'now' }, '<position|time>'), ...TYPES_FLAG },
  example: {
    line: 'sojourn events tail --types elevated,ended',
    does: 'Print a line for each login and each ended session',
  },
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
      { about: "The name of one of the server's sinks, or a sink URL (default: standard output)" },
      '<name|url>',
    ),
    ...TYPES_FLAG,
  },
  example: {
    line: 'sojourn events replay --from 2h --sink kafka',
    does: 'Resend the last two hours of events, with their original ids, to the sink named kafka',
  },
  async run({ flags, out }, [client]) {
    const { replayEvents } = await import('../operations/events.js')
    return replayEvents(client, flags, out)
  },
})

export const events: CommandGroup = {
  name: 'events',
  about: 'Watch and replay session events',
  commands: [tail, replay, snapshot],
}
