/** The worked examples at the top of document/order/key-order.ts and written-order.ts. */
import { describe, expect, it } from 'vitest'
import { inOrder } from '../../src/crdt/document/order/shown-order.js'
import { orderAfterWrite, orderOfValue } from '../../src/crdt/document/order/written-order.js'

describe('the order of keys', () => {
  const cart = { tea: { qty: 1, price: 4 }, cup: { qty: 2, price: 9 }, pot: { price: 30, qty: 1 } }

  it('is stored as names, shapes and picks', () => {
    const name = { tea: [0xae, 0x6c], cup: [0xd7, 0x3a], qty: [0x66] }
    const names = [2, ...name.tea, ...name.cup]
    const shapes = [2, 2, 1, ...name.qty, 0]
    const picks = [0, 0, 1]
    expect([...Buffer.from(orderOfValue(cart)!.text, 'latin1')]).toEqual([...names, ...shapes, ...picks])
  })

  it('sorts a key that it does not know among those without a name', () => {
    const merged = { pot: { qty: 1, price: 30 }, jug: { qty: 3, price: 7 }, cup: { price: 9, qty: 2 }, tea: cart.tea }
    const shown = { tea: cart.tea, cup: cart.cup, jug: { price: 7, qty: 3 }, pot: cart.pot }
    expect(JSON.stringify(inOrder(merged, orderOfValue(cart)!))).toBe(JSON.stringify(shown))
  })

  it('puts the keys that a write moves or adds after those of an overlapping write', () => {
    const base = { user: 1, theme: 1, cart: 1 }
    const next = { user: 1, cart: 1, theme: 1, flash: 1 }
    const current = { ...base, lang: 1 }
    const order = orderAfterWrite(orderOfValue(current)!, current, base, next)
    expect(Object.keys(inOrder({ ...current, ...next }, order))).toEqual(['user', 'cart', 'lang', 'theme', 'flash'])
  })
})
