/** Declares `sojourn events`: `tail` and `replay` read a region's log of events, and `snapshot` seeds a topic. */
import { refuseOption, SojournError, systemClock } from '@sojourn/core/internal'
import { kafkaSink } from '@sojourn/events'
import { decodeBackup, stateEventsOf } from '@sojourn/server/parts'
import { rethrowBackupFailure } from '../backup/backup.js'
import { EXIT } from '../exit-codes.js'
import { QUIET_FLAG, textFlag } from '../flags/flags.js'
import { adminCommand } from './admin-command.js'
import type { CommandGroup } from './command.js'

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

/** Takes a backup stream, and sends each record as a `state` event. */
const snapshot = adminCommand({
  name: 'snapshot',
  about: 'Copy all sessions into a compacted Kafka topic',
  flags: {
    sink: textFlag(
      { about: 'The topic. It gets all session data unencrypted, also from an encrypted region' },
      '<url>',
    ),
    ...QUIET_FLAG,
  },
  example: {
    line: 'sojourn events snapshot --sink kafka://broker:9092/session-state',
    does: '`sojourn restore --from` can create a region from the topic',
  },
  async run({ flags, out }, [client]) {
    const url = flags.sink ?? refuseOption('sink', 'give --sink kafka://broker:9092/topic')
    const sink = kafkaSink({ url, records: true })
    const { region } = await client.ask('status', {})
    const progress = out.progress()
    const counts = { live: 0, expired: 0, ended: 0 }
    const summary = () => `${counts.live} live sessions, ${counts.expired} expired ones and ${counts.ended} ends`
    try {
      await sink.open({ region, clock: systemClock })
      const { header, rows } = await decodeBackup(await client.askRaw('backup', { seal: 'none' }))
      for await (const batch of rows) {
        const events = stateEventsOf(batch, header)
        const [rejected] = (await sink.send(events)) ?? []
        if (rejected) throw new SojournError('SINK_FAILED', `the snapshot is incomplete: ${rejected.reason}`)
        for (const { data } of events) counts[data.state!]++
        progress.report(summary)
      }
    } catch (error) {
      await rethrowBackupFailure(client, error)
    } finally {
      progress.end()
      await sink.close()
    }
    if (out.isJson) out.json({ region, ...counts })
    else out.text(`copied ${summary()}`)
    return EXIT.ok
  },
})

export const events: CommandGroup = {
  name: 'events',
  about: 'Watch and replay session events',
  commands: [tail, replay, snapshot],
}
