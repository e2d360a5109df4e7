/**
 * The admin client for `--location`. Instead of sending HTTP requests to a server, it attaches the command to the
 * region on the first call, and runs the admin handlers in this process. Commands use both kinds of client alike.
 */
import { pathToFileURL } from 'node:url'
import { systemClock } from '@sojourn/core/internal'
import { bodyOf, readText } from '@sojourn/net'
import type { AttachedRegion } from '@sojourn/server'
import { AdminClient, dataPathsIn, loadAttachSettings } from '@sojourn/server/parts'
import { holdsSessions } from '@sojourn/store'
import type { AdminCall, AdminRequest } from '@sojourn/wire'
import type { Invocation } from '../command.js'
import { invalidFlagError } from '../flags/flags.js'
import { isDatabase, type LOCATION_FLAGS, rethrowWithFlagHint } from '../flags/location-flags.js'
import { configInput } from '../flags/settings-flags.js'
import { type AdminFlags, FLAG_NAMES, readCredentials } from './admin-client.js'
import { actAsOwner } from './directory-owner.js'

export interface LocationInvocation extends Pick<Invocation, 'env' | 'out'> {
  readonly flags: Invocation<typeof LOCATION_FLAGS>['flags'] & AdminFlags & { readonly showData?: string | undefined }
}

/** The longest delay that a timer accepts. */
const FOREVER_MS = 2 ** 31 - 1

/** Returns the path of the store if the location is a server's data directory, and otherwise the location itself. */
const resolveStorePath = (location: string): string => {
  const { store } = dataPathsIn(location)
  return !isDatabase(location) && holdsSessions(store) ? store : location
}

type SecretFlags = Partial<Pick<LocationInvocation['flags'], keyof AdminFlags | 'tlsFromSecret'>>

/** Reads the region's secrets, keys and certificates from flags and variables. @throws INVALID_OPTION */
export const readRegionSecrets = ({ flags, env }: { readonly flags: SecretFlags; readonly env: NodeJS.ProcessEnv }) => {
  const { certFile, keyFile, caFile, tlsFromSecret } = flags
  const settings = loadAttachSettings(configInput({ ...flags }, env))
  if (tlsFromSecret) return { ...settings, tls: { fromSecret: true } }
  return { ...settings, tls: certFile === undefined ? undefined : { certFile, keyFile, caFile } }
}

export class LocationClient extends AdminClient {
  readonly #location: string
  readonly #options: Parameters<typeof AttachedRegion.attach>[0]
  #attaching: Promise<AttachedRegion> | undefined
  #attached: AttachedRegion | undefined
  readonly #cleanups: (() => void)[] = []

  /** @param clients the command's clients so far. The caller appends this one to the list */
  private constructor(location: string, invocation: LocationInvocation, clients: readonly LocationClient[]) {
    const { token, tls } = readCredentials(invocation.flags, invocation.env)
    // This URL is never requested. It only distinguishes the clients of one command.
    super(pathToFileURL(`/${clients.length}`), token, tls, FLAG_NAMES)
    this.#location = location
    this.#options = {
      attachTo: { ...readRegionSecrets(invocation), location: resolveStorePath(location) },
      showData: invocation.flags.showData?.split(',').map((pointer) => pointer.trim()) ?? [],
      otherRegions: () => clients.flatMap((client) => client.#attached ?? []),
      onError: (error) => invocation.out.notice(`sojourn: ${error instanceof Error ? error.stack : error}`),
    }
  }

  /** Creates a client for each location in the flags. @throws INVALID_OPTION */
  static createAll(invocation: LocationInvocation): LocationClient[] {
    const { location = [], locationFile } = invocation.flags
    const fileLocations =
      locationFile === undefined ? [] : [readText(locationFile, '--location-file').trim().replace(/\s+/g, ',')]
    const clients: LocationClient[] = []
    for (const each of [...location, ...fileLocations]) {
      if (each.trim() === '') throw invalidFlagError('--location', each, 'a directory, or the address of a database')
      clients.push(new LocationClient(each, invocation, clients))
    }
    return clients
  }

  /** The name in messages. A database address is not shown, because it may contain a password. */
  override get name(): string {
    return isDatabase(this.#location) ? 'the database' : this.#location
  }

  /** Attaches to the region on the first call. Later calls return the same attachment. */
  attach(): Promise<AttachedRegion> {
    this.#attaching ??= this.#attach().catch(rethrowWithFlagHint)
    return this.#attaching
  }

  async #attach(): Promise<AttachedRegion> {
    const { AttachedRegion } = await import('@sojourn/server')
    // The timers and sockets of a region do not keep a process alive, so hold a timer that does.
    const keepAlive = systemClock.after(FOREVER_MS, () => {})
    keepAlive.hold()
    this.#cleanups.push(keepAlive.cancel)
    if (!isDatabase(this.#location)) this.#cleanups.push(await actAsOwner(String(this.#options.attachTo.location)))
    this.#attached = await AttachedRegion.attach(this.#options)
    return this.#attached
  }

  override async askRaw<N extends AdminCall>(name: N, request: AdminRequest<N>): Promise<AsyncIterable<Buffer>> {
    return bodyOf(await (await this.attach()).answer(name, request).catch(rethrowWithFlagHint))
  }

  /** Detaches from the region, hands back any shards that this command ran, and restores the user. */
  override async close(): Promise<void> {
    try {
      await (await this.#attaching?.catch(() => undefined))?.close()
    } finally {
      for (const cleanup of this.#cleanups.splice(0)) cleanup()
    }
  }
}
