/** The list on the console's Events page. */
import { expect, it } from 'vitest'
import { LatestEvents, labelOf, MAX_EVENTS, type StreamedEvent } from '../../web/console/event-list.js'

const event = (id: string, kind: string, second: number, data = {}) =>
  ({ id, type: `sojourn.session.${kind}`, time: new Date(1_000 * second).toISOString(), data }) as StreamedEvent

const listOf = (...events: StreamedEvent[]) => {
  const latest = new LatestEvents()
  for (const each of events) latest.add(each)
  return latest.newestFirst
}

it('a logout that has overtaken its login is listed once, with its details, and as the later event', () => {
  const [partial, complete] = [event('e-partial', 'ended', 2), event('e', 'ended', 2, { subject: 'ada' })]
  const login = event('l', 'elevated', 1)
  expect(listOf(partial, login)).toEqual([partial, login])
  expect(listOf(partial, login, complete, partial, login)).toEqual([complete, login])
})

it('a full list drops the event that arrived first, so a late one is still shown', () => {
  const events = Array.from({ length: MAX_EVENTS }, (_, index) => event(`${index}`, 'created', 10 + index))
  const late = event('late', 'created', 1)
  expect(listOf(...events, late)).toEqual([...events.slice(1).reverse(), late])
})

it('a login is called a login, whether or not the session existed before', () => {
  const events = [event('a', 'elevated', 1), event('b', 'created', 1, { subject: 'ada' }), event('c', 'created', 1)]
  expect(events.map(labelOf)).toEqual(['login', 'login', 'created'])
})
