/** Links with certificates, through a process that does not run the shard. */
import type { RegionOptions } from '@sojourn/region'
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest'
import { CertificateDirectory } from '#support/regions/certificates.js'
import { linked, regionsOf, runs } from '#support/regions/processes.js'
import { Opened } from '#support/regions/serve.js'
import { until } from '#support/until.js'

const SHARDS = 2

let certificates: CertificateDirectory
const opened = new Opened()
beforeAll(async () => {
  certificates = await CertificateDirectory.open()
  for (const name of ['eu', 'us', 'ap']) await certificates.issue(name, { hosts: [`${name}.sessions.test`] })
})
afterEach(() => opened.close())
afterAll(() => certificates[Symbol.asyncDispose]())

const tls = (name: string, more: Partial<RegionOptions['tls']> = {}): Partial<RegionOptions> => ({
  tls: { ...certificates.paths(name), requireClientCertificate: true, ...more },
})
const BOUND = { bindRegion: '{region}.sessions.test' }

it('a certificate that is bound to a region is accepted for all its shards', async () => {
  const { eu, us } = await regionsOf(opened, ['eu', 'us'], { shards: SHARDS }, 'wss:')
  for (const region of [eu, eu, us, us]) await region.join(tls(region.name, BOUND))
  for (const region of [eu, us]) await linked(region, SHARDS)
  expect(eu.processes[0]!.status().certificateExpiresAt).toBeGreaterThan(Date.now())
  const { id } = await us.processes[1]!.create({ from: 'us' })
  for (const process of eu.processes)
    expect((await until(() => process.get(id), 'the session')).data).toEqual({ from: 'us' })
})

it('every process refuses to add a peer whose name cannot match a certificate', async () => {
  const { eu } = await regionsOf(opened, ['eu'], { shards: 1 }, 'wss:')
  for (const _ of [1, 2]) await eu.join(tls('eu', BOUND))
  for (const process of eu.processes)
    expect(() => process.addPeer('EU', 'wss://127.0.0.1:1')).toThrow(/^INVALID_OPTION: peers.EU: tls.bindRegion/)
})

it('a certificate of another region is refused for each shard, whichever process is dialed', async () => {
  const { eu, us } = await regionsOf(opened, ['eu', 'us'], { shards: SHARDS }, 'wss:')
  for (const _ of [1, 2]) await eu.join({ ...tls('eu', BOUND), peers: { us: null } })
  await until(() => eu.processes.every((process) => runs(process).length === 1), 'a shard in each process')
  await us.join(tls('ap'))
  const refusals = () =>
    eu.processes.flatMap((process) =>
      process.status().shards.flatMap(({ replica }) => replica?.links.us?.lastError?.why ?? []),
    )
  await until(() => refusals().length === SHARDS, 'the refusals')
  const why = 'LINK_CERTIFICATE: the certificate is not for "us.sessions.test"'
  expect(refusals()).toEqual([why, why])
})
