/** The search of the manual's site. */
import { expect, it } from 'vitest'
import { indexSections } from '../../web/manual/search-index.js'
import { sectionsOf } from '../../web/manual/sections.js'

const PAGE = `# Regions

You can add a region at any time.

## Addresses

An address is regional. See <a href="#/tls">\`tls\`</a>, **first**, and [the RFC](https://example.net/rfc).

| option | default |
|---|---|
| \`<name>\` | \`a*b\` |

## Add a region

\`\`\`sh
# start it
\`\`\`

## Remove a \`region\`

Never add it again. Log out first.
`
const SECTIONS = sectionsOf('/regions', PAGE, (heading) => heading.toLowerCase().replaceAll(' ', '-'))
const titlesFor = (query: string) => indexSections(SECTIONS)(query).sections.map(({ title }) => title)

it('a section has the text that a reader sees, without markup', () => {
  expect(SECTIONS.slice(1, 3)).toMatchObject([
    {
      href: '#/regions?id=addresses',
      page: 'Regions',
      text: 'An address is regional. See tls, first, and the RFC. option · default · <name> · a*b ·',
    },
    { title: 'Add a region', text: '# start it' },
  ])
})

it.each([
  ['add a region', 'Add a region'],
  ['add a third region', 'Add a region'],
  ['adding regions', 'Add a region'],
  ['How do I REMOVE regions?', 'Remove a region'],
  ['logging out', 'Remove a region'],
  ['sign out', 'Remove a region'],
  ['signing it out first', 'Remove a region'],
  ['log-out', 'Remove a region'],
  ['logouts', 'Remove a region'],
  ['addr', 'Addresses'],
  ['dress', undefined],
  ['add zebra', undefined],
  ['(*', undefined],
])('the search for %s needs most of the words, in any form, and ranks titles first', (query, title) => {
  expect(titlesFor(query)[0]).toBe(title)
})

it.each([
  ['replicat', 'Replication'],
  ['configura', 'configuration'],
  ['rotati', 'rotation'],
  ['authentica', 'authentication'],
  ['deploym', 'deployment'],
  ['NOT_FOUND', 'SESSION_NOT_FOUND'],
  ['found', 'SESSION_NOT_FOUND'],
  ['k8s', 'Kubernetes'],
  ['postgres', 'PostgreSQL'],
  ['max lifetime', 'maxLifetime'],
  ['max', 'maximum'],
  ['login', 'signed in'],
])('the search for %s finds and marks %s', (query, word) => {
  const { sections, isWanted } = indexSections(sectionsOf('/page', `# Page\n\nSee ${word}.`, String))(query)
  expect([sections.length, isWanted(word)]).toEqual([1, true])
})

it('the search marks the words that it has found, in any form', () => {
  const { isWanted } = indexSections(SECTIONS)('adding a logout')
  expect(['Add', 'Log out', 'a', 'region'].filter(isWanted)).toEqual(['Add', 'Log out'])
})
