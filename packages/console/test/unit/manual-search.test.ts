/** The search of the manual's site. */
import { expect, it } from 'vitest'
import { search, sectionsOf } from '../../web/manual/sections.js'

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

Never add it again.
`
const SECTIONS = sectionsOf('/regions', PAGE, (heading) => heading.toLowerCase().replaceAll(' ', '-'))
const titlesFor = (query: string) => search(SECTIONS, query).sections.map(({ title }) => title)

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
  ['add a region', ['Add a region', 'Regions', 'Remove a region']],
  ['How do I REMOVE regions?', ['Remove a region']],
  ['add', ['Add a region', 'Regions', 'Remove a region']],
  ['adding regions', ['Add a region', 'Regions', 'Remove a region']],
  ['addr', ['Addresses']],
  ['dress', []],
  ['add zebra', []],
  ['(*', []],
])('the search for %s needs all words, prefers whole ones, and ranks titles first', (query, titles) => {
  expect(titlesFor(query)).toEqual(titles)
})
