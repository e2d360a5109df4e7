/**
 * The entry point of the demo page, which runs three simulated regions in the browser. `?topic=expiry` selects a
 * topic, and `?seed=7` sets the random seed.
 */
import './platform/globals.js'
import '../shared/theme.css'
import './page.css'
import './stores.css'
import { type ComponentChildren, render } from 'preact'
import { showMerging } from './merging.js'

/** Only the first topic is part of the first download. */
const TOPICS = [
  { name: 'Merging', load: async () => showMerging },
  { name: 'Quorums', load: async () => (await import('./quorums.js')).showQuorums },
  { name: 'Expiry', load: async () => (await import('./expiry.js')).showExpiry },
]
const DEFAULT_SEED = '4711'

const query = new URLSearchParams(location.search)
const topic = TOPICS.find(({ name }) => name.toLowerCase() === query.get('topic')?.toLowerCase()) ?? TOPICS[0]!
const given = query.get('seed')?.trim() || DEFAULT_SEED
const isValid = /^0*[1-9]\d{0,14}$/.test(given)
const notice = isValid
  ? undefined
  : `The number in the address must be a positive integer of up to 15 digits. Using ${DEFAULT_SEED} instead.`

const draw = (page: ComponentChildren) =>
  render(
    <>
      <nav>
        <p class="brand">Sojourn</p>
        <div class="choices">
          {TOPICS.map(({ name }) => (
            <a key={name} href={`?topic=${name.toLowerCase()}`} aria-current={name === topic.name && 'page'}>
              {name}
            </a>
          ))}
        </div>
        <a href="../manual/">Manual</a>
      </nav>
      {notice && (
        <p class="warn" role="alert">
          {notice}
        </p>
      )}
      {page}
    </>,
    document.getElementById('app')!,
  )

// A top-level await would never end, because the other topics import their shared code from this bundle.
topic
  .load()
  .then((show) => show(Number(isValid ? given : DEFAULT_SEED), draw))
  .catch((error: unknown) => {
    draw(<p role="alert">The demo cannot start: {String(error)}</p>)
    throw error
  })
