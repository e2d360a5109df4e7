/** The overview cards that show the regions and the links between them, as a map and as a table. */
import { conditionOf, conditionText, isLinkOpen, shownLagOf } from '@sojourn/wire/edge'
import { RegionMap } from '../../shared/region-map.js'
import { bytes, count, duration, number, relative } from '../format.js'
import { type Direction, directionsOf, hasNoApp, linksOf, type Region, regionState } from '../health.js'
import { Badge, Card, Table } from '../parts/blocks.js'

/** With more regions, labels on the map would overlap. The table still has all figures. */
const MAX_LABELLED = 3

/** The tone of each state's badge, and the style of its line on the map. */
const STYLES = {
  live: { tone: 'good', line: 'up' },
  relayed: { tone: 'good', line: 'unknown' },
  lagging: { tone: 'warn', line: 'slow' },
  stalled: { tone: 'bad', line: 'down' },
  down: { tone: 'bad', line: 'down' },
  unknown: { tone: 'muted', line: 'unknown' },
} as const

const LinkLabel = ({ from, to, both, state, lag, rtt, skew }: ReturnType<typeof linksOf>[number]) => (
  <p class="link-label">
    <span class="visually-hidden">
      {from} and {to}:{' '}
    </span>
    {state === 'stalled' || state === 'unknown' || !both.every(isLinkOpen) ? (
      <Badge tone={STYLES[state].tone}>{state}</Badge>
    ) : (
      <>
        <strong class={state === 'lagging' ? 'warn' : ''}>lag {duration(Math.round(lag))}</strong>
        <span class="muted">round trip {duration(rtt)}</span>
        <span class="muted">skew {duration(Math.round(skew))}</span>
      </>
    )}
  </p>
)

export const Regions = ({ regions }: { regions: readonly Region[] }) => {
  const isLabelled = regions.length <= MAX_LABELLED
  const nodes = regions.map((region) => {
    const { name, status } = region
    const [state, tone] = regionState(region, regions)
    const content = (
      <p class="node" data-tone={tone}>
        <strong title={name}>{name}</strong> <Badge tone={tone}>{state}</Badge>
        {isLabelled && (
          <span class="muted small">{status ? count(status.replica.sessions, 'session') : 'no figures'}</span>
        )}
      </p>
    )
    return { name, content }
  })
  const links = linksOf(regions).map((link) => ({
    ...link,
    state: STYLES[link.state].line,
    label: isLabelled && <LinkLabel {...link} />,
  }))
  // A region without an app opens no links, so it may have peers that the console does not see.
  const isAlone = regions.length === 1 && !hasNoApp(regions[0]!)
  return (
    <Card title="Regions" aside={isAlone && 'No other region has a copy'}>
      <div class={isLabelled ? 'map' : 'map crowded'} style={{ '--regions': regions.length }}>
        <RegionMap regions={nodes} links={links} />
      </div>
    </Card>
  )
}

const whileUp = (name: 'rtt' | 'skew') => (link: Direction) => (isLinkOpen(link) ? duration(link[name]) : undefined)

export const LinkTable = ({ regions }: { regions: readonly Region[] }) => (
  <Card title="Links" aside="Lag is the age of the oldest change that the receiver has not acknowledged">
    <Table
      label="Each direction of each link"
      rows={directionsOf(regions)}
      keyOf={({ from, to }) => `${from} ${to}`}
      columns={{
        Link: ({ from, to }) => `${from} → ${to}`,
        State: (link) => <Badge tone={STYLES[conditionOf(link)].tone}>{conditionText(link)}</Badge>,
        '#Lag': (link) => (shownLagOf(link) === undefined ? undefined : duration(Math.round(link.lag))),
        '#Unacknowledged': ({ unacked }) => number(unacked),
        '#Backlog': ({ unackedBytes }) => bytes(unackedBytes),
        '#Incoming backlog': ({ toReceiveBytes, receiveLag = 0 }) =>
          toReceiveBytes ? `${bytes(toReceiveBytes)}, ${duration(Math.round(receiveLag))}` : bytes(toReceiveBytes),
        '#Round trip': whileUp('rtt'),
        '#Clock skew': whileUp('skew'),
        'Last failure': ({ lastError }) =>
          lastError && (
            <span class="muted prose">
              {relative(lastError.at)}: {lastError.why}
            </span>
          ),
      }}
    />
  </Card>
)
