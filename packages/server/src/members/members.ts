/**
 * The member list of a server: the regions from its settings, plus those added or removed at run time. Changes are
 * saved to members.json and applied to the running replica. gossip.ts carries them to the other regions.
 */
import { optionError, SojournError } from '@sojourn/core/internal'
import { tryParseJson } from '@sojourn/net'
import type { Region } from '@sojourn/region'
import { readIfExists, writeWhole } from '@sojourn/store'
import type { MemberEntry, MemberStatus } from '@sojourn/wire'
import { checkMember, mergeEntries, parseEntries } from './entry.js'

/** The replica's functions for adding and removing regions. */
type PeerSet = Pick<Region, 'addPeer' | 'removePeer'>

export interface MembersOptions {
  readonly ownRegion: string
  /** The link address of each region in the settings; null for a region that only dials. */
  readonly peers: { readonly [region: string]: string | null }
  readonly adminPeers: { readonly [region: string]: string }
  /** The file for added and removed regions; undefined if they are not stored. */
  readonly file: string | undefined
  /** The same file in the data directory that the region is moving from. */
  readonly formerFile?: string | undefined
  /** Called after a region was added or removed, here or elsewhere. */
  readonly onChange: (entries: readonly MemberEntry[]) => void
}

/** The list is a CRDT: regions merge their copies, so the order of changes and missed messages do not matter. */
export class Members {
  readonly #options: MembersOptions
  #entries: ReadonlyMap<string, MemberEntry>
  #replica: PeerSet | undefined

  /** @throws STORE_CORRUPT, STORE_FAILED */
  constructor(options: MembersOptions) {
    this.#options = options
    const { file, formerFile } = options
    const formerEntries = readEntries(formerFile)
    const ownEntries = new Map(readEntries(file).map((entry) => [entry.region, entry]))
    this.#entries = mergeEntries(ownEntries, formerEntries) ?? ownEntries
    if (this.#entries !== ownEntries) this.#save()
  }

  /** The link address of each other region, as the replica's `peers` option takes them. */
  get peers(): { [region: string]: string | null } {
    return Object.fromEntries(this.list().map(({ region, url }) => [region, url]))
  }

  get entries(): readonly MemberEntry[] {
    return [...this.#entries.values()]
  }

  get isRemoved(): boolean {
    return this.#entries.get(this.#options.ownRegion)?.present === false
  }

  /** All other regions. */
  list(): MemberStatus[] {
    const { ownRegion, peers, adminPeers } = this.#options
    const adminOf = (region: string) => (Object.hasOwn(adminPeers, region) ? adminPeers[region] : undefined)
    const members = new Map<string, MemberStatus>()
    for (const [region, url] of Object.entries(peers))
      members.set(region, { region, url, admin: adminOf(region), from: 'settings' })
    for (const { region, present, url, admin } of this.#entries.values()) {
      if (present) members.set(region, { region, url, admin: admin ?? adminOf(region), from: 'added' })
      else members.delete(region)
    }
    members.delete(ownRegion)
    return [...members.values()]
  }

  /** Connects the list to the running replica, to which all later changes are applied. */
  bindReplica(replica: PeerSet): void {
    this.#replica = replica
  }

  /** True if adding the region would change the list. @throws INVALID_OPTION */
  wouldChange(region: string, url: string | null, admin: string | undefined): boolean {
    const { ownRegion } = this.#options
    checkMember(region, url, admin)
    if (region === ownRegion) throw optionError('region', `${JSON.stringify(region)} is this region`)
    const existing = this.list().find((member) => member.region === region)
    return existing?.url !== url || (admin !== undefined && existing.admin !== admin)
  }

  /** Adds a region. @throws INVALID_OPTION, STORE_FAILED, with the list unchanged */
  add(region: string, url: string | null, admin: string | undefined): void {
    if (!this.wouldChange(region, url, admin)) return
    this.#change({ region, url, present: true, ...(admin !== undefined && { admin }) })
  }

  /** Removes a region. False if it was no member. @throws INVALID_OPTION, STORE_FAILED, with the list unchanged */
  remove(region: string): boolean {
    const existing = this.list().find((member) => member.region === region)
    if (existing === undefined) return false
    this.#change({ region, url: existing.url, present: false })
    return true
  }

  #change(change: Omit<MemberEntry, 'version'>): void {
    const version = (this.#entries.get(change.region)?.version ?? 0) + 1
    this.merge(parseEntries([{ ...change, version }], 'INVALID_OPTION', 'the region'))
  }

  /**
   * Merges the list of another region, and applies the changes to the replica.
   * @throws INVALID_OPTION, STORE_FAILED, OVERLOADED, with the list unchanged
   */
  merge(entries: readonly MemberEntry[]): void {
    const merged = mergeEntries(this.#entries, entries)
    if (merged === undefined) return
    const oldEntries = this.#entries
    const oldPeers = this.peers
    this.#entries = merged
    try {
      this.#applyToReplica(oldPeers, this.peers)
      this.#save()
    } catch (error) {
      // Roll back, because part of the change may have been applied to the replica.
      const attemptedPeers = { ...oldPeers, ...this.peers }
      this.#entries = oldEntries
      this.#applyToReplica(attemptedPeers, oldPeers)
      throw error
    }
    this.#options.onChange([...merged.values()].filter((entry) => oldEntries.get(entry.region) !== entry))
  }

  #applyToReplica(oldPeers: MembersOptions['peers'], newPeers: MembersOptions['peers']): void {
    const replica = this.#replica
    if (replica === undefined) return
    // Add before removing. Otherwise a consistency level could briefly need more regions than there are.
    for (const [region, url] of Object.entries(newPeers)) replica.addPeer(region, url)
    for (const region of Object.keys(oldPeers)) if (!Object.hasOwn(newPeers, region)) replica.removePeer(region)
  }

  #save(): void {
    const { file } = this.#options
    if (file !== undefined) writeWhole(file, `${JSON.stringify({ format: 1, regions: this.entries }, undefined, 2)}\n`)
  }
}

const readEntries = (file: string | undefined): readonly MemberEntry[] => {
  const text = file === undefined ? undefined : readIfExists(file)
  if (text === undefined) return []
  const { format, regions } = (tryParseJson(text) ?? {}) as { format?: unknown; regions?: unknown }
  if (format !== 1)
    throw new SojournError(
      'STORE_CORRUPT',
      `${file} is damaged. Without it, the server uses the regions of the settings`,
    )
  return parseEntries(regions, 'STORE_CORRUPT', file!)
}
