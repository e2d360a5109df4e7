/**
 * Tells the apps of a directory about each other's keepers (ADR 144). Each app that shares the directory writes a
 * *post*, a small file beside its socket. Unlike a handshake, a file can be read while its author is blocked. Posts count
 * only while the roster lists their authors.
 */
import { join } from 'node:path'
import { type Clock, type Member, tryOrUndefined } from '@sojourn/core/internal'
import { tryParseJson } from '@sojourn/net'
import { readIfExists, writeWhole } from '@sojourn/store'

export interface Post {
  /** Random, and the same for all regions that one process has opened. Pids repeat between containers. */
  readonly process: string
  /** The same for all processes that share a limit of memory. */
  readonly container: string
  readonly canStart: boolean
  /** The keeper that it has started. */
  readonly keeper?: PostedKeeper | undefined
}

export interface PostedKeeper {
  /** Its id in the roster. The parent chooses it, because it may be blocked by the time the keeper joins. */
  readonly id: string
  readonly startedAt: number
}

/** How long after its start the apps expect a keeper that has not joined yet. */
const EXPECTED_MS = 10_000

export class Posts {
  /** The posts of the last roster, by the ids of their authors. */
  all: ReadonlyMap<string, Post> = new Map()
  readonly #folder: string
  readonly #id: string
  readonly #clock: Clock
  #listedIds: readonly string[] = []
  /** The posted keepers that a roster has listed. If one of them is missing later, it has ended. */
  #joinedIds: readonly string[] = []

  constructor(folder: string, id: string, clock: Clock) {
    this.#folder = folder
    this.#id = id
    this.#clock = clock
  }

  read(members: readonly Member[]): void {
    this.#listedIds = members.map(({ id }) => id)
    const entries = this.#listedIds.flatMap((id) => {
      const post = members.length > 1 ? (tryParseJson(this.#textOf(id)) as Post | undefined) : undefined
      return post ? [[id, post] as const] : []
    })
    this.all = new Map(entries)
    this.#joinedIds = this.#keepers
      .map(({ id }) => id)
      .filter((id) => this.#listedIds.includes(id) || this.#joinedIds.includes(id))
  }

  /** Writes or withdraws this process's post. Returns true if that has changed it. @throws STORE_FAILED */
  publish(post: Post | undefined): boolean {
    const text = JSON.stringify(post) ?? ''
    if (text === this.#textOf(this.#id)) return false
    writeWhole(this.#fileOf(this.#id), text, this.#id, false)
    return true
  }

  /** True for a keeper that has joined, or is still expected to. */
  isAlive = (keeper: PostedKeeper): boolean =>
    this.#joinedIds.includes(keeper.id) ? this.#listedIds.includes(keeper.id) : this.#ageOf(keeper) < EXPECTED_MS

  /** True if the apps are on standby. They still run the shards until the keeper has joined. */
  get hasKeeper(): boolean {
    return this.#keepers.some(this.isAlive)
  }

  get #keepers(): PostedKeeper[] {
    return [...this.all.values()].flatMap(({ keeper }) => keeper ?? [])
  }

  /** The processes of a directory share a clock. If that jumps in either direction, the keeper counts as old. */
  #ageOf({ startedAt }: PostedKeeper): number {
    return Math.abs(this.#clock.now() - startedAt)
  }

  #textOf(id: string): string {
    return tryOrUndefined(() => readIfExists(this.#fileOf(id))) ?? ''
  }

  #fileOf(id: string): string {
    return join(this.#folder, `${id}.post`)
  }
}
