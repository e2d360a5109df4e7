/**
 * `sojourn verify` checks that all regions hold the same records, and prints those that differ. The comparison itself
 * is in @sojourn/server, because the console uses it too.
 */
import { type CompareOptions, compareRegions, differingText } from '@sojourn/server/parts'
import { type AdminAnswer, incompleteText } from '@sojourn/wire'
import type { AdminClient } from '../admin/admin-client.js'
import { fetchRegionReports, type RegionReport } from '../admin/regions.js'
import { EXIT } from '../exit-codes.js'
import type { Output } from '../terminal/output.js'
import { formatTable } from '../terminal/table.js'
import { warnOfSkippedRegions } from './status.js'

/** The maximum number of differing keys that are listed. The rest are only counted. */
const MAX_SHOWN_KEYS = 20

const printVerdict = (reports: readonly RegionReport[], verdict: AdminAnswer<'verify'>, out: Output): void => {
  const { agree, differ, movingKeys = [], records } = verdict
  const incomplete = incompleteText(verdict)
  const names = Object.keys(records)
  const rows = reports.map(({ region, why }) => [region, records[region] ?? why])
  out.text(formatTable(['REGION', 'RECORDS'], rows))
  for (const { key, versions } of differ.slice(0, MAX_SHOWN_KEYS))
    out.text(`${key}: ${names.map((region) => `${region} ${versions[region]?.slice(0, 8) ?? 'none'}`).join(', ')}`)
  if (differ.length > MAX_SHOWN_KEYS) out.text(`… and ${differ.length - MAX_SHOWN_KEYS} more`)
  for (const key of movingKeys.slice(0, MAX_SHOWN_KEYS)) out.text(`${key}: kept changing`)
  if (differ.length > 0) out.text(out.paint('red', differingText(differ.length)))
  if (incomplete) out.text(out.paint('red', `${incomplete}. Check the links, or give a longer --wait`))
  if (agree) {
    const others = reports.length > names.length ? '. The other regions did not answer' : ''
    const same = `${names.map((name) => JSON.stringify(name)).join(', ')} hold the same records`
    out.text(out.paint('green', `${names.length > 1 ? same : 'There was no other region to compare with'}${others}`))
  }
}

/** Exits with 1 unless all records were proved equal, and with 5 if they were but a region did not answer. */
export const verify = async (
  clients: readonly AdminClient[],
  options: CompareOptions,
  out: Output,
): Promise<number> => {
  const reports = await fetchRegionReports(clients)
  if (!out.isJson) warnOfSkippedRegions(reports, out)
  const regions = reports.flatMap(({ region, client, status }) => (client && status ? [{ region, client }] : []))
  const verdict = await compareRegions(regions, reports, options, out.progress())
  if (out.isJson) out.json(verdict)
  else printVerdict(reports, verdict, out)
  if (!verdict.agree) return EXIT.negative
  return verdict.complete ? EXIT.ok : EXIT.unreachable
}
