test('counts views', async () => {
  const browser = require('supertest').agent(require('./app'))
  await browser.get('/').expect({ views: 1 })
  await browser.get('/').expect({ views: 2 })
})

test('reads the arrays of its own sandbox', async () => {
  const browser = require('supertest').agent(require('./app'))
  await browser.get('/cart')
  await browser.get('/cart').expect({ isOfThisRealm: true })
})
