/** The frame that all topics of the demo share: the heading, the tools, and the tour with its captions. */
import { type DemoWorld, MAX_CLICKS } from '@sojourn/sim/shop'
import type { ComponentChildren, FunctionComponent } from 'preact'
import { useErrorBoundary, useLayoutEffect, useRef } from 'preact/hooks'
import { Player } from './player.js'
import type { Topic } from './topic.js'

export type Caption = readonly [text: string, result: string]

interface Props {
  readonly player: Player<DemoWorld>
  readonly title: string
  readonly subtitle: string
  /** The caption once the visitor has taken over. */
  readonly hint: Caption
  readonly tools: { readonly [label: string]: () => void }
  readonly children: ComponentChildren
}

const captionOf = ({ mode, world, topic: { tour } }: Props['player'], hint: Caption): Caption => {
  if (mode.name === 'failed')
    return [`The simulation failed: ${mode.reason}`, 'Please report it, with your clicks or their replay command.']
  if (mode.name === 'tour') return [tour[mode.step]!.caption, mode.isDone ? tour[mode.step]!.result : '']
  if (world.isFull) return [`The demo takes ${MAX_CLICKS} clicks.`, 'Start over to go on.']
  if (mode.name === 'random')
    return ['Clicking at random: orders, logouts, cut links and stopped regions. Then everything heals.', '']
  return hint
}

const Tour = ({ player, hint }: Pick<Props, 'player' | 'hint'>) => {
  const { mode } = player
  const [caption, result] = captionOf(player, hint)
  return (
    <section class="tour" aria-label="Tour">
      <div class="steps">
        {player.topic.tour.map(({ title }, step) => (
          <button
            key={title}
            type="button"
            aria-current={mode.name === 'tour' && mode.step === step && 'step'}
            onClick={() => player.playTour(step)}
          >
            <b>{step + 1}</b> <span>{title}</span>
          </button>
        ))}
        <button type="button" aria-current={mode.name !== 'tour' && 'step'} onClick={() => player.click()}>
          Your turn
        </button>
      </div>
      <div class={mode.name === 'tour' ? 'caption touring' : 'caption'} aria-live="polite">
        <p>{caption}</p>
        <p class="result">{result}</p>
      </div>
    </section>
  )
}

export const Stage = ({ player, title, subtitle, hint, tools, children }: Props) => (
  <>
    <header class="masthead">
      <div>
        <h1>{title}</h1>
        <p class="muted">{subtitle} The real replica code runs in this tab.</p>
      </div>
      <div class="tools">
        {Object.entries({ ...tools, 'Start over': () => player.startOver() }).map(([label, onClick]) => (
          <button key={label} type="button" onClick={onClick}>
            {label}
          </button>
        ))}
      </div>
    </header>
    <main>
      <Tour player={player} hint={hint} />
      {children}
    </main>
  </>
)

/**
 * Keeps the demo usable after an error in drawing. It draws the page once more with new components, which forget their
 * state, such as the opened write. If that fails, too, it shows the error until the next step of the player.
 */
const Recovering = ({ player, children }: Pick<Props, 'player' | 'children'>) => {
  const [error, retry] = useErrorBoundary((thrown) => reportError(thrown))
  // Each step of the player passes new children.
  const retried = useRef<ComponentChildren>(undefined)
  useLayoutEffect(() => {
    if (!error || retried.current === children) return
    retried.current = children
    retry()
  })
  if (!error) return children
  return (
    <p role="alert">
      The demo cannot be drawn: {String(error)}{' '}
      <button type="button" onClick={() => player.startOver()}>
        Start over
      </button>
    </p>
  )
}

/** Returns a function that opens a topic's world, starts its tour, and draws its page after each change. */
export const pageOf =
  <W extends DemoWorld>(topic: Topic<W>, Page: FunctionComponent<{ player: Player<W> }>) =>
  async (seed: number, draw: (page: ComponentChildren) => void): Promise<void> => {
    const player: Player<W> = new Player(topic, await topic.open(seed), () =>
      draw(
        <Recovering player={player}>
          <Page player={player} />
        </Recovering>,
      ),
    )
    player.playTour(0)
  }
