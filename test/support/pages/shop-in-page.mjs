/** The demo without its user interface. */
import '../../../packages/console/web/demo/platform/globals.ts'
import { ShopWorld } from '@sojourn/sim/shop'

globalThis.ShopWorld = ShopWorld
