/** Preact hooks that the console's pages share, for DOM events, background work and forms. */
import { useEffect, useReducer, useRef, useState } from 'preact/hooks'

/** Re-renders the component whenever the target emits the event. */
export const useRenderOn = (target: EventTarget, type: string): void => {
  const [, render] = useReducer<number, unknown>((count) => count + 1, 0)
  useEffect(() => {
    target.addEventListener(type, render)
    return () => target.removeEventListener(type, render)
  }, [target, type])
}

/** Runs an effect only while the tab is visible, because all tabs share the browser's six connections to a server. */
export const useWhileVisible = (run: (signal: AbortSignal) => unknown, inputs: readonly unknown[]): void => {
  useRenderOn(document, 'visibilitychange')
  useEffect(() => {
    const controller = new AbortController()
    if (!document.hidden) run(controller.signal)
    return () => controller.abort()
  }, [document.hidden, ...inputs])
}

interface TaskState<T> {
  readonly isBusy?: true
  readonly value?: T
  readonly error?: Error
}

/** Tracks the state of an async task. If several overlap, only the result of the latest is kept. */
export const useTask = <T>(): [TaskState<T>, run: (work: () => Promise<T>) => Promise<void>] => {
  const [state, setState] = useState<TaskState<T>>({})
  const latest = useRef(0)
  const run = async (work: () => Promise<T>) => {
    const own = ++latest.current
    setState({ isBusy: true })
    const next = await work().then(
      (value) => ({ value }),
      (error: Error) => ({ error }),
    )
    if (latest.current === own) setState(next)
  }
  return [state, run]
}

/** Returns a submit handler that passes the form's fields to `use`. */
export const onFields = (use: (fields: Record<string, string>) => unknown) => (event: Event) => {
  event.preventDefault()
  use(Object.fromEntries(new FormData(event.target as HTMLFormElement)) as Record<string, string>)
}
