/**
 * Publishes to clients which server runs each shard, and at which address. A client can then call a session's owner
 * directly, which saves a hop between servers.
 */
import type { TlsFiles } from '@sojourn/net'
import { ownAddress } from '@sojourn/region'
import type { ClientListener } from '@sojourn/region/clients'
import { isLoopback } from '../admin/hosts.js'
import type { Config } from '../config/load.js'
import type { OpenedRegion } from './open-region.js'

export interface OwnerAddressesOptions extends Pick<OpenedRegion, 'region' | 'wholeRegion'> {
  readonly config: Pick<Config, 'settings' | 'location'>
  /** The certificates of the client listener. */
  readonly tls: TlsFiles
  /** Undefined until clients can connect. */
  readonly listener: () => ClientListener | undefined
}

export class OwnerAddresses {
  readonly #options: OwnerAddressesOptions
  /** The client address of each other server, by id. Undefined while it is requested, and empty if there is none. */
  readonly #addresses = new Map<string, string | undefined>()

  constructor(options: OwnerAddressesOptions) {
    this.#options = options
  }

  /** The client address of this server. Undefined until it is known, and empty if there is none. */
  get ownAddress(): string | undefined {
    const { config, tls, listener } = this.#options
    const { advertise, host, port } = config.settings.clients
    if (port === undefined) return ''
    const address = listener()?.address
    if (address === undefined) return undefined
    if (advertise !== undefined) return advertise
    // Servers that share a database may be on different machines, so a loopback address is of no use to clients.
    if (isLoopback(host) && config.location !== undefined) return ''
    const hostName = ['0.0.0.0', '::'].includes(host) ? ownAddress() : host
    const scheme = tls.credentials.cert === undefined ? 'ws' : 'wss'
    return `${scheme}://${hostName.includes(':') ? `[${hostName}]` : hostName}:${address.port}`
  }

  /** Sends clients the current owners, and requests the addresses of new owners. Runs every few seconds. */
  update(): void {
    const { region, listener } = this.#options
    const { roster, member } = region
    for (const id of this.#addresses.keys())
      if (!roster.members.some((other) => other.id === id)) this.#addresses.delete(id)
    const ownerIds = roster.owners.map((owner) => (owner?.id === member.id ? undefined : owner?.id))
    for (const id of new Set(ownerIds)) if (id !== undefined && !this.#addresses.has(id)) void this.#requestAddress(id)
    const addresses = ownerIds.map((id) => (id === undefined ? '' : (this.#addresses.get(id) ?? '')))
    const urls = [...new Set(addresses)].filter((address) => address !== '').sort()
    // `owners` has a 1-based index into `urls` for each shard. 0 means this server, or an unknown address.
    listener()?.showOwners({ urls, owners: addresses.map((address) => urls.indexOf(address) + 1) })
  }

  async #requestAddress(id: string): Promise<void> {
    this.#addresses.set(id, undefined)
    // An older server does not support this call.
    const address = await this.#options.wholeRegion.onProcess(id, 'clients').catch(() => '')
    // A server that is starting is asked again later.
    if (typeof address !== 'string') this.#addresses.delete(id)
    else {
      this.#addresses.set(id, address)
      this.update()
    }
  }
}
