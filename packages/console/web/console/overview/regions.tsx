/** The overview cards that show the regions and the links between them, as a map and as a table. */
import { RegionMap } from '../../shared/region-map.js'
import { bytes, count, duration, number, relative } from '../format.js'
import { type Direction, directionsOf, linkState, linksOf, type Region, regionState } from '../health.js'
import { Badge, Card, Table } from '../parts/blocks.js'

/** With more regions, labels on the map would overlap. The table still has all figures. */
const MAX_LABELLED = 3

const STATES = {
  up: ['good', 'in sync'],
  slow: ['warn', 'behind'],
  down: ['bad', 'down'],
  unknown: ['muted', 'unknown'],
} as const

const LinkBadge = ({ state }: { state: keyof typeof STATES }) => (
  <Badge tone={STATES[state][0]}>{STATES[state][1]}</Badge>
)

const LinkLabel = ({ from, to, state, lag, rtt, skew }: ReturnType<typeof linksOf>[number]) => (
  <p class="link-label">
    <span class="visually-hidden">
      {from} and {to}:{' '}
    </span>
    {state === 'down' || state === 'unknown' ? (
      <LinkBadge state={state} />
    ) : (
      <>
        <strong class={state === 'slow' ? 'warn' : ''}>lag {duration(Math.round(lag))}</strong>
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
  const links = linksOf(regions).map((link) => ({ ...link, label: isLabelled && <LinkLabel {...link} /> }))
  return (
    <Card title="Regions" aside={regions.length === 1 && 'No other region has a copy'}>
      <div class={isLabelled ? 'map' : 'map crowded'} style={{ '--regions': regions.length }}>
        <RegionMap regions={nodes} links={links} />
      </div>
    </Card>
  )
}

const whileUp = (name: 'rtt' | 'skew') => (link: Direction) =>
  link.state === 'down' ? undefined : duration(link[name])

export const LinkTable = ({ regions }: { regions: readonly Region[] }) => (
  <Card title="Links" aside="Lag is the age of the oldest change that the receiver has not acknowledged">
    <Table
      label="Each direction of each link"
      rows={directionsOf(regions)}
      keyOf={({ from, to }) => `${from} ${to}`}
      columns={{
        Link: ({ from, to }) => `${from} → ${to}`,
        State: (link) => <LinkBadge state={linkState([link])} />,
        '#Lag': ({ lag }) => duration(Math.round(lag)),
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
