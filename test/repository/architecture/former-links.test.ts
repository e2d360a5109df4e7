/** The pages that messages, help and alerts name can be found, also with the messages of a released version. */
import { existsSync } from 'node:fs'
import { basename, join } from 'node:path'
import { pageAnswer } from '@sojourn/console'
import { expect, it } from 'vitest'
import { filesBelow, ROOT, readSource, sourceFiles } from '#support/sources.js'

/** The pages that versions 0.2.0 to 0.4.0 name. */
const MOVED = ['security', 'logins', 'events', 'monitoring', 'operations', 'server', 'production']

/** The other pages that versions up to 0.7.0 name, by their path or by their address on the site. */
const IN_PLACE = ['guide/fleet.md', 'reference/demo.md']

it.each(MOVED)('[README-5] the former address of the page %s leads to its new place on the site', (name) => {
  expect(pageAnswer(`/demo/manual-${name}.html`)).toMatchObject({ headers: { location: `../manual/?page=${name}` } })
  expect(pageAnswer(`/manual/${name}.md`)).toBeDefined()
})

it.each(IN_PLACE)('[README-5] docs/%s is still in the repository and on the site', (page) => {
  expect(existsSync(join(ROOT, 'docs', page))).toBe(true)
  expect(pageAnswer(`/manual/${basename(page)}`)).toMatchObject({ text: expect.not.stringContaining('page has moved') })
})

it('[README-5] every page that a source or a deployment file names exists', () => {
  const named = [...sourceFiles(), ...filesBelow('deploy', '')].flatMap(
    (path) => readSource(path).text.match(/\bdocs\/[\w/-]+\.md/g) ?? [],
  )
  expect(named).toContain('docs/reference/security.md')
  expect(named.filter((page) => !existsSync(join(ROOT, page)))).toEqual([])
})
