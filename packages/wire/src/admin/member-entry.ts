/**
 * The JSON shape of membership changes: the regions that were added or removed with `sojourn region`. Servers gossip
 * these entries to each other, and keep the highest version of each.
 */
import { isAddress, textRule, wholeNumberRule } from '@sojourn/core/internal'
import { flag, type JsonOf, list, maybe, shapeOfRule, strictStruct } from '../json.js'
import { isRegionName, REGION_NAMES } from '../region-name.js'

/** The maximum number of entries, including those of removed regions. */
export const MAX_MEMBERS = 64
export const MAX_URL_CHARS = 256

export const isPeerUrl = (text: unknown): text is string =>
  isAddress(text, /^wss?:$/) && String(text).length <= MAX_URL_CHARS
export const isAdminUrl = (text: unknown): text is string =>
  isAddress(text, /^https?:$/) && String(text).length <= MAX_URL_CHARS

const memberEntry = strictStruct({
  region: shapeOfRule(textRule(REGION_NAMES, isRegionName)),
  /** Increases with each change. The entry with the higher version wins. */
  version: shapeOfRule(wholeNumberRule(1, Number.MAX_SAFE_INTEGER - 1)),
  /** False if the region was removed. */
  present: flag,
  /** The address of the region's peer listener. Null if it has none, and only dials other regions. */
  url: shapeOfRule<string | null>({
    allowed: 'an address with ws:// or wss://, or null',
    takes: (value) => value === null || isPeerUrl(value),
  }),
  /** The address of its admin listener, if known. */
  admin: maybe(shapeOfRule<string>({ allowed: 'an address with http:// or https://', takes: isAdminUrl })),
})

export type MemberEntry = JsonOf<typeof memberEntry>
export const memberEntries = list(memberEntry, MAX_MEMBERS)
