/**
 * The saves after a response has begun. A stream can finish, fail, or be cancelled by the client, and the session is
 * compared at each of these ends.
 *
 * However a request ends, its changes are saved, or reported to `onDropped`. Every body is followed, because headers do
 * not tell a stream from a string. A proxy that noticed each write would slow down every read.
 */
import type { ServerResponse } from 'node:http'
import { sleep, systemClock, warnOnce } from '@sojourn/core/internal'
import type { MiddlewareSettings } from '../options.js'

/** Saves the session if it has changed. */
type Save = () => unknown

/**
 * The pauses between the saves after a stream has broken off. Its handler may go on, and gives no sign when it is done.
 */
const PAUSES_AFTER_ABORT_MS = [1_000, 2_000, 4_000, 8_000, 15_000, 30_000]

/** Saves at once, and then the changes of the next minute. No response is left to report a failure. */
export const saveAfterAbort = async (save: Save, report: (error: unknown) => void = console.error): Promise<void> => {
  try {
    await save()
    for (const pauseMs of PAUSES_AFTER_ABORT_MS) {
      await sleep(systemClock, pauseMs)
      await save()
    }
  } catch (error) {
    report(error)
  }
}

/** Returns a body that ends only after a final save of the session, and fails if that save fails. */
export const savingAtEnd = (body: ReadableStream, save: Save): ReadableStream => {
  const reader = body.getReader()
  let isCancelled = false
  const read = () =>
    reader.read().catch((error: unknown) => {
      void saveAfterAbort(save)
      throw error
    })
  const pull = async (controller: ReadableStreamDefaultController) => {
    const { done, value } = await read()
    if (done && !isCancelled) await save()
    if (isCancelled) return
    if (done) controller.close()
    else controller.enqueue(value)
  }
  const cancel = (reason: unknown) => {
    isCancelled = true
    const cancelling = reader.cancel(reason)
    void saveAfterAbort(save)
    return cancelling
  }
  return new ReadableStream({ pull, cancel })
}

/** Breaks a response off. Without an error, HTTP/2 would end the stream as if it were complete. */
export const abortResponse = (response: ServerResponse, error: unknown): void =>
  void response.destroy('stream' in response ? (error as Error) : undefined)

/** Reports changes that no save will store. @param whenAndRemedy completes "a handler changed the session" */
export const reportUnsaved = ({ onDropped }: MiddlewareSettings, whenAndRemedy: string): void => {
  warnOnce(
    'SOJOURN_DROPPED_UNSAVED',
    `changes were dropped: a handler changed the session ${whenAndRemedy}. onDropped reports each case`,
  )
  onDropped?.('late')
}

/** Reports that the framework cannot tell us when a response has ended. */
export const warnNoLateSave = (cause: unknown): void =>
  warnOnce('SOJOURN_NO_LATE_SAVE', `changes of a session are lost unless the app calls save(), because of: ${cause}`)

/** Reports that Next.js cannot tell us when the app's tasks have ended. */
export const warnNoSaveInAfter = (): void =>
  warnOnce(
    'SOJOURN_NO_SAVE_IN_AFTER',
    'with this version of Next.js, a change of the session inside after() is lost unless the app calls save()',
  )
