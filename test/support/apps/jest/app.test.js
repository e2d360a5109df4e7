test('an Express app that runs under Jest counts page views in its session', async () => {
  const browser = require('supertest').agent(require('./app'))
  await browser.get('/').expect({ views: 1 })
  await browser.get('/').expect({ views: 2 })
})

test("session arrays belong to the realm of Jest's sandbox", async () => {
  const browser = require('supertest').agent(require('./app'))
  await browser.get('/cart')
  await browser.get('/cart').expect({ isOfThisRealm: true })
})
