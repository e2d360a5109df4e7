/**
 * Publishes to clients which server runs each shard, and at which address. A client can then call a session's owner
 * directly, which saves a hop between servers.
 */
import { ownAddress } from '@sojourn/region'
import { isLoopback } from '../admin/hosts.js'
import type { ClientGate } from '../client-gate.js'
import type { ServerContext } from '../context.js'

export class OwnerAddresses {
  readonly #server: ServerContext
  readonly #gate: ClientGate
  /** The client address of each other server, by id. Undefined while it is requested, and empty if there is none. */
  readonly #addresses = new Map<string, string | undefined>()

  constructor(server: ServerContext, gate: ClientGate) {
    this.#server = server
    this.#gate = gate
  }

  /** The client address of this server. Undefined until it is known, and empty if there is none. */
  get ownAddress(): string | undefined {
    const { config, tls } = this.#server
    const { advertise, host, port } = config.settings.clients
    if (port === undefined) return ''
    const address = this.#gate.listener?.address
    if (address === undefined) return undefined
    if (advertise !== undefined) return advertise
    // Servers that share a database may be on different machines, so a loopback address is of no use to clients.
    if (isLoopback(host) && config.location !== undefined) return ''
    const hostName = ['0.0.0.0', '::'].includes(host) ? ownAddress() : host
    const scheme = tls.clients.credentials.cert === undefined ? 'ws' : 'wss'
    return `${scheme}://${hostName.includes(':') ? `[${hostName}]` : hostName}:${address.port}`
  }

  /** Sends clients the current owners, and requests the addresses of new owners. Runs every few seconds. */
  update(): void {
    const { roster, member } = this.#server.opened.region
    for (const id of this.#addresses.keys())
      if (!roster.members.some((other) => other.id === id)) this.#addresses.delete(id)
    const ownerIds = roster.owners.map((owner) => (owner?.id === member.id ? undefined : owner?.id))
    for (const id of new Set(ownerIds)) if (id !== undefined && !this.#addresses.has(id)) void this.#requestAddress(id)
    const addresses = ownerIds.map((id) => (id === undefined ? '' : (this.#addresses.get(id) ?? '')))
    const urls = [...new Set(addresses)].filter((address) => address !== '').sort()
    // `owners` has a 1-based index into `urls` for each shard. 0 means this server, or an unknown address.
    this.#gate.listener?.showOwners({ urls, owners: addresses.map((address) => urls.indexOf(address) + 1) })
  }

  async #requestAddress(id: string): Promise<void> {
    this.#addresses.set(id, undefined)
    // An app in the same region has no address for clients, and lacks this call.
    const address = await this.#server.opened.wholeRegion.onProcess(id, 'clients').catch(() => '')
    // A server that is starting is asked again later.
    if (typeof address !== 'string') this.#addresses.delete(id)
    else {
      this.#addresses.set(id, address)
      this.update()
    }
  }
}
