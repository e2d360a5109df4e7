/**
 * `sojourn events snapshot` copies all session records of a running region into a compacted Kafka topic. It takes a
 * backup stream, and sends each record as a `state` event.
 */
import { refuseOption, SojournError, systemClock } from '@sojourn/core/internal'
import { kafkaSink } from '@sojourn/events'
import { decodeBackup, stateEventsOf } from '@sojourn/server/parts'
import { rethrowBackupFailure } from '../backup/backup.js'
import { EXIT } from '../exit-codes.js'
import { QUIET_FLAG, textFlag } from '../flags/flags.js'
import { adminCommand } from './admin-command.js'

export const snapshot = adminCommand({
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
    const progress = out.progress(flags.quiet)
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
    if (flags.json) out.json({ region, ...counts })
    else out.text(`copied ${summary()}`)
    return EXIT.ok
  },
})
