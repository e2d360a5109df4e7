/**
 * The drafts of examples/recipes run in three regions. Devices edit one text and one list, sync with each other, and
 * upload to any region, while links break and heal. The oracle is the library's own merge of all uploads.
 */
import { randomBytes } from 'node:crypto'
import { createServer } from 'node:http'
import * as A from '@automerge/automerge'
import type { AnyData, SessionApi } from '@sojourn/core'
import express from 'express'
import * as fc from 'fast-check'
import { session } from 'sojourn/express'
import { expect, it, onTestFinished } from 'vitest'
import { serving } from '#support/adapters/answers.js'
import { importRecipe } from '#support/pages/recipes.js'
import { openRegions } from '#support/regions/region.js'
import { runs } from '#support/runs.js'

const recipe = await importRecipe('drafts')

type Draft = A.Doc<AnyData>

/** Starts an app with the recipe and a login. */
const startApp = async (sessions: SessionApi) => {
  const app = express().set('env', 'test')
  app.use(session({ sessions, ...recipe.options }), recipe.router)
  app.post('/login', (req, res) => res.json(Object.assign(req.session, { user: 'ada' }).id))
  app.delete('/draft', (req, res) => res.json(Reflect.deleteProperty(req.session, 'draft')))
  const { url, stop } = await serving(createServer(app).listen(0, '127.0.0.1'))
  onTestFinished(async () => void (await stop()))
  return {
    async logIn() {
      const response = await fetch(`${url}/login`, { method: 'POST' })
      await response.text()
      return response.headers.getSetCookie()[0]!.split(';')[0]!
    },
    reset: async (cookie: string) => (await fetch(`${url}/draft`, { method: 'DELETE', headers: { cookie } })).text(),
    async download(cookie: string, actor?: string): Promise<Draft> {
      const response = await fetch(`${url}/draft`, { headers: { cookie } })
      return A.load(new Uint8Array(await response.arrayBuffer()), actor)
    },
    async upload(cookie: string, bytes: Uint8Array): Promise<number> {
      const headers = { cookie, 'content-type': 'application/octet-stream' }
      const response = await fetch(`${url}/draft`, { method: 'PUT', headers, body: new Uint8Array(bytes) })
      await response.text()
      return response.status
    },
  }
}

const edited = (document: Draft, pick: number): Draft =>
  A.change(document, { time: 0 }, (draft) => {
    A.splice(draft, ['text'], pick % (draft.text.length + 1), 0, ` word ${pick}`)
    draft.items ??= []
    const index = pick % (draft.items.length + 1)
    if (index === draft.items.length) draft.items.push({ size: 'M', quantity: 1 })
    else if (pick % 3 === 0) draft.items.splice(index, 1)
    else draft.items[index].quantity = pick
  })

const NAMES = ['eu', 'us', 'ap'] as const
const ACTIONS = ['edit', 'save', 'save', 'save', 'upload two', 'download', 'sync', 'cut', 'heal'] as const
const step = fc.record({ action: fc.constantFrom(...ACTIONS), device: fc.nat(2), at: fc.nat(2), pick: fc.nat(50) })

it("[README-1] the recipe for drafts gives every region the library's merge of all uploads", async () => {
  await using regions = await openRegions(NAMES, { links: { maxReconnectDelay: 5 } })
  const apps = await Promise.all(regions.all.map(startApp))
  const heal = () => {
    regions.healAll()
    return regions.settled()
  }
  const property = fc.property(fc.array(step, { minLength: 4, maxLength: 20, size: 'max' }), async (steps) => {
    const cookie = await apps[0]!.logIn()
    await heal()
    await regions.cutAll()
    const devices = await Promise.all(apps.map((app, index) => app.download(cookie, `0${index + 1}`)))
    let uploaded = A.clone(devices[0]!)
    const upload = async (at: number, document: Draft) => {
      uploaded = A.merge(uploaded, document)
      expect(await apps[at]!.upload(cookie, A.save(document))).toBe(204)
    }
    for (const { action, device, at, pick } of steps) {
      const document = devices[device]!
      if (action === 'edit') devices[device] = edited(document, pick)
      else if (action === 'save') {
        devices[device] = edited(document, pick)
        await upload(at, devices[device])
      } else if (action === 'upload two') await Promise.all([upload(at, document), upload(at, devices[pick % 3]!)])
      else if (action === 'download') devices[device] = A.merge(document, await apps[at]!.download(cookie))
      else if (action === 'sync') devices[device] = A.merge(document, A.clone(devices[at]!))
      else if (action === 'cut') await regions.cutOff(NAMES[at]!)
      else await heal()
    }
    await heal()
    for (const app of apps) {
      const draft = await app.download(cookie)
      expect([A.getHeads(draft), A.toJS(draft)]).toEqual([A.getHeads(uploaded), A.toJS(uploaded)])
    }
  })
  await fc.assert(property, { numRuns: runs(24), plugins: [fc.unbiased()] })
})

it('[README-1] the recipe for drafts refuses strangers, other bytes, and a draft beyond its limit', async () => {
  await using regions = await openRegions(['eu'])
  const app = await startApp(regions.eu)
  const cookie = await app.logIn()
  const blank = await app.download(cookie)
  const withPicture = (name: string) =>
    A.save(A.change(A.clone(blank), (draft) => Object.assign(draft, { [name]: new Uint8Array(randomBytes(40_000)) })))
  expect(await app.upload('', withPicture('first'))).toBe(401)
  for (const bytes of [Buffer.from('no document'), Buffer.alloc(0), A.save(A.from({ text: 'unrelated' }))])
    expect(await app.upload(cookie, bytes)).toBe(400)
  expect(await app.upload(cookie, withPicture('first'))).toBe(204)
  expect(await app.upload(cookie, withPicture('second'))).toBe(413)
  expect(Object.keys(await app.download(cookie)).sort()).toEqual(['first', 'text'])
  await app.reset(cookie)
  expect(await app.upload(cookie, withPicture('second'))).toBe(204)
})
