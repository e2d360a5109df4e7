/**
 * The demo's two main cards. One shows Sojourn, with a shop per region and controls for the links. The smaller one
 * shows the "blob", a plain last-writer-wins store that receives the same clicks for comparison.
 */
import {
  type Click,
  LATENCY_MS,
  type Ledger,
  LINKS,
  type LinkName,
  MAX_CART_LINES,
  PRODUCTS,
  REGIONS,
  type ReadResult,
  type RegionName,
  regionsOf,
  type ShopWorld,
} from '@sojourn/sim/shop'
import type { ComponentChildren } from 'preact'
import { type MapLink, RegionMap } from '../shared/region-map.js'
import { Icon } from './icon.js'
import type { Player } from './player.js'
import { ACTIONS, damageIn, PLACES } from './wording.js'

interface Props {
  readonly player: Player
}

/** How long a button stays highlighted after a write, in virtual time, so that the tour's clicks can be seen. */
const PRESSED_MS = 600
const REDUCED_MOTION = matchMedia('(prefers-reduced-motion: reduce)')

const Score = ({
  title,
  subtitle,
  ledger,
}: {
  readonly title: string
  readonly subtitle: string
  readonly ledger: Ledger
}) => (
  <header class="score">
    <div>
      <h2>{title}</h2>
      <p class="muted">{subtitle}</p>
    </div>
    <p class="figure">
      <b>{ledger.fates.size}</b> acknowledged
    </p>
    <p class={`figure ${ledger.lost > 0 ? 'bad' : 'good'}`}>
      <b key={ledger.lost} class="pop">
        {ledger.lost}
      </b>{' '}
      lost
    </p>
  </header>
)

const CartView = ({ cart, isRunning }: { readonly cart: ReadResult; readonly isRunning: boolean }) => {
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
const ClickButton = ({
  player,
  click,
  label,
  children,
}: Props & { readonly click: Click; readonly label: string; readonly children: ComponentChildren }) => {
  const { world } = player
  const isPressed = world.writes
    .slice(-REGIONS.length)
    .some(({ region, action, at }) => `${region}.${action}` === click && world.now - at < PRESSED_MS)
  return (
    <button
      type="button"
      class={`${click.split('.')[1]} ${isPressed ? 'pressed' : ''}`}
      aria-label={label}
      aria-disabled={!world.allows(click)}
      onClick={() => player.click(click)}
    >
      {children}
    </button>
  )
}

const Shop = ({ player, region }: Props & { readonly region: RegionName }) => {
  const { cart } = player.world.sojourn.shownIn(region)
  const isRunning = player.world.isRunning(region)
  const place = PLACES[region]
  const power = isRunning ? 'Stop' : 'Start'
  const authAction = cart ? 'logout' : 'login'
  return (
    <section class={`shop ${region} ${isRunning ? '' : 'stopped'}`} aria-label={`Shop in ${place}`}>
      <header>
        <h3>{place}</h3>
        <ClickButton player={player} click={`${region}.${isRunning ? 'stop' : 'start'}`} label={`${power} ${place}`}>
          <Icon name="power" />
          {power}
        </ClickButton>
      </header>
      <CartView cart={cart} isRunning={isRunning} />
      <div class="orders">
        {PRODUCTS.map((product) => (
          <ClickButton
            key={product}
            player={player}
            click={`${region}.${product}`}
            label={`${ACTIONS[product]} in ${place}`}
          >
            + {product}
          </ClickButton>
        ))}
        <ClickButton player={player} click={`${region}.${authAction}`} label={`${ACTIONS[authAction]} in ${place}`}>
          {ACTIONS[authAction]}
        </ClickButton>
      </div>
    </section>
  )
}

const toggleOf = (world: ShopWorld, link: LinkName): Click => `${link}.${world.links[link].isCut ? 'heal' : 'cut'}`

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

const lineOf = (world: ShopWorld, link: LinkName): MapLink => {
  const [from, to] = regionsOf(link)
  const { isCut, latencyMs } = world.links[link]
  const isIdle = !world.isRunning(from) || !world.isRunning(to)
  return { from, to, state: isCut ? 'down' : isIdle ? 'unknown' : latencyMs > LATENCY_MS.usual ? 'slow' : 'up' }
}

/** Both scores side by side, for screens that show one store at a time. Screen readers get them from the cards. */
export const Comparison = ({ player: { world } }: Props) => (
  <div class="comparison" aria-hidden="true">
    {Object.entries({ Sojourn: world.sojourn, 'Plain store': world.blob }).map(([name, { lost, fates }]) => (
      <p key={name} class={lost > 0 ? 'bad' : 'good'}>
        <strong>{name}</strong>
        <span>
          <b>{lost}</b> of {fates.size} writes lost
        </span>
      </p>
    ))}
  </div>
)

export const SojournStore = ({ player }: Props) => {
  const { world, now } = player
  return (
    <section class="card sojourn" aria-label="Sojourn">
      <Score title="Sojourn" subtitle="Concurrent writes merge" ledger={world.sojourn} />
      <RegionMap
        regions={REGIONS.map((name) => ({ name, content: <Shop player={player} region={name} /> }))}
        links={LINKS.map((link) => ({
          ...lineOf(world, link),
          label: <LinkControls player={player} link={link} />,
          onClick: () => player.click(toggleOf(world, link)),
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
    </section>
  )
}

export const BlobStore = ({ player: { world } }: Props) => (
  <section class="card blob" aria-label="Plain store">
    <Score title="Plain store" subtitle="Last writer wins" ledger={world.blob} />
    <p class="muted">The same clicks on a model of replicated Redis keys.</p>
    <RegionMap
      regions={REGIONS.map((name) => ({
        name,
        content: (
          <div class={`shop ${name}`}>
            <h3>{PLACES[name]}</h3>
            <CartView cart={world.blob.shownIn(name).cart} isRunning={world.isRunning(name)} />
          </div>
        ),
      }))}
      links={LINKS.map((link) => lineOf(world, link))}
    />
    <p class="damage bad">{damageIn(world.blob)}</p>
  </section>
)
