/** The entry point `@sojourn/sim/shop`: the simulated tea shop behind the demo page, which also runs in a browser. */
export type { Cargo } from './shop/cargo.js'
export * from './shop/clicks.js'
export type { Ledger, ReadResult, ShopWrite } from './shop/ledger.js'
export { MAX_CART_LINES, ShopWorld } from './shop/shop-world.js'
