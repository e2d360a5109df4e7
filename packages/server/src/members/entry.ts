/**
 * Validates and merges entries of the member list. An entry records that a region was added or removed at run time,
 * with a version that grows with each change. The newest entry per region wins, so all regions converge.
 */
import { optionError, SojournError } from '@sojourn/core/internal'
import {
  isAdminUrl,
  isPeerUrl,
  isRegionName,
  MAX_MEMBERS,
  MAX_URL_CHARS,
  type MemberEntry,
  memberEntries,
  REGION_NAMES,
} from '@sojourn/wire'

/** True if `a` replaces `b`. All regions choose alike: the higher version wins, then a removal, then the address. */
const supersedes = (a: MemberEntry, b: MemberEntry): boolean => {
  if (a.version !== b.version) return a.version > b.version
  if (a.present !== b.present) return !a.present
  return tieBreaker(a) > tieBreaker(b)
}

const tieBreaker = ({ url, admin = '' }: MemberEntry): string => `${url} ${admin}`

/** Merges two lists, associatively, commutatively and idempotently. Undefined if `theirs` has nothing new. */
export const mergeEntries = (
  ours: ReadonlyMap<string, MemberEntry>,
  theirs: readonly MemberEntry[],
): ReadonlyMap<string, MemberEntry> | undefined => {
  const isNewer = (entry: MemberEntry, list: typeof ours) => {
    const existing = list.get(entry.region)
    return existing === undefined || supersedes(entry, existing)
  }
  if (!theirs.some((entry) => isNewer(entry, ours))) return undefined
  const merged = new Map(ours)
  for (const entry of theirs) if (isNewer(entry, merged)) merged.set(entry.region, entry)
  if (merged.size > MAX_MEMBERS)
    throw new SojournError('OVERLOADED', `more than ${MAX_MEMBERS} regions have been added or removed`, {
      limit: MAX_MEMBERS,
    })
  return merged
}

/** Validates a region that is being added. @throws INVALID_OPTION, with advice for the operator */
export const checkMember = (region: string, url: string | null, admin: string | undefined): void => {
  const refuse = (option: string, text: string, allowed: string): never => {
    throw optionError(option, `${option} is ${JSON.stringify(text)}; give ${allowed}`)
  }
  if (!isRegionName(region)) refuse('region', region, REGION_NAMES)
  const lengthLimit = `of at most ${MAX_URL_CHARS} characters`
  if (url !== null && !isPeerUrl(url))
    refuse(
      'url',
      url,
      `the address of its peer listener, ws:// or wss://, ${lengthLimit}, or null if it only dials the others${isAdminUrl(url) ? '; its admin listener is --admin-url' : ''}`,
    )
  if (admin !== undefined && !isAdminUrl(admin))
    refuse('admin', admin, `the address of its admin listener, http:// or https://, ${lengthLimit}`)
}

/** Validates a list of entries from a file or a peer. @throws `code` if it is malformed */
export const parseEntries = (
  value: unknown,
  code: 'STORE_CORRUPT' | 'FRAME_INVALID' | 'INVALID_OPTION',
  where: string,
): readonly MemberEntry[] => {
  const fault = memberEntries.fault(value)
  if (fault === undefined) return value as readonly MemberEntry[]
  const problem = [...fault.path, `give ${fault.allowed}`].join(': ')
  throw new SojournError(code, `${where} is not a list of regions (${problem})`)
}
