/** The sink that writes events to standard output. */
import { type EventSink, SINK_OPTIONS, SojournError, settingsReader } from '@sojourn/core/internal'
import { sinkOf } from './destination.js'
import { jsonLines } from './json-lines.js'
import type { SinkOptions } from './options.generated.js'

/**
 * Writes one event per line, for a log collector. An event counts as delivered once the operating system accepts it.
 * @example stdoutSink({ types: ['ended'] })
 * @throws INVALID_OPTION
 */
export const stdoutSink = (options: SinkOptions = {}): EventSink =>
  sinkOf('stdout', 'standard output', settingsReader(SINK_OPTIONS, 'stdoutSink')(options), async (destination) => {
    const { stdout } = process
    // Without a listener, a closed pipe would crash the process. The write reports the error.
    const ignore = (): void => {}
    destination.addResource(stdout.on('error', ignore), () => stdout.off('error', ignore))
    return async (events) => {
      // A write cannot be cancelled, so repeated batches would pile up in memory.
      if (stdout.writableNeedDrain) throw new SojournError('SINK_FAILED', 'the reader has not taken earlier lines yet')
      const error = await new Promise((written) => stdout.write(jsonLines(events), written))
      if (error) throw error
    }
  })
