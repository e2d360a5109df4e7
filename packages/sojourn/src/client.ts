/** The entry point `sojourn/client`: the session API over the network. */
export {
  CLIENT_OPTIONS,
  type ClientLimits,
  type ClientOptions,
  connect,
  type Dial,
  type DialOptions,
  type LinkChange,
  type NearCacheOptions,
  /** @deprecated Internal. */
  openClient,
  /** @deprecated Internal. */
  openProcessClient,
  type TlsOptions,
} from '@sojourn/client'
export * from '@sojourn/client/edge'
