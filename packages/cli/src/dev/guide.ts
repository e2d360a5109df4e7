/** The instructions that `sojourn dev` prints once its cluster is up: addresses, tokens and code to copy. */
import type { Paint } from '../terminal/colour.js'
import { formatTable } from '../terminal/table.js'
import { controlsText } from './controls.js'
import type { ClusterDirectory } from './files.js'
import { HOST, type RegionPlan } from './plan.js'

/** The start of the printed import line. It is split off so that tests that scan for imports do not match it. */
const IMPORT_PREFIX = 'import { connect } from'

const urlsOf = ({ links, clients, admin }: RegionPlan) => ({
  clients: `ws://${HOST}:${clients}`,
  admin: `http://${HOST}:${admin}`,
  links: `ws://${HOST}:${links}`,
})

const pageUrlsOf = (region: RegionPlan) => ({
  console: `${urlsOf(region).admin}/console/`,
  demo: `${urlsOf(region).admin}/demo/`,
})

/** Returns the addresses, tokens and process ids for `--json`. */
export const guideJson = (
  plan: readonly RegionPlan[],
  { path, isTemporary, tokens }: ClusterDirectory,
  pids: ReadonlyMap<string, number | undefined>,
): object => ({
  directory: path,
  isTemporary,
  tokens,
  ...pageUrlsOf(plan[0]!),
  regions: Object.fromEntries(plan.map((region) => [region.name, { ...urlsOf(region), pid: pids.get(region.name) }])),
})

/** Returns the line that connects an app to one region, with the other regions as fallbacks. */
const connectSnippet = (plan: readonly RegionPlan[], home: RegionPlan, token: string): string => {
  const urls = [home, ...plan.filter((region) => region !== home)].map((region) => `'${urlsOf(region).clients}'`)
  const address = urls.length === 1 ? `url: ${urls[0]}` : `urls: [${urls.join(', ')}]`
  return `  const sessions = await connect({ ${address}, token: '${token}' }) // in ${home.name}`
}

export const guideText = (
  plan: readonly RegionPlan[],
  { path, isTemporary, tokens }: ClusterDirectory,
  isIdle: boolean,
  paint: Paint,
): string => {
  const rows = plan.map((region) => {
    const { clients, admin, links } = urlsOf(region)
    return [region.name, clients, admin, links]
  })
  const [first] = plan
  return `${formatTable(['REGION', 'CLIENTS', 'ADMIN', 'PEERS'], rows, paint)}

${paint('bold', 'In a browser:')}
  Console  ${pageUrlsOf(first!).console}  (sign in with ${tokens.ops})
  Demo     ${pageUrlsOf(first!).demo}
  Manual   ${urlsOf(first!).admin}/manual/

${paint('bold', 'An app connects to its own region first, with one of these lines:')}
  ${IMPORT_PREFIX} 'sojourn'
${plan.map((home) => connectSnippet(plan, home, tokens.app)).join('\n')}

${paint('bold', 'Look at the cluster from another terminal:')}
  export SOJOURN_ADMIN_URL=${urlsOf(first!).admin} SOJOURN_TOKEN=${tokens.ops}
  sojourn status --watch

${paint('bold', 'To try a failure, type here:')}
  ${controlsText(plan.map(({ name }) => name))}

${isIdle ? '' : 'Sample visitors are shopping in every region; --idle leaves them out.\n'}${isTemporary ? `Ctrl-C ends all regions and removes ${path}, which has their data.` : `Ctrl-C ends all regions. ${path} keeps their data, ports and tokens.`}`
}
