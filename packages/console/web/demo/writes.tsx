/** The demo's list of writes. Each row shows whether the write survived in each store, and expands to explain why. */
import type { ShopWorld, ShopWrite } from '@sojourn/sim/shop'
import { useState } from 'preact/hooks'
import type { Player } from './player.js'
import { ACTIONS, arrivalsOf, PLACES, whyInBlob, whyInSojourn } from './wording.js'

const PAGE_WRITES = 30
const TONES = {
  kept: 'good',
  lost: 'bad',
  'on its way': 'warn',
  'logout won': 'muted',
  replaced: 'muted',
  refused: 'muted',
}

const Verdict = ({ store, verdict }: { readonly store: string; readonly verdict: keyof typeof TONES }) => (
  <span class={`badge ${TONES[verdict]}`}>
    <span class="visually-hidden">{store}: </span>
    {verdict}
  </span>
)

const reveal = (element: Element | null) => void element?.parentElement?.scrollIntoView({ block: 'nearest' })

const Explanation = ({ world, write }: { readonly world: ShopWorld; readonly write: ShopWrite }) => (
  <div class="why" ref={reveal}>
    <p>
      <b>Sojourn:</b> {whyInSojourn(world.sojourn, write)} <span class="muted">{arrivalsOf(world.sojourn, write)}</span>
    </p>
    <p>
      <b>Plain store:</b> {whyInBlob(world.blob, write)}
    </p>
  </div>
)

export const Writes = ({ player }: { readonly player: Player }) => {
  const { world } = player
  const [opened, setOpened] = useState<ShopWrite>()
  const [shown, setShown] = useState(PAGE_WRITES)
  const hasSeveralSessions = world.writes.some(({ session }) => session > 1)
  const toggle = (write: ShopWrite) => {
    player.click()
    setOpened(write === opened ? undefined : write)
  }
  return (
    <section class="card writes" aria-label="Writes">
      <header class="row">
        <h2>Why did it win?</h2>
        <span aria-hidden="true">Sojourn</span>
        <span aria-hidden="true">Plain store</span>
      </header>
      <ul>
        {world.writes.length === 0 && (
          <li class="muted note">Writes appear here. Open one to see why it won or lost.</li>
        )}
        {world.writes
          .slice(-shown)
          .reverse()
          .map((write) => (
            <li key={write.number}>
              <button type="button" class="row" aria-expanded={write === opened} onClick={() => toggle(write)}>
                <span class="write">
                  <span class="muted">#{write.number}</span> {ACTIONS[write.action]}{' '}
                  <b class={write.region}>{PLACES[write.region]}</b>
                  {hasSeveralSessions && <small class="muted">session {write.session}</small>}
                </span>
                <Verdict store="Sojourn" verdict={world.sojourn.verdictOn(write)} />
                <Verdict store="Plain store" verdict={world.blob.verdictOn(write)} />
              </button>
              {write === opened && <Explanation world={world} write={write} />}
            </li>
          ))}
        {world.writes.length > shown && (
          <li class="note">
            <button type="button" onClick={() => setShown(2 * shown)}>
              Show older writes
            </button>
          </li>
        )}
      </ul>
    </section>
  )
}
