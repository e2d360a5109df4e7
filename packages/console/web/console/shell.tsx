/** The frame around the console's pages: the navigation, the connection status, and routing by the URL's hash. */
import type { ConsoleUser } from '@sojourn/wire'
import { useEffect, useRef, useState } from 'preact/hooks'
import { type Cluster, useCluster } from './cluster.js'
import { Events } from './events.js'
import { count, sentence, timeOfDay } from './format.js'
import { findingsOf } from './health.js'
import { useRenderOn, useTask } from './hooks.js'
import { Maintenance } from './maintenance.js'
import { Overview } from './overview/overview.js'
import { Empty, Failure } from './parts/blocks.js'
import { Servers } from './servers.js'
import { claimViews, forgetViews } from './sessions/saved-views.js'
import { Sessions } from './sessions/sessions.js'

const PAGES = [
  { name: 'Overview', View: Overview, needsAdmin: false },
  { name: 'Servers', View: Servers, needsAdmin: false },
  { name: 'Sessions', View: Sessions, needsAdmin: true },
  { name: 'Events', View: Events, needsAdmin: true },
  { name: 'Maintenance', View: Maintenance, needsAdmin: true },
]

const hashOf = (name: string) => `#${name.toLowerCase()}`

const ConnectionLost = ({ lost, regions }: Cluster) =>
  lost && (
    <p class="notice warn" role="alert">
      <strong>No live data since {timeOfDay(lost.at)}.</strong> {sentence(lost.why)} The console keeps trying.
      {regions[0]?.status?.members.map(
        ({ region, admin }) =>
          admin && (
            <a key={region} href={`${admin.replace(/\/$/, '')}/console/`}>
              Open the console of {region}
            </a>
          ),
      )}
    </p>
  )

const HealthBadge = ({ lost, regions }: Cluster) => {
  if (lost || regions.length === 0) return <span class="badge dot muted">Connecting</span>
  const problems = findingsOf(regions, Date.now()).filter(({ tone }) => tone === 'bad' || tone === 'warn')
  return (
    <a class={`badge dot ${problems[0]?.tone ?? 'good'}`} href="#overview">
      {problems.length > 0 ? count(problems.length, 'problem') : 'Live'}
    </a>
  )
}

/**
 * Shows the current page. Those on which an operator works stay mounted once they were opened, so that a search, a
 * receipt or a list of events is still there on return.
 */
const Pages = ({ current, cluster }: { current: (typeof PAGES)[number]; cluster: Cluster }) => {
  const opened = useRef(new Set<typeof current>()).current.add(current)
  return PAGES.filter((page) => page === current || (page.needsAdmin && opened.has(page))).map((page) => (
    <div key={page.name} class={`stack ${cluster.lost ? 'stale' : ''}`} hidden={page !== current}>
      <page.View {...cluster} isShown={page === current} />
    </div>
  ))
}

export const Shell = ({ user, signOut }: { user: ConsoleUser; signOut: () => Promise<void> }) => {
  // An effect would be too late, because the pages read the saved views when they first render.
  useState(() => claimViews(user))
  useRenderOn(window, 'hashchange')
  const cluster = useCluster(user.region)
  const [{ error }, run] = useTask<void>()
  const current = PAGES.find((page) => hashOf(page.name) === location.hash.split('/')[0]) ?? PAGES[0]!
  const { name, needsAdmin } = current
  useEffect(() => {
    document.title = `${name} · ${user.region} · Sojourn`
  }, [name])
  return (
    <>
      <header class="top">
        <p class="brand">
          Sojourn <span class="muted">{user.region}</span>
        </p>
        <nav aria-label="Pages">
          {PAGES.map((page) => (
            <a key={page.name} href={hashOf(page.name)} aria-current={page.name === name && 'page'}>
              {page.name}
            </a>
          ))}
        </nav>
        <HealthBadge {...cluster} />
        <span class="user muted small">
          {user.name} · {user.scope}
        </span>
        <button type="button" class="small" onClick={() => run(() => signOut().then(forgetViews))}>
          Sign out
        </button>
      </header>
      <main class="page stack">
        <h1 class="visually-hidden">{name}</h1>
        <Failure error={error} lead="You are still signed in." />
        <ConnectionLost {...cluster} />
        {needsAdmin && user.scope !== 'admin' ? (
          <Empty title="This page needs an admin token">
            The token of {user.name} has the scope {user.scope}. Sign out to use another one.
          </Empty>
        ) : cluster.regions.length === 0 ? (
          <Empty title={`Connecting to ${user.region}…`} />
        ) : (
          <Pages current={current} cluster={cluster} />
        )}
      </main>
    </>
  )
}
