/**
 * The member list of a server: the regions from its settings, plus those added or removed at run time. Changes are
 * saved to members.json and applied to the running replica. gossip.ts carries them to the other regions.
 */
import { SojournError } from '@sojourn/core/internal'
import { jsonIn } from '@sojourn/net'
import { readIfThere, writeWhole } from '@sojourn/store'
import type { MemberEntry, MemberStatus } from '@sojourn/wire'
import { checkMember, joinEntries, parseEntries } from './entry.js'

/** The replica's functions for adding and removing regions. */
interface Regions {
  addPeer(region: string, url: string | null): void
  removePeer(region: string): boolean
}

export interface MembersOptions {
  /** The name of this region. */
  readonly own: string
  /** The regions and addresses from the settings. */
  readonly peers: { readonly [region: string]: string | null }
  readonly adminPeers: { readonly [region: string]: string }
  /** The file for added and removed regions; undefined if they are not stored. */
  readonly file: string | undefined
  /** The same file in the data directory that the region is moving from. */
  readonly formerFile?: string | undefined
  /** Called after a region was added or removed, here or elsewhere. */
  readonly changed: (entries: readonly MemberEntry[]) => void
}

/** Regions merge their lists, so neither the order of changes nor missed messages affect the result. */
export class Members {
  readonly #options: MembersOptions
  #entries: ReadonlyMap<string, MemberEntry>
  #regions: Regions | undefined

  /** @throws STORE_CORRUPT, STORE_FAILED */
  constructor(options: MembersOptions) {
    this.#options = options
    const { file, formerFile } = options
    const former = entriesIn(formerFile)
    const own = new Map(entriesIn(file).map((entry) => [entry.region, entry]))
    this.#entries = joinEntries(own, former) ?? own
    if (this.#entries !== own) this.#save()
  }

  /** The link address of each other region, as the replica's `peers` option takes them. */
  get peers(): { [region: string]: string | null } {
    return Object.fromEntries(this.list().map(({ region, url }) => [region, url]))
  }

  get entries(): readonly MemberEntry[] {
    return [...this.#entries.values()]
  }

  /** True if this region has been removed. */
  get isRemoved(): boolean {
    return this.#entries.get(this.#options.own)?.present === false
  }

  /** All other regions. */
  list(): MemberStatus[] {
    const { own, peers, adminPeers } = this.#options
    const adminOf = (region: string) => (Object.hasOwn(adminPeers, region) ? adminPeers[region] : undefined)
    const members = new Map<string, MemberStatus>()
    for (const [region, url] of Object.entries(peers))
      members.set(region, { region, url, admin: adminOf(region), from: 'settings' })
    for (const { region, present, url, admin } of this.#entries.values()) {
      if (present) members.set(region, { region, url, admin: admin ?? adminOf(region), from: 'added' })
      else members.delete(region)
    }
    members.delete(own)
    return [...members.values()]
  }

  /** Connects the list to the running replica, to which all later changes are applied. */
  serve(regions: Regions): void {
    this.#regions = regions
  }

  /** True if adding the region would change the list. @throws INVALID_OPTION */
  wouldChange(region: string, url: string | null, admin: string | undefined): boolean {
    const { own } = this.#options
    checkMember(region, url, admin)
    if (region === own)
      throw new SojournError('INVALID_OPTION', `${JSON.stringify(region)} is this region`, { option: 'region' })
    const known = this.list().find((member) => member.region === region)
    return known?.url !== url || (admin !== undefined && known.admin !== admin)
  }

  /** Adds a region. @throws INVALID_OPTION, STORE_FAILED, and then leaves the list unchanged */
  add(region: string, url: string | null, admin: string | undefined): void {
    if (!this.wouldChange(region, url, admin)) return
    this.#change({ region, url, present: true, ...(admin !== undefined && { admin }) })
  }

  /**
   * Removes a region, and returns false if it was not a member.
   * @throws INVALID_OPTION, STORE_FAILED, and then leaves the list unchanged
   */
  remove(region: string): boolean {
    const known = this.list().find((member) => member.region === region)
    if (known === undefined) return false
    this.#change({ region, url: known.url, present: false })
    return true
  }

  #change(change: Omit<MemberEntry, 'version'>): void {
    const version = (this.#entries.get(change.region)?.version ?? 0) + 1
    const [entry] = parseEntries([{ ...change, version }], 'INVALID_OPTION', 'the region')
    this.join([entry!])
  }

  /**
   * Merges the list of another region, and applies the changes to the replica. Returns true if there were any.
   * @throws INVALID_OPTION, STORE_FAILED, OVERLOADED, and then leaves the list unchanged
   */
  join(entries: readonly MemberEntry[]): boolean {
    const joined = joinEntries(this.#entries, entries)
    if (joined === undefined) return false
    const before = this.#entries
    const old = this.peers
    this.#entries = joined
    try {
      this.#apply(old, this.peers)
      this.#save()
    } catch (error) {
      // Roll back, because part of the change may have been applied to the replica.
      const tried = { ...old, ...this.peers }
      this.#entries = before
      this.#apply(tried, old)
      throw error
    }
    this.#options.changed([...joined.values()].filter((entry) => before.get(entry.region) !== entry))
    return true
  }

  #apply(from: MembersOptions['peers'], to: MembersOptions['peers']): void {
    const regions = this.#regions
    if (regions === undefined) return
    // Add before removing, so that no consistency level needs more regions than exist in between.
    for (const [region, url] of Object.entries(to)) regions.addPeer(region, url)
    for (const region of Object.keys(from)) if (!Object.hasOwn(to, region)) regions.removePeer(region)
  }

  #save(): void {
    const { file } = this.#options
    if (file !== undefined) writeWhole(file, `${JSON.stringify({ format: 1, regions: this.entries }, undefined, 2)}\n`)
  }
}

const entriesIn = (file: string | undefined): readonly MemberEntry[] => {
  const text = file === undefined ? undefined : readIfThere(file)
  if (text === undefined) return []
  const { format, regions } = (jsonIn(text) ?? {}) as { format?: unknown; regions?: unknown }
  if (format !== 1)
    throw new SojournError(
      'STORE_CORRUPT',
      `${file} is damaged. Without it, the server uses the regions of the settings`,
    )
  return parseEntries(regions, 'STORE_CORRUPT', file!)
}
