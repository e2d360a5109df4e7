/** The confirmation dialog for an operator's actions. It shows their errors, and closes when they succeed. */
import type { ComponentChildren } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { onFields, useTask } from '../hooks.js'
import { Failure } from './blocks.js'

export interface Action {
  readonly question: ComponentChildren
  /** Explains the consequences, and may contain form fields. */
  readonly body: ComponentChildren
  /** The label of the submit button. */
  readonly verb: string
  readonly isDestructive?: true
  /** The arguments of the equivalent `sojourn` command. */
  readonly command: string
  /** @param signal aborts when the dialog closes */
  readonly run: (fields: Record<string, string>, signal: AbortSignal) => Promise<void>
}

const Confirm = ({ question, body, verb, isDestructive, command, run, closed }: Action & { closed: () => void }) => {
  const dialog = useRef<HTMLDialogElement>(null)
  const [{ isBusy, error }, start] = useTask<void>()
  const [closing] = useState(() => new AbortController())
  const close = () => dialog.current?.close()
  useLayoutEffect(() => {
    dialog.current!.showModal()
    // After Back, the dialog would be on a hidden page, and still block the visible one.
    addEventListener('popstate', close, { signal: closing.signal })
    return () => closing.abort()
  }, [])
  return (
    <dialog ref={dialog} aria-labelledby="question" onClose={closed}>
      <form
        class="stack"
        onSubmit={onFields((fields) => isBusy || start(() => run(fields, closing.signal).then(close)))}
      >
        <h2 id="question">{question}</h2>
        {body}
        <p class="muted small">
          On the command line: <code>sojourn {command}</code>
        </p>
        <Failure error={error} />
        {isBusy && (
          <p class="muted small" role="status">
            Waiting for the server. If you cancel now, it may still carry out the request.
          </p>
        )}
        <div class="row end">
          <button type="button" onClick={close}>
            Cancel
          </button>
          <button type="submit" class={isDestructive ? 'primary destructive' : 'primary'} aria-disabled={isBusy}>
            {isBusy ? 'Working…' : verb}
          </button>
        </div>
      </form>
    </dialog>
  )
}

/** Returns the dialog to render, and the function that opens it. */
export const useConfirm = (): [dialog: ComponentChildren, confirm: (action: Action) => void] => {
  const [action, setAction] = useState<Action>()
  return [action && <Confirm {...action} closed={() => setAction(undefined)} />, setAction]
}
