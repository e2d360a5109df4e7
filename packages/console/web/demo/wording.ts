/**
 * The demo's texts: the names of regions and actions, and the explanation of why each write was kept or lost. The
 * "blob" is the plain last-writer-wins store with which Sojourn is compared.
 */
import { isDelivery, type Ledger, PRODUCTS, REGIONS, type RegionName, type ShopWrite } from '@sojourn/sim/shop'

export const PLACES = { eu: 'Europe', us: 'America', ap: 'Asia' }
export const ACTIONS = {
  login: 'Log in',
  tea: 'Add tea',
  honey: 'Add honey',
  post: 'By post',
  pickup: 'Pickup',
  logout: 'Log out',
}

const writeLabel = ({ number, action, region }: ShopWrite): string => `#${number} (${action} in ${PLACES[region]})`

export const duration = (ms: number): string => (ms < 1_000 ? `${Math.round(ms)} ms` : `${(ms / 1_000).toFixed(1)} s`)

/** Describes the lost writes of the sessions on display. Returns an empty string if there are none. */
export const damageIn = (ledger: Ledger): string => {
  const shown = REGIONS.map((region) => ledger.shownIn(region)).filter(({ cart }) => cart !== undefined)
  const lost = [...new Set(shown.flatMap(({ session }) => ledger.lostIn(session)))]
  if (lost.some(({ action }) => action === 'logout')) return 'Ada logged out, but is logged in again'
  const missing = PRODUCTS.flatMap((product) => {
    const { length } = lost.filter(({ action }) => action === product)
    return length > 0 ? `${length} ${product}` : []
  })
  if (missing.length > 0) return `Gone from the cart: ${missing.join(', ')}`
  return lost.some(({ action }) => isDelivery(action)) ? 'A delivery was overwritten' : ''
}

/** Returns a write that was lost to this one, if any. */
const lostTo = (ledger: Ledger, winner: ShopWrite): ShopWrite | undefined =>
  ledger.lostIn(winner.session).find((other) => ledger.fates.get(other)?.lostTo === winner)

/** Describes the delivery that the latest choice has overwritten. Returns an empty string if there is none. */
export const overwrittenIn = (ledger: Ledger, writes: readonly ShopWrite[]): string => {
  const lastChoice = writes.findLast(({ action }) => isDelivery(action))
  const loser = lastChoice && lostTo(ledger, lastChoice)
  return loser ? `${writeLabel(lastChoice)} came later, and overwrote ${writeLabel(loser)}.` : ''
}

export const SEVERAL_SESSIONS = 'Each login has its own session and cart. A shop shows the latest one that is live.'

const REPLACED = 'Ada has since changed or repeated this choice, so nothing is lost.'
const WAITING = 'Stored, but it has not reached every region yet.'

export const whyInSojourn = (ledger: Ledger, write: ShopWrite): string => {
  const verdict = ledger.verdictOn(write)
  if (verdict === 'refused')
    return `${PLACES[write.region]} was catching up, and learned from the others of a logout that it had missed. So it refused the click, which does not count.`
  const logout = ledger.concurrentLogout(write)
  const rival = ledger.concurrentWith(write).find(({ action }) => action !== 'logout' && !isDelivery(action))
  const winner = ledger.fates.get(write)?.lostTo
  if (winner)
    return `${writeLabel(winner)} came ${duration(winner.at - write.at)} later, and overwrote it. A field holds one value, so the later write wins.`
  if (verdict === 'replaced') return REPLACED
  if (verdict === 'lost') return 'This write is gone. That is a bug: please report it with the replay command.'
  if (verdict === 'on its way') return `${WAITING} It will, as soon as there is a path.`
  if (logout) return `${writeLabel(logout)} won. A logout ends the session everywhere, even against newer writes.`
  if (write.action === 'logout')
    return `${rival ? `It won over ${writeLabel(rival)}. ` : ''}A logout is final: no write, however new, revives the session.`
  if (write.action === 'login') return 'A login starts a new session, which no earlier write or logout can touch.'
  const loser = lostTo(ledger, write)
  if (loser) return `It won only by being later, and overwrote ${writeLabel(loser)}.`
  if (rival === undefined) return 'No other write competed with it.'
  return `It and ${writeLabel(rival)} did not know of each other. Sojourn merges field by field, so both were kept.`
}

/** Says when a write has settled in each other region. Empty for a write that was refused or has been overwritten. */
export const arrivalsOf = (ledger: Ledger, write: ShopWrite): string => {
  const fate = ledger.fates.get(write)
  if (fate === undefined || fate.isLost || fate.isReplaced) return ''
  const arrivalIn = (region: RegionName) => {
    const at = fate.arrivals[region]
    return `${PLACES[region]}: ${at === undefined ? 'not yet' : `settled after ${duration(at - write.at)}`}.`
  }
  return REGIONS.filter((region) => region !== write.region)
    .map(arrivalIn)
    .join(' ')
}

export const whyInBlob = (ledger: Ledger, write: ShopWrite): string => {
  const fate = ledger.fates.get(write)
  if (fate === undefined) return 'The session was in another state there, so the click was refused. It does not count.'
  if (fate.isReplaced) return REPLACED
  if (fate.lostTo) {
    const effect = write.action === 'logout' ? 'in which Ada was still logged in' : `without this ${write.action}`
    return `${writeLabel(fate.lostTo)} came ${duration(fate.lostTo.at - write.at)} later, and replaced the whole session with a copy ${effect}.`
  }
  if (ledger.concurrentLogout(write)) return 'A logout won, but only because it came later.'
  if (ledger.verdictOn(write) === 'on its way') return `${WAITING} A newer copy can still replace it.`
  const loser = lostTo(ledger, write)
  return loser ? `It won only by being later, and erased ${writeLabel(loser)}.` : 'No newer copy has erased it.'
}
