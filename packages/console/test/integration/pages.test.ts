/** The static files of the demo, the console and the manual: size, compression, paths and links. */
import { readdirSync, statSync } from 'node:fs'
import { basename } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { gunzipSync } from 'node:zlib'
import { pageAnswer } from '@sojourn/console'
import { describe, expect, it } from 'vitest'
import { servePages } from '#support/pages/page-server.js'
import { filesBelow } from '#support/sources.js'

describe.each(['demo', 'console'])('static files of the %s', (page) => {
  it("a page's files total less than 175 kB with Brotli, and contain no inline code", async () => {
    const { text, headers } = pageAnswer(`/${page}/`) as { text: string; headers: Record<string, string> }
    expect(headers['content-security-policy']).toMatch(/^default-src 'none'(; [a-z-]+ '(self|none)')+$/)
    expect(text).not.toMatch(/<style|<script[^>]*>[^<]|\/\//)
    const names = [...text.matchAll(/(?:src|href)="\.\/(.+?)"/g)].map(([, name]) => name)
    expect(names.length).toBeGreaterThan(2)
    let bytes = 0
    for (const name of ['', ...names])
      bytes += (await buffer((pageAnswer(`/${page}/${name}`, 'br') as { stream: AsyncIterable<Buffer> }).stream)).length
    expect(bytes).toBeLessThan(175_000)
  })

  it.each([
    ['gzip, deflate, br, zstd', 'br'],
    ['GZIP; q=0.5, br;q=0', 'gzip'],
    ['identity', null],
  ])('a page is compressed with an encoding that the client accepts: "%s" gives %s', async (accepted, encoding) => {
    const origin = await servePages()
    const answer = await fetch(`${origin}/${page}?seed=7`, { headers: { 'accept-encoding': accepted } })
    expect([answer.url, answer.headers.get('content-encoding')]).toEqual([`${origin}/${page}/?seed=7`, encoding])
    expect(await answer.text()).toMatch(/^<!doctype html>/)
  })

  it('a client that accepts only gzip gets every file, although the build has no such copies', async () => {
    const built = readdirSync(new URL(`../../dist/pages/${page}/`, import.meta.url))
    expect(built.filter((name) => name.endsWith('.gzip'))).toEqual([])
    for (const name of built.filter((name) => !name.endsWith('.br'))) {
      const { text } = pageAnswer(`/${page}/${name}`) as { text: string }
      for (const request of ['first', 'second']) {
        const { stream } = pageAnswer(`/${page}/${name}`, 'gzip') as { stream: AsyncIterable<Buffer> }
        expect(gunzipSync(await buffer(stream)).toString() === text, `the ${request} request for ${name}`).toBe(true)
      }
      expect(pageAnswer(`/${page}/${name}.gzip`)).toBeUndefined()
    }
  })

  it("a request path cannot reach any file other than the page's own", () => {
    for (const rest of ['/..', '/../../index.js', '/%2e%2e/index.js', '/index.html.br', '/constructor', '/no.js', 's/'])
      expect(pageAnswer(`/${page}${rest}`, 'br'), rest).toBeUndefined()
  })
})

it("the demo's other topics add less than 10 kB with Brotli", () => {
  const folder = new URL('../../dist/pages/demo/', import.meta.url)
  const names = readdirSync(folder).filter((name) => /^(?!index-).*\.(js|css)\.br$/.test(name))
  expect(names).not.toEqual([])
  expect(names.reduce((bytes, name) => bytes + statSync(new URL(name, folder)).size, 0)).toBeLessThan(10_000)
})

it('each page is served under its own name, and the sidebar lists it once', () => {
  const read = (name: string) => (pageAnswer(`/manual/${name}.md`, 'br') as { text: string }).text
  const listed = [...read('_sidebar').matchAll(/\]\(\/(.*)\)/g)].map(([, name]) => name!)
  const pages = filesBelow('docs', '.md')
    .filter((path) => !/^docs\/(adr\/|README)/.test(path))
    .map((path) => basename(path, '.md'))
  expect(listed.sort()).toEqual([...pages, 'architecture', 'benchmarks', 'changelog', 'specification'].sort())
  expect(new Set(listed).size).toBe(listed.length)
  for (const name of listed) expect(read(name)).toMatch(/^# /)
})

it.each(['monitoring', 'getting-started'])('the manual serves the screenshots of the page %s as WebP', async (page) => {
  const { text } = pageAnswer(`/manual/${page}.md`) as { text: string }
  const pictures = text.match(/(?<=<img src=")[^"]+/g) ?? []
  expect(pictures).not.toEqual([])
  for (const name of pictures) {
    const { type, stream } = pageAnswer(`/manual/${name}`, 'br') as { type: string; stream: AsyncIterable<Buffer> }
    expect([type, (await buffer(stream)).toString('latin1', 8, 12)]).toEqual(['image/webp', 'WEBP'])
  }
})
