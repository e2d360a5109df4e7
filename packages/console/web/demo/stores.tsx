/**
 * The demo's two main cards. One shows Sojourn, with a shop per region and controls for the links. The smaller one
 * shows the "blob", a plain last-writer-wins store that receives the same clicks for comparison.
 */
import { DELIVERIES, type Ledger, LINKS, REGIONS, type RegionName } from '@sojourn/sim/shop'
import { RegionMap } from '../shared/region-map.js'
import { Icon } from './icon.js'
import type { Player } from './player.js'
import { ACTIONS, damageIn, PLACES } from './wording.js'
import { CartView, ClickButton, lineOf, ProductButtons, WorldMap } from './world-map.js'

interface Props {
  readonly player: Player
}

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

/** Each login starts a session with its own cart. Without this label, a shop's change to another would look like a loss. */
const SessionLabel = ({ session }: { readonly session: number }) =>
  session > 0 && <small class="session muted">session {session}</small>

const Shop = ({ player, region }: Props & { readonly region: RegionName }) => {
  const { session, cart, delivery } = player.world.sojourn.shownIn(region)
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
      <SessionLabel session={isRunning ? session : 0} />
      <div class="orders">
        <ProductButtons player={player} region={region} />
        <ClickButton player={player} click={`${region}.${authAction}`} label={`${ACTIONS[authAction]} in ${place}`}>
          {ACTIONS[authAction]}
        </ClickButton>
      </div>
      <div class="delivery">
        <span class="muted">Delivery</span>
        {DELIVERIES.map((choice) => (
          <ClickButton
            key={choice}
            player={player}
            click={`${region}.${choice}`}
            label={`Choose ${choice} in ${place}`}
            isChosen={isRunning && choice === delivery?.action}
          >
            {choice}
          </ClickButton>
        ))}
      </div>
    </section>
  )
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
  const { world } = player
  return (
    <section class="card sojourn merging" aria-label="Sojourn">
      <Score title="Sojourn" subtitle="Merges field by field" ledger={world.sojourn} />
      <WorldMap player={player} renderRegion={(region) => <Shop player={player} region={region} />} />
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
            <h3>
              {PLACES[name]}{' '}
              <small class="muted">{world.isRunning(name) && world.blob.shownIn(name).delivery?.action}</small>
            </h3>
            <CartView cart={world.blob.shownIn(name).cart} isRunning={world.isRunning(name)} />
            <SessionLabel session={world.isRunning(name) ? world.blob.shownIn(name).session : 0} />
          </div>
        ),
      }))}
      links={LINKS.map((link) => lineOf(world, link))}
    />
    <p class="damage bad">{damageIn(world.blob)}</p>
  </section>
)
