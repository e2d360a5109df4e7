/**
 * Each shard has its own link (a WebSocket) to the same shard in every other region, and all of them use one address.
 * The dialing side names the shard in the URL's query. This file builds and parses those URLs.
 */

export interface LinkShard {
  readonly shard: number
  /** The number of shards of the region. */
  readonly shards: number
}

/** The shard of a region that has only one, or of a standalone replica. */
export const ONLY_SHARD: LinkShard = { shard: 0, shards: 1 }

const NUMBER = /^\d{1,4}$/

/**
 * Returns the address of the same shard in another region. A region with one shard is dialed without a query.
 * @example shardUrl('wss://us.example.net', { shard: 3, shards: 16 }) // 'wss://us.example.net/?shard=3&shards=16'
 * @param proof proves that the dialing region has been split into more shards, so that the other one does the same
 */
export const shardUrl = (url: string, { shard, shards }: LinkShard, proof?: string): string => {
  if (shards === 1) return url
  const address = new URL(url)
  address.searchParams.set('shard', String(shard))
  address.searchParams.set('shards', String(shards))
  if (proof !== undefined) address.searchParams.set('split', proof)
  return address.href
}

/** Extracts the proof of a split from the path and query of a request. */
export const splitProofIn = (url = ''): string | undefined => /[?&]split=([0-9a-f]{64})(?:&|$)/.exec(url)?.[1]

/**
 * Returns the shard that an incoming connection is for.
 * @example parseLinkShard('/?shard=3&shards=16') // { shard: 3, shards: 16 }
 * @param url the path and query of the request
 */
export const parseLinkShard = (url = ''): LinkShard => {
  const query = new URLSearchParams(url.slice(url.indexOf('?') + 1))
  const shard = query.get('shard') ?? ''
  const shards = query.get('shards') ?? ''
  return NUMBER.test(shard) && NUMBER.test(shards) ? { shard: Number(shard), shards: Number(shards) } : ONLY_SHARD
}

/** Returns the reason for refusing a link, with its error code, if the regions have different numbers of shards. */
export const shardRefusal = (dialing: LinkShard, dialed: LinkShard): string | undefined =>
  dialing.shards === dialed.shards
    ? undefined
    : `OPTIONS_DIFFER: the dialed region has ${dialed.shards} shards, the dialing one ${dialing.shards}. Set the same \`shards\``

/** Extracts the dialed region's number of shards from such a refusal. Returns undefined for other reasons. */
export const shardCountInRefusal = (why: string): number | undefined =>
  Number(/^OPTIONS_DIFFER: the dialed region has (\d{1,4}) shards/.exec(why)?.[1]) || undefined
