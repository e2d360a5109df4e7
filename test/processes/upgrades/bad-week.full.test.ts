/**
 * The three regions of docs/operations/regions.md through a whole bad week. `pages/regions.full.test.ts` has a short one.
 *
 * The week begins on the previous release in a private network, with `ws://`. A deploy that changes
 * no setting is rolled back. The next one brings the guide's app, on which everything else happens.
 */
import { join } from 'node:path'
import { it } from 'vitest'
import { BadWeek, ROLES } from '#support/pages/bad-week.js'
import { APPS, Network } from '#support/pages/regional-shop.js'
import { BUILDING_MS, buildPreviousRelease, hasPreviousRelease } from '#support/processes/previous-release.js'
import { mountSmall, type SmallDisk } from '#support/stores/small-disk.js'

const TIMEOUT_MS = BUILDING_MS + 2_400_000

const hasRelease = await hasPreviousRelease()
const smallDisk = mountSmall(128 * 2 ** 20)

/** The guide's app during the switch to TLS, in which it dials only these regions with `wss://`. */
const dialingSecurely = (regions: string[]) => ({
  app: APPS.regional.replace('wss://', `\${${JSON.stringify(regions)}.includes(name) ? 'wss' : 'ws'}://`),
})

const liveThroughWeek = async (disk?: SmallDisk): Promise<void> => {
  const release = { app: APPS.plain, modules: join(await buildPreviousRelease(), 'node_modules') }
  const week = new BadWeek(await Network.create())
  const eu = await week.addMachine('eu', release)
  const us = await week.addMachine('us', release)
  const ap = await week.addMachine('ap', { ...release, disk: disk?.directory })
  await Promise.all([eu, us, ap].map((machine) => machine.start()))
  await week.route([eu, us, ap])
  week.startTraffic()
  await week.check('the start on the previous release')

  await week.deploy([[eu], [us, ap]], { app: APPS.plain })
  await week.deploy([[eu, us], [ap]], release)

  // The regions change to `wss://`, each once its peers accept TLS.
  await week.deploy([[eu]], dialingSecurely([]))
  await week.deploy([[us]], dialingSecurely(['eu']))
  await week.deploy([[ap], [eu, us]])

  for (const role of ROLES) {
    await week.hang(role, 'a hung handler', { waitsForLiveness: true })
    await week.hang(role, 'SIGSTOP')
    await week.kill(role)
  }
  await week.signalKeepers('SIGSTOP')
  await week.signalKeepers('SIGKILL')
  await week.kill("the keeper's parent", { withKeeper: true })
  if (disk) await week.restartOnFullDisk(ap, disk)
  await week.backUp(eu)
  await week.replace(eu)
  await week.lose(us)
  await week.end()
}

const TITLE = 'three embedded regions survive a deploy, its rollback, hangs, kills, a backup and new machines'

it.skipIf(!hasRelease || !smallDisk)(
  `${TITLE}, and a restart on a full disk`,
  () => liveThroughWeek(smallDisk),
  TIMEOUT_MS,
)

// Only some users may mount a small disk.
if (!smallDisk) it.skipIf(!hasRelease)(TITLE, () => liveThroughWeek(), TIMEOUT_MS)
