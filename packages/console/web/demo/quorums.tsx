/** The topic "Quorums": the choice of a level, the map, and a list that shows which regions confirmed each write. */
import './quorums.css'
import {
  HEAL_LINKS,
  PARTITION_ASIA,
  type QuorumOrder,
  QuorumWorld,
  REGIONS,
  type RegionName,
  WRITE_LEVELS,
} from '@sojourn/sim/shop'
import { Icon } from './icon.js'
import { type Player, SLOW_MOTION } from './player.js'
import { QUORUMS_TOUR } from './quorums-tour.js'
import { pageOf, Stage } from './stage.js'
import { duration, PLACES } from './wording.js'
import { CartView, ProductButtons, WorldMap } from './world-map.js'

interface Props {
  readonly player: Player<QuorumWorld>
}

interface OrderProps {
  readonly world: QuorumWorld
  readonly order: QuorumOrder
}

const NEEDED_REGIONS = { local: 1, majority: 2, all: 3 }
const SHOWN_ORDERS = 4

const Levels = ({ player }: Props) => (
  <fieldset class="levels">
    <legend>How many regions must confirm?</legend>
    <div class="choices">
      {WRITE_LEVELS.map((level) => (
        <button
          key={level}
          type="button"
          aria-pressed={player.world.level === level}
          onClick={() => player.click(`level.${level}`)}
        >
          {level} <small>{NEEDED_REGIONS[level]} of 3</small>
        </button>
      ))}
    </div>
  </fieldset>
)

const Outcome = ({ world, order: { answer, at } }: OrderProps) => {
  if (answer === undefined) return <span class="badge warn">waiting {duration(world.now - at)}</span>
  return (
    <span class={`badge ${answer.isMet ? 'good' : 'bad'}`}>
      {answer.isMet ? 'done in' : 'failed after'} {duration(answer.afterMs)}
    </span>
  )
}

const Shop = ({ player, region }: Props & { readonly region: RegionName }) => {
  const { world } = player
  const latest = world.orders.findLast((order) => order.region === region)
  return (
    <section class={`shop ${region}`} aria-label={`Shop in ${PLACES[region]}`}>
      <header>
        <h3>{PLACES[region]}</h3>
        {latest && <Outcome world={world} order={latest} />}
      </header>
      <CartView cart={world.carts[region]} />
      <div class="orders">
        <ProductButtons player={player} region={region} />
      </div>
    </section>
  )
}

/** Returns the class and the text that describe an order's state in one region. */
const stateIn = (region: RegionName, { world, order }: OrderProps): readonly [tone: string, text: string] => {
  const afterMs = order.confirmedAfterMs[region]
  if (region === order.region && order.answer?.isMet === false) return ['warn', 'stored here']
  if (afterMs !== undefined) return ['good', duration(afterMs)]
  return world.holdersOf(order).includes(region) ? ['muted', 'received'] : ['muted missing', 'not yet']
}

const hasSpread = ({ world, order }: OrderProps): boolean => world.holdersOf(order).length === REGIONS.length

const Order = ({ world, order }: OrderProps) => (
  <li>
    <header>
      <span>
        <span class="muted">#{order.number}</span> {order.product} in <b class={order.region}>{PLACES[order.region]}</b>{' '}
        at <b>{order.level}</b>
      </span>
      <Outcome world={world} order={order} />
    </header>
    <div class="holders">
      {REGIONS.map((region) => {
        const [tone, text] = stateIn(region, { world, order })
        return (
          <p key={region} class={tone}>
            {PLACES[region]}{' '}
            <b>
              {tone === 'good' && <Icon name="confirmation" />}
              {text}
            </b>
          </p>
        )
      })}
    </div>
    {order.answer?.isMet === false && (
      <p>
        It needed {NEEDED_REGIONS[order.level]} confirmations, and got {Object.keys(order.confirmedAfterMs).length}.{' '}
        <b>
          {hasSpread({ world, order }) ? 'It has since reached every region.' : 'It will spread when the links heal.'}
        </b>
      </p>
    )}
  </li>
)

/** Shows the latest orders, and every failed one that has not spread yet. */
const Orders = ({ world, orders }: { readonly world: QuorumWorld; readonly orders: readonly QuorumOrder[] }) =>
  orders
    .filter(
      (order, index) =>
        index >= orders.length - SHOWN_ORDERS || (order.answer?.isMet === false && !hasSpread({ world, order })),
    )
    .reverse()
    .map((order) => <Order key={order.number} world={world} order={order} />)

/** One column has room for only the latest write above the map, so the failed ones are repeated below it. */
const FailedOrders = ({ player: { world } }: Props) => {
  const failed = world.orders.slice(0, -1).filter(({ answer }) => answer?.isMet === false)
  return (
    failed.length > 0 && (
      <section class="card confirmations earlier" aria-label="Failed writes">
        <h2>Earlier writes that failed</h2>
        <ul>
          <Orders world={world} orders={failed} />
        </ul>
      </section>
    )
  )
}

const Footer = ({ player }: Props) => (
  <footer>
    <section class="app-code" aria-label="App code">
      <h2>The app’s code</h2>
      <p class="muted">
        Each call can choose its level. If too few regions confirm within a second, it fails with{' '}
        <code>QUORUM_UNMET</code>. <a href="../manual/#/quorums">The manual</a> also explains quorum reads. Here, the
        simulated disks take no time, and time runs {SLOW_MOTION} times slower while a message travels.
      </p>
      <pre>{`await sessions.update(id, addToCart, { merge: ['/cart'], write: '${player.world.level}' })`}</pre>
    </section>
  </footer>
)

const QuorumsPage = ({ player }: Props) => {
  const { world } = player
  return (
    <>
      <Stage
        player={player}
        title="Wait for a quorum."
        subtitle="Trade speed for safety, write by write."
        hint={[
          'Your turn. Choose a level, and add tea in any region. Then cut off Asia, or slow a link down, and try again.',
          '',
        ]}
        tools={{ 'Cut off Asia': () => player.click(...PARTITION_ASIA), 'Heal all': () => player.click(...HEAL_LINKS) }}
      >
        <section class="card sojourn quorums" aria-label="Regions">
          <h2 class="visually-hidden">Regions</h2>
          <Levels player={player} />
          <WorldMap player={player} renderRegion={(region) => <Shop player={player} region={region} />} />
        </section>
        <section class="card confirmations latest" aria-label="Confirmations">
          <h2>Who has confirmed?</h2>
          <ul>
            {world.orders.length === 0 && <li class="muted">Add tea, and the write appears here.</li>}
            <Orders world={world} orders={world.orders} />
          </ul>
        </section>
        <FailedOrders player={player} />
      </Stage>
      <Footer player={player} />
    </>
  )
}

export const showQuorums = pageOf({ open: QuorumWorld.open, tour: QUORUMS_TOUR }, QuorumsPage)
