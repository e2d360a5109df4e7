/**
 * Saves the session of a Next.js request after its response, and again after the app's own `after` tasks.
 *
 * Next.js starts all tasks together, so one of ours cannot simply come last, and it has no public hook for their end.
 * This file therefore reads the queue of the request's tasks. If a version of Next.js has none, it says so.
 */
import { type MiddlewareCarrier, pendingSaves, warnNoLateSave, warnNoSaveInAfter } from '@sojourn/middleware'

/** `after` of `next/server`. */
export type After = (task: Promise<unknown> | (() => unknown)) => void

/** The object in which Next.js keeps the tasks of one request. */
interface AfterContext {
  after(task: unknown, ...rest: unknown[]): void
  /** The tasks that are functions. */
  readonly callbackQueue?: { onIdle?(): Promise<void> }
}

/** Sojourn's own `after` tasks. They wait for a save, so a save that waited for them would deadlock. */
const ownTasks = new WeakSet<object>()

/** Makes Next.js wait for a promise of Sojourn's. */
export const keepRunningFor = (after: After, task: Promise<unknown>): void => {
  ownTasks.add(task)
  after(task)
}

const findAfterContext = async (): Promise<AfterContext | undefined> => {
  try {
    // @ts-expect-error: the app installs `next`, and this package does not.
    const { workAsyncStorage } = await import('next/dist/server/app-render/work-async-storage.external.js')
    return workAsyncStorage.getStore()?.afterContext
  } catch {
    return undefined
  }
}

/** Follows the tasks of this request. The result resolves when all have ended, also those that they have started. */
export const followAppTasks = async (): Promise<() => Promise<void>> => {
  const context = await findAfterContext()
  const queue = context?.callbackQueue
  if (!context?.after || !queue?.onIdle) return async () => warnNoSaveInAfter()
  const promises: unknown[] = []
  const { after } = context
  context.after = (task, ...rest) => {
    if (typeof task !== 'function' && !ownTasks.has(task as object)) promises.push(task)
    after.call(context, task, ...rest)
  }
  return async () => {
    do {
      for (const promise of promises.splice(0)) await Promise.resolve(promise).catch(() => {})
      await queue.onIdle!()
    } while (promises.length > 0)
  }
}

/** Saves the changes for which the app has not called `save`, and releases the lock. */
export const saveAfterResponse = (after: After, carrier: MiddlewareCarrier, appTasks: () => Promise<void>): void => {
  const save = async () => {
    try {
      await carrier.close(undefined, true)
    } finally {
      await carrier.leave()
    }
  }
  let onSaved!: () => void
  const saved = new Promise<void>((resolve) => {
    onSaved = resolve
  })
  try {
    after(() => save().finally(onSaved))
  } catch (error) {
    // Version 15.0 has no `after`, and some hosts do not support it.
    if (carrier.settings.lock) throw error
    warnNoLateSave(error)
    return
  }
  pendingSaves.enter()
  const savedAgain = saved.then(appTasks).then(save)
  keepRunningFor(
    after,
    savedAgain.finally(() => pendingSaves.leave()),
  )
}
