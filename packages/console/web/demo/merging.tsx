/** The topic "Merging": the two stores, the app's code, and the command that replays the world. */
import { REPAIRS, ShopWorld } from '@sojourn/sim/shop'
import { useMemo } from 'preact/hooks'
import appSource from './express-shop.mjs?raw'
import { type Player, RANDOM_CLICKS, SLOW_MOTION } from './player.js'
import { type Caption, pageOf, Stage } from './stage.js'
import { BlobStore, Comparison, SojournStore } from './stores.js'
import { TOUR } from './tour.js'
import { overwrittenIn, SEVERAL_SESSIONS } from './wording.js'
import { Writes } from './writes.js'

/** Longer scripts go through standard input, because systems limit the length of arguments. */
const MAX_ARGUMENT_CHARS = 8_000

const Replay = ({ world }: { readonly world: ShopWorld }) => {
  const steps = useMemo(() => world.script.join(' '), [world, world.script.length])
  const command = `npm run replay -- --seed ${world.seed}`
  return (
    <section aria-label="Replay">
      <h2>Replay your clicks</h2>
      <p class="muted">
        In a clone, this command repeats them, byte for byte.
        {world.isQuiet && ` It ends with fingerprint ${world.fingerprint}.`}{' '}
        <a href={`?seed=${world.seed + 1}`}>Try other random clicks</a>
      </p>
      <textarea
        readOnly
        rows={2}
        aria-label="Replay command"
        onFocus={({ currentTarget }) => currentTarget.select()}
        value={steps.length > MAX_ARGUMENT_CHARS ? `echo ${steps} | ${command} -` : `${command} ${steps}`}
      />
    </section>
  )
}

const AppCode = () => (
  <section class="app-code" aria-label="App code">
    <h2>The app’s code</h2>
    <p class="muted">
      In Express, a shop takes one middleware, and never resolves a conflict itself. The shops in this tab call the
      store directly. <a href="../manual/#/regions">The manual</a> adds a second region.
    </p>
    <pre>{appSource.trim()}</pre>
  </section>
)

const hintFor = ({ sojourn, blob, writes }: ShopWorld): Caption => [
  sojourn.hasEarlierSession
    ? SEVERAL_SESSIONS
    : 'Your turn. Log in, cut links, and shop or choose a delivery on both sides. Then heal the links and compare.',
  `${sojourn.agrees ? 'All regions agree' : 'The regions differ for now'}. Lost writes: ${sojourn.lost} in Sojourn, ${blob.lost} in the plain store. ${overwrittenIn(sojourn, writes)}`,
]

const MergingPage = ({ player }: { readonly player: Player }) => (
  <>
    <Stage
      player={player}
      title="Try to lose a write."
      subtitle="One shopping session, three regions."
      hint={hintFor(player.world)}
      tools={{
        [`${RANDOM_CLICKS} random clicks`]: () => player.playRandom(),
        'Heal all': () => player.click(...REPAIRS),
      }}
    >
      <Comparison player={player} />
      <SojournStore player={player} />
      <BlobStore player={player} />
      <Writes player={player} />
    </Stage>
    <footer>
      <AppCode />
      <Replay world={player.world} />
      <section>
        <h2>What counts as lost?</h2>
        <p class="muted">
          An acknowledged order that disappears from a live session, a logout that is undone, or a delivery that a
          region overwrites without having seen it. A logout ends the cart on purpose. Each store is judged by what its
          shops show now, and showed at each click. Random clicks choose no delivery. Network, disks and clocks are
          simulated, and time runs {SLOW_MOTION} times slower while a change travels.
        </p>
      </section>
    </footer>
  </>
)

export const showMerging = pageOf({ open: ShopWorld.open, tour: TOUR }, MergingPage)
