/** Follows docs/operations/regions.md with its app and its commands, through a short version of the bad week. */
import { expect, it } from 'vitest'
import { BadWeek } from '#support/pages/bad-week.js'
import { APPS, Network, SEVERAL_REGIONS } from '#support/pages/regional-shop.js'
import { commandOf } from '#support/pages/snippets.js'

it('[README-1] two embedded regions link over TLS, take a third, and survive a hung handler, a deploy, and replaced and lost machines', {
  timeout: 1_200_000,
}, async () => {
  const week = new BadWeek(await Network.create())

  // The shop of the previous page has users.
  const eu = await week.addMachine('eu', { app: APPS.oneMachine })
  await eu.start()
  week.traffic.routes.set('eu', eu)
  week.startTraffic()
  await week.check('the first deploy')

  // Link the regions, and route users.
  await eu.install(APPS.twoRegions)
  await eu.restart()
  const us = await week.addMachine('us', { app: APPS.twoRegions })
  await us.start()
  await week.route([eu, us])
  expect(await us.shell(commandOf(SEVERAL_REGIONS, 'status'))).toMatch(/us → eu +live/)
  await week.check('the linking of two regions')

  // Add a region.
  for (const machine of [eu, us]) await machine.install(APPS.regional)
  await Promise.all([eu.restart(), us.restart()])
  const ap = await week.addMachine('ap')
  await ap.start()
  await week.route([eu, us, ap])
  await week.check('a third region')

  // This instance has had the shard and the link port.
  await week.hang("the keeper's parent", 'a hung handler')
  // To save time, all regions are deployed at once.
  await week.deploy([[eu, us, ap]])
  await week.replace(us)
  await week.lose(eu)
  await week.lose(ap, { keepsDisk: true })
  await week.end()

  const printed = [eu, us, ...week.machines].map((machine) => machine.printed).join('')
  expect(printed).not.toMatch(/SOJOURN_(UNSAFE|\w+_LOCATION)/)
})
