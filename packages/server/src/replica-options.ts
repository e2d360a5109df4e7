/** Converts a server's settings to the options with which it opens its region. */
import type { Config } from './config/load.js'
import { eventOptions } from './config/sinks.js'

/** Returns all options except location, peers and ports. @throws INVALID_OPTION if the key ring cannot be read */
export const replicaOptions = ({ settings, from, secret, acceptedSecret, subjectKey, readKeys }: Config) => {
  const encryption = readKeys()
  const { region, links, reuse, consistency, fsync, erasureInterval, maxClockSkew, purgeGrace, limits } = settings
  const { heartbeat, timeout, maxReconnectDelay, digestInterval, maxVersion } = links
  // The config loader has already applied the profile's timeouts.
  const { profile: _, ...session } = settings.session
  return {
    region,
    ...(links.port !== undefined && { listen: { host: links.host, port: links.port } }),
    ...(secret !== undefined && { secret }),
    ...(acceptedSecret !== undefined && { acceptedSecret }),
    ...(subjectKey !== undefined && { subjectKey }),
    reuse,
    ...(encryption !== undefined && { encryption }),
    session,
    consistency,
    fsync,
    maxFormat: settings.maxFormat,
    erasureInterval,
    maxClockSkew,
    purgeGrace,
    ...eventOptions(settings, from),
    links: { heartbeat, timeout, maxReconnectDelay, digestInterval, maxVersion },
    limits,
  }
}
