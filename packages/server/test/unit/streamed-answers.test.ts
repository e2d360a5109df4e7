/** Errors in the admin API's streamed responses. */
import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { finished } from 'node:stream/promises'
import { systemClock } from '@sojourn/core/internal'
import { expect, it } from 'vitest'
import { answerEvents } from '../../src/admin/answers.js'

const streamOf = (events: AsyncIterable<{ data: unknown }>, errors: unknown[]) => {
  const answer = answerEvents(events, { clock: systemClock, checkAccess() {}, onError: (error) => errors.push(error) })
  return Readable.from((answer as { stream: AsyncIterable<Uint8Array> }).stream)
}

it('a caller that leaves an event stream, as a browser does at a reload, causes no error report', async () => {
  const errors: unknown[] = []
  const endless = async function* () {
    for (;;) yield { data: 1 }
  }
  const stream = streamOf(endless(), errors)
  stream.on('data', (chunk) => String(chunk).includes('data:') && stream.destroy(new Error('Premature close')))
  await expect(finished(stream)).rejects.toThrow('Premature close')
  expect(errors).toEqual([])
})

it('an error of the source is reported, and is the last event of its stream', async () => {
  const errors: unknown[] = []
  const failing = async function* () {
    yield { data: 1 }
    throw new Error('broken')
  }
  expect(await text(streamOf(failing(), errors))).toMatch(/data: 1\n\nevent: failed\ndata: .*"BUG".*\n\n$/)
  expect(errors).toEqual([new Error('broken')])
})
