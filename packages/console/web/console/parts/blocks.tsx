/** The small UI components from which the console's pages are built: cards, tables, badges, notices and choices. */
import { deviceName } from '@sojourn/core/edge'
import type { ComponentChild, ComponentChildren } from 'preact'
import { useId } from 'preact/hooks'
import { dateTime, relative, sentence, shortHandle } from '../format.js'
import type { Tone } from '../health.js'

interface Titled {
  readonly title: ComponentChildren
  readonly children?: ComponentChildren
}

export const Card = ({ title, aside, children }: Titled & { aside?: ComponentChildren }) => {
  const id = useId()
  return (
    <section class="card stack" aria-labelledby={id}>
      <header class="row">
        <h2 id={id}>{title}</h2>
        {typeof aside === 'string' ? <span class="muted small">{aside}</span> : aside}
      </header>
      {children}
    </section>
  )
}

export const Empty = ({ title, children }: Titled) => (
  <div class="empty">
    <strong>{title}</strong>
    <p class="muted">{children}</p>
  </div>
)

export const Failure = ({ error, lead }: { error: Error | undefined; lead?: string }) =>
  error && (
    <p class="notice bad" role="alert">
      {lead} {sentence(error.message)}
    </p>
  )

export const Badge = ({ tone, children }: { tone: Tone; children: ComponentChildren }) => (
  <span class={`badge dot ${tone}`}>{children}</span>
)

export const Time = ({ at }: { at: number }) => <span title={dateTime(at)}>{relative(at)}</span>

/**
 * Shows a text that a user has chosen, without letting it reorder the sentence around it. `bdi` alone is not enough,
 * because a control character can close the isolation, or reverse the text itself. So those are shown as escapes.
 */
export const Name = ({ text, ...attributes }: { text: string; class?: string; title?: string }) => (
  <bdi {...attributes}>
    {text.replace(
      /[\p{Bidi_Control}\u2029]/gu,
      (control) => `\\u${control.charCodeAt(0).toString(16).padStart(4, '0')}`,
    )}
  </bdi>
)

export const Device = ({ label }: { label: string }) => <Name class="prose" title={label} text={deviceName(label)} />

/** A list of labelled values. Entries without a value are omitted. */
export const Facts = ({ facts }: { facts: Record<string, ComponentChild> }) => (
  <dl class="facts">
    {Object.entries(facts)
      .filter(([, value]) => value)
      .map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
  </dl>
)

interface TableProps<R> {
  readonly label: string
  readonly rows: readonly R[]
  readonly keyOf: (row: R) => string
  /** The cell renderers, by column heading. A heading that starts with `#` is styled as a column of numbers. */
  readonly columns: Record<string, (row: R) => ComponentChild>
}

export const Table = <R,>({ label, rows, keyOf, columns }: TableProps<R>) => {
  const all = Object.entries(columns).map(([head, cell]) => ({
    head: head.replace('#', ''),
    kind: head.startsWith('#') ? 'figure' : '',
    cell,
  }))
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: a keyboard must be able to scroll a wide table
    <section class="table" aria-label={label} tabIndex={0}>
      <table>
        <thead>
          <tr>
            {all.map(({ head, kind }) => (
              <th key={head} scope="col" class={kind}>
                {head}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <tr key={keyOf(row)}>
              {all.map(({ head, kind, cell }) => (
                <td key={head} class={kind} data-head={head}>
                  {cell(row) ?? '–'}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  )
}

interface ChoiceProps<T> {
  readonly label: string
  readonly options: readonly T[]
  readonly value: T
  readonly choose: (value: T) => void
  /** If set, the options are shown as tiles with this content. */
  readonly tile?: (value: T) => ComponentChildren
}

export const Choice = <T extends string>({ label, options, value, choose, tile }: ChoiceProps<T>) => (
  <fieldset class={tile ? 'tiles' : 'choice'} aria-label={label}>
    {options.map((option) => (
      <button key={option} type="button" aria-pressed={option === value} onClick={() => choose(option)}>
        {tile?.(option) ?? option}
      </button>
    ))}
  </fieldset>
)

export const HandleLink = ({ handle, ...attributes }: { handle: string; onClick?: () => void }) => (
  <a href={`#sessions/${handle}`} title={handle} {...attributes}>
    <code>{shortHandle(handle)}</code>
  </a>
)
