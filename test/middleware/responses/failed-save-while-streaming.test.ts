/** A save that fails while the handler streams gives the response of the error handler. */
import { setImmediate as turn } from 'node:timers/promises'
import type { AnyData } from '@sojourn/core'
import { describe, expect, it } from 'vitest'
import { type Handler, sessionApp } from '#support/adapters/session-app.js'

const TOO_LARGE = 'x'.repeat(530_000)

describe('[WEB-5] failed saves during streaming', () => {
  const rows: Handler = async ({ session }, res) => {
    session.query = TOO_LARGE
    for (let row = 0; row < 20; row++) {
      res.write(`${row},`)
      await (row % 5 === 4 ? turn() : undefined)
    }
    return res.end()
  }
  const after =
    (turns: number) =>
    async ({ status }: AnyData, _req: unknown, res: AnyData, _next: unknown) => {
      for (let each = 0; each < turns; each++) await turn()
      res.status(status).send('failed')
    }

  it.each([0, 1, 10])(
    'a save that fails while the handler streams sends the response of an error handler that takes %i ticks',
    async (turns) => {
      const { url } = await sessionApp({ '/rows': rows }, { onError: after(turns) })
      const response = await fetch(`${url}/rows`)
      expect([response.status, await response.text()]).toEqual([413, 'failed'])
    },
  )

  it("a save that fails while the handler streams sends Express's default error page", async () => {
    const { url } = await sessionApp({ '/rows': rows })
    expect((await fetch(`${url}/rows`)).status).toBe(413)
  })
})
