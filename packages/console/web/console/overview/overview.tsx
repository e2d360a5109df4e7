/** The Overview page: the health verdict at the top, and below it the figures that it is based on. */
import type { Cluster } from '../cluster.js'
import { directionsOf, findingsOf } from '../health.js'
import { Calls } from './calls.js'
import { Conflicts } from './conflicts.js'
import { LinkTable, Regions } from './regions.js'
import { SessionFigures } from './session-figures.js'

const Verdict = ({ regions }: Pick<Cluster, 'regions'>) => {
  const [first, ...rest] = findingsOf(regions, Date.now())
  return (
    <div class="verdict">
      <span class={`mark ${first!.tone}`} aria-hidden="true">
        {first!.tone === 'good' ? '✓' : '!'}
      </span>
      <div>
        <h2 aria-live="polite">{first!.title}</h2>
        <p class="muted">{first!.detail}</p>
        {rest.map(({ tone, title, detail }) => (
          <p key={title} class="finding muted">
            <strong class={`dot ${tone}`}>{title}.</strong> {detail}
          </p>
        ))}
      </div>
    </div>
  )
}

export const Overview = ({ regions, lost }: Cluster) => (
  <>
    {!lost && <Verdict regions={regions} />}
    <div class="columns">
      <Regions regions={regions} />
      <SessionFigures region={regions[0]!} />
    </div>
    <Calls regions={regions} />
    <Conflicts regions={regions} />
    {directionsOf(regions).length > 0 && <LinkTable regions={regions} />}
  </>
)
