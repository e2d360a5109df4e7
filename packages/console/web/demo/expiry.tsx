/** The topic "Expiry": a countdown in each region, and a list that explains the stage that each region is in. */
import './expiry.css'
import {
  ExpiryWorld,
  HEAL_LINKS,
  LIFETIMES_MS,
  type LifeStage,
  PARTITION_ASIA,
  REGIONS,
  type RegionName,
} from '@sojourn/sim/shop'
import { EXPIRY_TOUR } from './expiry-tour.js'
import { Icon } from './icon.js'
import { type Player, SLOW_MOTION } from './player.js'
import { pageOf, Stage } from './stage.js'
import { ACTIONS, PLACES } from './wording.js'
import { ClickButton, WorldMap } from './world-map.js'

interface Props {
  readonly player: Player<ExpiryWorld>
}

const seconds = (ms: number): number => Math.ceil(ms / 1_000)

const LOGIN_NOTE_ID = 'login-note'
const SKIP_MS = 10_000
const IDLE_SECONDS = seconds(LIFETIMES_MS.idleTimeout)
const MAX_SECONDS = seconds(LIFETIMES_MS.maxLifetime)
const GRACE_SECONDS = seconds(LIFETIMES_MS.purgeGrace)

const STAGES = {
  live: {
    title: 'Live',
    tone: 'good',
    why: `A use in any region renews the session for ${IDLE_SECONDS} s, up to its maximum lifetime of ${MAX_SECONDS} s.`,
  },
  expired: {
    title: 'Expired',
    tone: 'warn',
    why: `The region no longer serves the session. It keeps it for a grace period of ${GRACE_SECONDS} s, because a renewal may still be on its way.`,
  },
  tombstone: {
    title: 'Tombstone',
    tone: 'bad',
    why: 'A logout replaces the data with a small marker that wins every merge. It stays for two maximum lifetimes and the grace period, because a partitioned region could send the session back, and a second login there could have extended it.',
  },
  collected: { title: 'Collected', tone: 'muted', why: 'Garbage collection has deleted the record.' },
}

const Countdown = ({ stage }: { readonly stage: LifeStage }) => {
  if (stage.name === 'unknown') return <p class="countdown empty muted">No session</p>
  const { title, tone } = STAGES[stage.name]
  if (!('leftMs' in stage)) return <p class="countdown empty muted">{title}</p>
  const next = stage.name !== 'live' ? 'deleted' : stage.isAtLimit ? 'lifetime ends' : 'expires'
  return (
    <p class={`countdown ${tone}`}>
      <strong>
        <Icon name={stage.name === 'tombstone' ? 'tombstone' : 'session'} />
        {title}
      </strong>{' '}
      <span>
        {next} in <b>{seconds(stage.leftMs)} s</b>
      </span>
      <span class="bar" style={{ width: `${(100 * stage.leftMs) / stage.spanMs}%` }} />
    </p>
  )
}

const Shop = ({ player, region }: Props & { readonly region: RegionName }) => {
  const place = PLACES[region]
  const stage = player.world.stageIn(region)
  const authAction = stage.name === 'live' ? 'logout' : 'login'
  return (
    <section class={`shop ${region}`} aria-label={`Shop in ${place}`}>
      <h3>{place}</h3>
      <Countdown stage={stage} />
      <div class="orders">
        <ClickButton player={player} click={`${region}.use`} label={`Use in ${place}`}>
          <Icon name="renewal" />
          Use
        </ClickButton>
        <ClickButton
          player={player}
          click={`${region}.${authAction}`}
          label={`${ACTIONS[authAction]} in ${place}`}
          {...(authAction === 'login' && { describedBy: LOGIN_NOTE_ID })}
        >
          {ACTIONS[authAction]}
        </ClickButton>
      </div>
    </section>
  )
}

/** Says why "Log in" is disabled, while the session is live only in other regions. */
const LoginNote = ({ player: { world } }: Props) => {
  const places = REGIONS.filter((region) => world.stageIn(region).name === 'live').map((region) => PLACES[region])
  const isDisabled = places.length > 0 && places.length < REGIONS.length
  return (
    <p id={LOGIN_NOTE_ID} class="muted">
      {isDisabled && `“Log in” is disabled: this page follows one session, which is live in ${places.join(' and ')}.`}
    </p>
  )
}

const Stages = ({ player: { world } }: Props) => (
  <section class="card stages" aria-label="Stages">
    <h2>What is on each disk, and why?</h2>
    {Object.entries(STAGES).map(([name, { title, tone, why }]) => {
      const regions = REGIONS.filter((region) => world.stageIn(region).name === name)
      return (
        <div key={name} class={regions.length > 0 ? `reached ${tone}` : 'muted'}>
          <header>
            <h3>{title}</h3>
            {regions.map((region) => (
              <span key={region} class={`badge pop ${region}`}>
                {PLACES[region]}
              </span>
            ))}
          </header>
          <p>{why}</p>
        </div>
      )
    })}
  </section>
)

const ExpiryPage = ({ player }: Props) => (
  <>
    <Stage
      player={player}
      title="Watch it expire."
      subtitle={`A session with a TTL of ${IDLE_SECONDS} seconds.`}
      hint={[
        'Your turn. Log in, and keep the session alive from any region. Then cut off Asia, log out, and watch the tombstone.',
        '',
      ]}
      tools={{
        [`Skip ${seconds(SKIP_MS)} s`]: () => player.click(SKIP_MS),
        'Cut off Asia': () => player.click(...PARTITION_ASIA),
        'Heal all': () => player.click(...HEAL_LINKS),
      }}
    >
      <section class="card sojourn expiry" aria-label="Regions">
        <h2 class="visually-hidden">Regions</h2>
        <WorldMap player={player} renderRegion={(region) => <Shop player={player} region={region} />} />
        <LoginNote player={player} />
      </section>
      <Stages player={player} />
    </Stage>
    <footer>
      <section class="app-code" aria-label="App code">
        <h2>The regions’ options</h2>
        <p class="muted">
          The defaults are 30 minutes, 30 days and one minute. <a href="../manual/#/expiry">The manual</a> explains
          them. Here, time runs {SLOW_MOTION} times slower while a change travels.
        </p>
        <pre>{`{ session: { idleTimeout: '${IDLE_SECONDS}s', maxLifetime: '${MAX_SECONDS}s' }, purgeGrace: '${GRACE_SECONDS}s' }`}</pre>
      </section>
    </footer>
  </>
)

export const showExpiry = pageOf({ open: ExpiryWorld.open, tour: EXPIRY_TOUR }, ExpiryPage)
