/** The output of `sojourn status` besides its tables. */
import { expect, it } from 'vitest'
import type { AdminClient } from '../../src/admin/admin-client.js'
import { showStatus } from '../../src/status/status.js'
import type { Output } from '../../src/terminal/output.js'

const statusOf = (members: readonly string[], losses?: readonly string[]) => ({
  region: 'eu',
  ready: true,
  reasons: [],
  uptimeSeconds: 1,
  members: members.map((region) => ({ region, url: null, from: 'settings' })),
  replica: { sessions: 0, tombstones: 0, head: 0, links: {}, losses },
})

const show = async (status: object) => {
  const written = { text: [] as string[], aside: [] as string[] }
  const out = {
    text: (text: string) => void written.text.push(text),
    notice: (text: string) => void written.aside.push(text),
    paint: (_: string, text: string) => text,
  } as unknown as Output
  const client = { url: new URL('http://eu:7402'), ask: async () => status } as unknown as AdminClient
  const options = { isJson: false, intervalMs: 1, times: 1, clock: undefined as never, pause: async () => {} }
  expect(await showStatus([client], options, out)).toBe(0)
  return { text: written.text.join('\n'), aside: written.aside.join('\n') }
}

it('[CLI-1] `sojourn status` shows the permanent data losses of a region', async () => {
  const { text, aside } = await show(statusOf(['eu'], ['the rows are gone']))
  expect(text).toContain('eu: the rows are gone')
  expect(aside).toBe('')
})

it('[CLI-1] `sojourn status` prints no table of links for a region without peers', async () => {
  expect((await show(statusOf(['eu']))).text).not.toContain('LINK')
})

it('[FORMAT-1] `sojourn status` says why a region has not upgraded its storage format', async () => {
  const status = statusOf(['eu'])
  const format = { current: 4, reasons: ['"us" is not linked'] }
  const { text } = await show({ ...status, replica: { ...status.replica, format } })
  expect(text).toContain('eu keeps format 4, in which arrays do not merge: "us" is not linked')
})

it('[CLI-3] `sojourn status` names the regions that it could not query', async () => {
  const { aside } = await show(statusOf(['eu', 'us', 'ap']))
  expect(aside).toMatch(/^sojourn: not asked: ap, us\. Set admin\.peers/)
})
