/**
 * The entry point of the demo page, which runs three simulated regions in the browser. `?seed=7` sets the random seed.
 */
import './platform/globals.js'
import '../shared/theme.css'
import './page.css'
import './stores.css'
import { ShopWorld } from '@sojourn/sim/shop'
import { render } from 'preact'
import { Page } from './page.js'
import { Player } from './player.js'

const DEFAULT_SEED = '4711'

const given = new URLSearchParams(location.search).get('seed')?.trim() || DEFAULT_SEED
const isValid = /^0*[1-9]\d{0,14}$/.test(given)
const notice = isValid
  ? undefined
  : `The number in the address must be a positive integer of up to 15 digits. Using ${DEFAULT_SEED} instead.`

const root = document.getElementById('app')!
const world = await ShopWorld.open(Number(isValid ? given : DEFAULT_SEED)).catch((error: unknown) => {
  render(<p role="alert">The demo cannot start: {String(error)}</p>, root)
  throw error
})
const player: Player = new Player(world, () => render(<Page player={player} notice={notice} />, root))
player.playTour(0)
