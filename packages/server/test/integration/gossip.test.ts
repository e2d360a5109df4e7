/** The exchange of member lists between regions. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { deferred, systemClock } from '@sojourn/core/internal'
import { expect, it, onTestFinished } from 'vitest'
import { SECRET } from '#support/regions/region.js'
// These classes are not exported by their package.
import { Gossip } from '../../src/members/gossip.js'
import { Members } from '../../src/members/members.js'

const gossipOf = (own: string) =>
  new Gossip({
    members: new Members({ ownRegion: own, peers: {}, adminPeers: {}, file: undefined, onChange() {} }),
    ...{ secret: SECRET, clock: systemClock, dialTarget: (url) => ({ url, tls: {} }), hostOf: undefined, onError() {} },
  })

it('a peer gets one gossip request at a time, and gossip calls made meanwhile share the next request', async () => {
  const [eu, us] = [gossipOf('eu'), gossipOf('us')]
  const answers = deferred()
  let requests = 0
  const server = createServer((request, response) => {
    requests++
    void answers.promise.then(() => us.handle(request, response))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close().closeAllConnections())
  const send = () => eu.send('us', `ws://127.0.0.1:${(server.address() as AddressInfo).port}`)
  const first = send()
  await once(server, 'request')
  const later = [send(), send(), send()]
  answers.resolve()
  expect(await Promise.all([first, ...later])).toEqual(Array(4).fill('notified'))
  expect(requests).toBe(2)
})
