/** The map that all topics of the demo share: the links with their controls, changes in flight, and a shop's parts. */
import {
  type DemoWorld,
  LATENCY_MS,
  LINKS,
  type LinkClick,
  type LinkName,
  MAX_CART_LINES,
  PRODUCTS,
  REGIONS,
  type ReadResult,
  type RegionName,
  regionsOf,
} from '@sojourn/sim/shop'
import type { ComponentChildren } from 'preact'
import { useRef } from 'preact/hooks'
import { type MapLink, RegionMap } from '../shared/region-map.js'
import { Icon } from './icon.js'
import type { Player } from './player.js'
import type { ClickOf } from './topic.js'
import { ACTIONS, PLACES } from './wording.js'

interface Props<W extends DemoWorld = DemoWorld> {
  readonly player: Player<W>
}

/** How long a button stays highlighted after a click, in virtual time, so that the tour's clicks can be seen. */
const PRESSED_MS = 600
/** A link with a higher latency is drawn as slow. */
const SLOW_MS = 120
const REDUCED_MOTION = matchMedia('(prefers-reduced-motion: reduce)')

export const CartView = ({ cart, isRunning = true }: { readonly cart: ReadResult; readonly isRunning?: boolean }) => {
  const lines = cart ?? []
  if (!isRunning) return <p class="cart bad">Stopped</p>
  if (lines.length === 0) return <p class="cart muted">{cart ? 'Empty cart' : 'Logged out'}</p>
  return (
    <p class="cart">
      {PRODUCTS.map((product) => {
        const count = lines.filter((line) => line.product === product).length
        return (
          count > 0 && (
            <span key={`${count} ${product}`} class={`pop ${product}`}>
              <Icon name={product} />
              {count}
              <span class="product">{` ${product} `}</span>
            </span>
          )
        )
      })}
      {lines.length >= MAX_CART_LINES && <small>full</small>}
    </p>
  )
}

/** Uses `aria-disabled` to keep the focus, because a write in another region can disable it at any time. */
export const ClickButton = <W extends DemoWorld>({
  player,
  click,
  label,
  isChosen,
  describedBy,
  children,
}: Props<W> & {
  readonly click: ClickOf<W>
  readonly label: string
  readonly isChosen?: boolean
  /** The id of a text that says why the button is disabled. */
  readonly describedBy?: string
  readonly children: ComponentChildren
}) => {
  const lastClick = useRef(click)
  const onClick = ({ detail }: MouseEvent) => {
    // The first half of a double click has turned "Log in" into "Log out", or "Cut" into "Heal".
    if (detail > 1 && click !== lastClick.current) return
    lastClick.current = click
    player.click(click)
  }
  return (
    <button
      type="button"
      class={`${click.split('.')[1]} ${player.world.msSince(click) < PRESSED_MS ? 'pressed' : ''}`}
      aria-label={label}
      aria-pressed={isChosen}
      aria-describedby={describedBy}
      aria-disabled={!player.world.allows(click)}
      onClick={onClick}
    >
      {children}
    </button>
  )
}

export const ProductButtons = ({ player, region }: Props & { readonly region: RegionName }) => (
  <>
    {PRODUCTS.map((product) => (
      <ClickButton
        key={product}
        player={player}
        click={`${region}.${product}`}
        label={`${ACTIONS[product]} in ${PLACES[region]}`}
      >
        + {product}
      </ClickButton>
    ))}
  </>
)

const toggleOf = (world: DemoWorld, link: LinkName): LinkClick => `${link}.${world.links[link].isCut ? 'heal' : 'cut'}`

const LinkControls = ({ player, link }: Props & { readonly link: LinkName }) => {
  const { isCut, latencyMs } = player.world.links[link]
  const name = regionsOf(link)
    .map((region) => PLACES[region])
    .join('–')
  const verb = isCut ? 'Heal' : 'Cut'
  return (
    <div class={`link-controls ${link}`}>
      <ClickButton player={player} click={toggleOf(player.world, link)} label={`${verb} ${name}`}>
        <Icon name={isCut ? 'heal' : 'cut'} />
        {verb}
      </ClickButton>
      <label>
        <input
          type="range"
          min={LATENCY_MS.min}
          max={LATENCY_MS.max}
          step={20}
          value={latencyMs}
          aria-label={`Latency ${name}`}
          aria-valuetext={`${latencyMs} ms`}
          onInput={({ currentTarget }) => player.click(`${link}.${currentTarget.valueAsNumber}`)}
        />
        {latencyMs} ms
      </label>
    </div>
  )
}

export const lineOf = (world: DemoWorld, link: LinkName): MapLink => {
  const [from, to] = regionsOf(link)
  const { isCut, latencyMs } = world.links[link]
  const isIdle = !world.isRunning(from) || !world.isRunning(to)
  return { from, to, state: isCut ? 'down' : isIdle ? 'unknown' : latencyMs > SLOW_MS ? 'slow' : 'up' }
}

export const WorldMap = ({
  player,
  renderRegion,
}: Props & { readonly renderRegion: (region: RegionName) => ComponentChildren }) => {
  const { world, now } = player
  return (
    <RegionMap
      regions={REGIONS.map((name) => ({ name, content: renderRegion(name) }))}
      links={LINKS.map((link) => ({
        ...lineOf(world, link),
        label: <LinkControls player={player} link={link} />,
        onClick: ({ detail }) => detail > 1 || player.click(toggleOf(world, link)),
      }))}
      dots={world.flights.map(({ number, from, to, cargo, sentAt, arrivesAt }) => ({
        key: `${number}`,
        from,
        to,
        // Use only the middle of the link, because its ends are hidden under the shops.
        progress: REDUCED_MOTION.matches ? 0.37 : 0.15 + 0.7 * Math.min(1, (now - sentAt) / (arrivesAt - sentAt)),
        content: (
          <span class={`dot ${from}`}>
            <Icon name={cargo} />
          </span>
        ),
      }))}
    />
  )
}
