/** Preloaded into an app. Its first `endSubject` fails, as if the region were unavailable. */
import { openRegion } from '@sojourn/region'

const region = await openRegion({ region: 'any', location: ':memory:' })
const prototype = Object.getPrototypeOf(region)
await region.close()

const { endSubject } = prototype
prototype.endSubject = async () => {
  prototype.endSubject = endSubject
  throw new Error('the region is unavailable')
}
