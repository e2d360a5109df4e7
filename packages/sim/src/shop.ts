/** The entry point `@sojourn/sim/shop`: the simulated tea shop behind the demo page, which also runs in a browser. */
export * from './shop/clicks.js'
export type { DemoWorld } from './shop/demo-world.js'
export { ExpiryWorld, LIFETIMES_MS, type LifeStage } from './shop/expiry-world.js'
export type { Ledger, ReadResult, ShopWrite } from './shop/ledger.js'
export { type QuorumOrder, QuorumWorld, WRITE_LEVELS } from './shop/quorum-world.js'
export { MAX_CART_LINES, ShopWorld } from './shop/shop-world.js'
