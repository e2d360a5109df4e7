/** The sink that writes events to standard output. */
import { type EventSink, SINK_OPTIONS, SojournError, settingsReader } from '@sojourn/core/internal'
import { createSink } from './destination.js'
import { jsonLines } from './json-lines.js'
import type { SinkOptions } from './options.generated.js'

/**
 * Writes one event per line, for a log collector. An event counts as delivered once the operating system accepts it.
 * @example stdoutSink({ types: ['ended'] })
 * @throws INVALID_OPTION
 */
export const stdoutSink = (options: SinkOptions = {}): EventSink =>
  createSink('stdout', 'standard output', settingsReader(SINK_OPTIONS, 'stdoutSink')(options), async (destination) => {
    const { stdout } = process
    // Without a listener, a closed pipe would crash the process. The write reports the error.
    const ignore = (): void => {}
    destination.addResource(stdout.on('error', ignore), () => stdout.off('error', ignore))
    return async (events) => {
      // A write cannot be cancelled, so retried batches would pile up in memory while the reader is stuck.
      if (stdout.writableNeedDrain) throw new SojournError('SINK_FAILED', 'the reader has not taken earlier lines yet')
      const error = await new Promise((resolve) => stdout.write(jsonLines(events), resolve))
      if (error) throw error
    }
  })
