test('an Express app under Jest counts views', async () => {
  const browser = require('supertest').agent(require('./app'))
  await browser.get('/').expect({ views: 1 })
  await browser.get('/').expect({ views: 2 })
})

test("session arrays belong to the realm of Jest's sandbox", async () => {
  const browser = require('supertest').agent(require('./app'))
  await browser.get('/cart')
  await browser.get('/cart').expect({ isOfThisRealm: true })
})
