/**
 * The demo's texts: the names of regions and actions, and the explanation of why each write was kept or lost. The
 * "blob" is the plain last-writer-wins store with which Sojourn is compared.
 */
import { type Ledger, PRODUCTS, REGIONS, type ShopWrite } from '@sojourn/sim/shop'

export const PLACES = { eu: 'Europe', us: 'America', ap: 'Asia' }
export const ACTIONS = { login: 'Log in', tea: 'Add tea', honey: 'Add honey', logout: 'Log out' }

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
  return missing.length > 0 ? `Gone from the cart: ${missing.join(', ')}` : ''
}

const WAITING = 'Stored, but it has not reached every region yet.'

export const whyInSojourn = (ledger: Ledger, write: ShopWrite): string => {
  const verdict = ledger.verdictOn(write)
  const logout = ledger.concurrentLogout(write)
  const rival = ledger.concurrentWith(write).find(({ action }) => action !== 'logout')
  if (verdict === 'lost') return 'This write is gone. That is a bug: please report it with the replay command.'
  if (verdict === 'on its way') return `${WAITING} It will, as soon as there is a path.`
  if (logout) return `${writeLabel(logout)} won. A logout ends the session everywhere, even against newer writes.`
  if (write.action === 'logout')
    return `${rival ? `It won over ${writeLabel(rival)}. ` : ''}A logout is final: no write, however new, revives the session.`
  if (rival === undefined) return 'No other write competed with it.'
  return `It and ${writeLabel(rival)} did not know of each other. Sojourn merges field by field, so both were kept.`
}

export const whyInBlob = (ledger: Ledger, write: ShopWrite): string => {
  const fate = ledger.fates.get(write)
  if (fate === undefined) return 'The session was in another state there, so the click was refused. It does not count.'
  if (fate.lostTo) {
    const effect = write.action === 'logout' ? 'in which Ada was still logged in' : `without this ${write.action}`
    return `${writeLabel(fate.lostTo)} came ${duration(fate.lostTo.at - write.at)} later, and replaced the whole session with a copy ${effect}.`
  }
  if (ledger.concurrentLogout(write)) return 'A logout won, but only because it came later.'
  if (ledger.verdictOn(write) === 'on its way') return `${WAITING} A newer copy can still replace it.`
  const loser = ledger.lostIn(write.session).find((other) => ledger.fates.get(other)?.lostTo === write)
  return loser ? `It won only by being later, and erased ${writeLabel(loser)}.` : 'No newer copy has erased it.'
}
