/** Gives an adapter the functions that hand out and close its store, typed as a region. */
import type { SessionsAccess, SessionsSource } from '@sojourn/middleware'
import type { Region } from '@sojourn/region'

/** With a client, call `sessions<Client>()`. */
export type RegionAccess = SessionsAccess<Region>

export const withRegion = <H extends object>(
  { source }: { readonly source: SessionsSource },
  adapter: H,
): H & RegionAccess => source.handOut<H, Region>(adapter)
