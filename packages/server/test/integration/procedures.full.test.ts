/**
 * Follows the procedures of docs/operations as written, and with each step left out. The ledger of logins
 * and logouts must stay clean in every case, and a slip that matters must be named.
 */
import { randomBytes } from 'node:crypto'
import { appendFile, copyFile, readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { isSojournError } from '@sojourn/core/internal'
import { sendHttpRequest } from '@sojourn/net'
import { afterEach, describe, expect, it } from 'vitest'
import { commandHere } from '#support/processes/command-here.js'
import { openAuthority } from '#support/regions/certificates.js'
import { Alarm, FIRST_SECRET, Operator, REGIONS, type RegionName } from '#support/regions/operator.js'
import { closeOpened } from '#support/regions/replica.js'
import { TOKENS } from '#support/regions/servers.js'
import { EVERYTHING } from '#support/runs.js'
import { until } from '#support/until.js'

afterEach(closeOpened)

/** The outcome of a procedure in which nothing is reported, and no call fails. */
const CLEAN = /^clean$/

interface Step {
  readonly name: string
  /** Performs the step for one region. */
  readonly run: (operator: Operator, region: RegionName) => unknown
  /** The regions for which it is performed, one by one. Default: all. */
  readonly regions?: readonly RegionName[]
  /** The outcome if it is left out. Undefined for a step that is only there to show the effect of the others. */
  readonly without?: RegExp
  /** The outcome if it is left out in `ap` only. Default: that of `without`. */
  readonly withoutInOne?: RegExp
}

interface Procedure {
  readonly prepare?: Step['run']
  readonly steps: readonly Step[]
}

/** Returns the alarm that has stopped the operator, or `clean`. The ledger is checked in both cases. */
const follow = async ({ prepare, steps }: Procedure, isLeftOut = (_step: Step, _region: RegionName) => false) => {
  await using operator = await Operator.deploy(prepare)
  try {
    for (const step of steps) {
      for (const region of step.regions ?? REGIONS) if (!isLeftOut(step, region)) await step.run(operator, region)
      await operator.audit()
    }
    return 'clean'
  } catch (error) {
    if (!(error instanceof Alarm)) throw error
    // An app that no server accepts gives no answers.
    if (!error.message.startsWith('the app')) await operator.audit()
    return error.message
  }
}

const restartWith =
  (settingsOf: (operator: Operator, region: RegionName) => Parameters<Operator['set']>[1]): Step['run'] =>
  (operator, region) => {
    operator.set(region, settingsOf(operator, region))
    return operator.restart(region)
  }

/** A slip can stay hidden while a server runs. */
const LATER_RESTART: Step = { name: 'a later restart', run: restartWith(() => ({})) }

const NEW_TOKEN = 'the-next-token-of-the-shop'
const TOKEN: Procedure = {
  steps: [
    {
      name: 'adding the new line',
      run: (operator, region) => operator.edit(region, 'tokens', (lines) => [...lines, `shop:write:${NEW_TOKEN}`]),
      without: /the app exits: TOKEN_REFUSED/,
      withoutInOne: CLEAN,
    },
    {
      name: 'the first SIGHUP',
      run: (operator, region) => operator.reload(region),
      without: /the app exits: TOKEN_REFUSED/,
      withoutInOne: CLEAN,
    },
    {
      name: 'restarting the apps',
      regions: ['eu'],
      run: (operator) => {
        operator.appToken = NEW_TOKEN
        return operator.restartApp()
      },
      without: /the app fails: TOKEN_REFUSED/,
    },
    {
      name: 'removing the old line',
      run: (operator, region) =>
        operator.edit(region, 'tokens', (lines) => lines.filter((line) => !line.includes(TOKENS.write))),
      without: CLEAN,
    },
    { name: 'the second SIGHUP', run: (operator, region) => operator.reload(region), without: CLEAN },
    { ...LATER_RESTART, regions: ['eu'] },
  ],
}

const SECRET: Procedure = {
  prepare: async (operator, region) => {
    await operator.write(region, 'old', FIRST_SECRET)
    await operator.write(region, 'new', 'the-second-secret-of-the-three-regions')
  },
  steps: [
    {
      name: 'setting subjectKey',
      run: (operator, region) => operator.set(region, { subjectKeyFile: operator.path(region, 'old') }),
      without: /OPTIONS_DIFFER.*subjectKey.*eu sends its clients to another server/s,
      withoutInOne: /OPTIONS_DIFFER.*subjectKey.*ap sends its clients to another server/s,
    },
    {
      name: 'accepting the new secret',
      run: restartWith((operator, region) => ({ acceptedSecretFile: operator.path(region, 'new') })),
      without: /LINK_SECRET.*eu sends its clients to another server.*all its peers have refused it/s,
      withoutInOne: /eu → ap .*LINK_SECRET/,
    },
    {
      name: 'swapping the secrets',
      run: restartWith((operator, region) => ({
        secretFile: operator.path(region, 'new'),
        acceptedSecretFile: operator.path(region, 'old'),
      })),
      without: CLEAN,
      withoutInOne: /eu → ap .*LINK_SECRET/,
    },
    { name: 'removing acceptedSecret', run: restartWith(() => ({ acceptedSecretFile: undefined })), without: CLEAN },
  ],
}

/** Issues a certificate and its key, as the files `new-cert` and `new-key`. */
const issue =
  (days: number, authorityOf = async ({ authority }: Operator) => authority): Step['run'] =>
  async (operator, region) => {
    const authority = await authorityOf(operator)
    const { cert, key } = await authority.sign(region, days, [`${region}.sessions.test`])
    await operator.write(region, 'new-cert', cert)
    await operator.write(region, 'new-key', key)
  }

const copy =
  (name: string): Step['run'] =>
  (operator, region) =>
    copyFile(operator.path(region, `new-${name}`), operator.path(region, name))

const CERTIFICATE: Procedure = {
  prepare: issue(365),
  steps: [
    { name: 'copying the certificate', run: copy('cert'), without: /key.*reload failed/ },
    { name: 'copying the key', run: copy('key'), without: /key.*reload failed/ },
    { name: 'SIGHUP', run: (operator, region) => operator.reload(region), without: CLEAN },
    LATER_RESTART,
  ],
}

const BOUND_REGION: Procedure = {
  prepare: issue(365),
  steps: [
    {
      name: 'issuing the certificates',
      run: async (operator, region) => {
        for (const name of ['cert', 'key']) await copy(name)(operator, region)
        operator.reload(region)
      },
      without: /eu exits: INVALID_OPTION.*eu\.sessions\.test/,
      withoutInOne: /eu → ap .*LINK_(CERTIFICATE|TLS)/,
    },
    {
      name: 'setting bindRegion',
      run: restartWith(() => ({
        'links.tls.bindRegion': '{region}.sessions.test',
        'links.tls.requireClientCertificate': 'true',
      })),
      without: CLEAN,
    },
  ],
}

const isEncryptedAt = (operator: Operator, peer: RegionName, region: RegionName): boolean =>
  operator
    .server(peer)
    .status()
    .members.some((member) => member.region === region && member.url?.startsWith('wss:'))

/** Does what the manual does with curl: asks a region's links port in the way in which its peers dial it. */
const checkAddress: Step['run'] = async (operator, region) => {
  const peer = REGIONS.find((other) => other !== region)!
  const address = operator.addressOf(region, isEncryptedAt(operator, peer, region) ? 'https:' : 'http:')
  const request = { method: 'GET', path: '/', headers: {}, timeoutMs: 30_000, tls: { ca: operator.authority.cert } }
  const answer = await sendHttpRequest(new URL(address), request).catch(() => undefined)
  answer?.destroy()
  if (answer?.statusCode !== 426) throw new Alarm(`${region} does not answer with 426`)
}

/** The manual's proxy is left out: the peers' addresses change instead of its upstream. */
const TLS_OF_LINKS: Procedure = {
  prepare: (operator, region) => {
    operator.dial(region, () => 'ws:')
    operator.set(region, { 'links.tls.certFile': undefined, 'links.tls.keyFile': undefined })
  },
  steps: REGIONS.slice(0, 2).flatMap((encrypted): Step[] => [
    {
      name: `starting ${encrypted} with tls`,
      regions: [encrypted],
      run: restartWith((operator) => operator.certificateOf(encrypted, 'links')),
      without: /does not answer with 426/,
    },
    {
      name: `dialing ${encrypted} with TLS`,
      regions: REGIONS.filter((other) => other !== encrypted),
      run: (operator, region) => {
        operator.dial(region, (peer) => (peer === encrypted || isEncryptedAt(operator, region, peer) ? 'wss:' : 'ws:'))
        return operator.restart(region)
      },
      without: /does not answer with 426/,
    },
    { name: `checking ${encrypted}`, regions: [encrypted], run: checkAddress, without: CLEAN },
  ]),
}

const addKey: Step['run'] = async (operator, region) => {
  const { stdout } = await commandHere(['keygen'])
  await appendFile(operator.path(region, 'keys'), stdout, { mode: 0o600 })
}

const ENCRYPTION_KEY: Procedure = {
  prepare: async (operator, region) => {
    await addKey(operator, region)
    operator.set(region, { encryptionKeysFile: operator.path(region, 'keys') })
  },
  steps: [
    { name: 'adding a key', run: addKey, without: /exits: INVALID_OPTION: encryptionKeysFile/ },
    {
      name: 'the rekey',
      run: (operator, region) => operator.command(region, 'rekey'),
      without: /exits: ENCRYPTION_KEY/,
    },
    {
      name: 'waiting for the status',
      run: (operator, region) =>
        until(() => !operator.server(region).status().replica.encryption!.isRekeying, `the rekey of ${region}`),
      without: /^clean$|exits: ENCRYPTION_KEY/,
    },
    {
      name: 'removing the old key',
      run: (operator, region) => operator.edit(region, 'keys', (lines) => lines.slice(1)),
      without: CLEAN,
    },
    LATER_RESTART,
  ],
}

const LOW_LIMITS = { maxFrameBytes: 64_000, maxRecordBytes: 32_000, maxSessionBytes: 16_000 }
const HIGH_LIMITS = { maxFrameBytes: 256_000, maxRecordBytes: 200_000, maxSessionBytes: 100_000 }

const asSettings = (limits: object) =>
  Object.fromEntries(Object.entries(limits).map(([name, value]) => [`limits.${name}`, String(value)]))

/** Raises limits in one region, whose app then uses the room if it may. */
const raise =
  (limits: object, bytes = 45_000): Step['run'] =>
  async (operator, region) => {
    await restartWith(() => asSettings(limits))(operator, region)
    await until(() => operator.app.status().region === 'eu', 'the app to return')
    await operator.app.create({ draft: randomBytes(bytes).toString('base64').slice(0, bytes) }).catch((error) => {
      if (!isSojournError(error, 'SESSION_TOO_LARGE')) throw error
    })
  }

const LIMITS: Procedure = {
  prepare: (operator, region) => operator.set(region, asSettings(LOW_LIMITS)),
  steps: [
    {
      name: 'raising maxFrameBytes',
      run: raise({ maxFrameBytes: HIGH_LIMITS.maxFrameBytes }),
      without: /exits: INVALID_OPTION.*limits\.maxFrameBytes/,
    },
    {
      name: 'raising maxRecordBytes',
      run: raise({ maxRecordBytes: HIGH_LIMITS.maxRecordBytes }),
      without: /exits: INVALID_OPTION.*limits\.maxRecordBytes/,
    },
    { name: 'raising maxSessionBytes', run: raise({ maxSessionBytes: HIGH_LIMITS.maxSessionBytes }), without: CLEAN },
  ],
}

const SLOW_PROCEDURES = { BOUND_REGION, TLS_OF_LINKS, ENCRYPTION_KEY, LIMITS }

describe.each(Object.entries({ TOKEN, SECRET, CERTIFICATE, ...(EVERYTHING && SLOW_PROCEDURES) }))(
  'the procedure %s',
  (_, procedure) => {
    it('keeps the ledger clean as written', async () => {
      expect(await follow(procedure)).toBe('clean')
    })

    for (const step of procedure.steps) {
      const { name, without, withoutInOne = without, regions } = step
      if (without === undefined) continue
      if (EVERYTHING || without !== CLEAN)
        it(`without ${name}`, async () => {
          expect(await follow(procedure, (each) => each === step)).toMatch(without)
        })
      if (EVERYTHING && regions === undefined)
        it(`without ${name} in one region`, async () => {
          expect(await follow(procedure, (each, region) => each === step && region === 'ap')).toMatch(withoutInOne!)
        })
    }
  },
)

/** Returns the value of eu's first series that begins with a text. */
const metricOf = async (operator: Operator, start: string): Promise<number> => {
  const lines = (await (await operator.server('eu').ask('/metrics')).text()).split('\n')
  const sample = lines.find((line) => line.startsWith(start))!
  return Number(sample.split(' ').at(-1))
}

describe('other slips', () => {
  it('an app that keeps a removed token is counted in the metric of its alert', async () => {
    await using operator = await Operator.deploy()
    await operator.edit('eu', 'tokens', (lines) => lines.slice(0, 1))
    operator.reload('eu')
    await operator.audit()
    expect(await metricOf(operator, 'sojourn_client_refused_total{code="TOKEN_REFUSED"')).toBeGreaterThan(0)
  })

  it('a lost table sets the metric of its alert, although the peers replace it', async () => {
    await using operator = await Operator.deploy()
    const lossFoundAt = () => metricOf(operator, 'sojourn_storage_loss_timestamp_seconds')
    await operator.restart('eu')
    expect(await lossFoundAt()).toBe(0)
    const startedAt = Date.now()
    await operator.restart('eu', async (data) => {
      const tables = (await readdir(data, { recursive: true })).filter((name) => name.endsWith('.ldb'))
      await Promise.all(tables.map((name) => rm(join(data, name))))
    })
    await operator.audit()
    expect(await lossFoundAt()).toBeGreaterThan(startedAt / 1_000 - 60)
  })

  it('a region that raises all limits at once keeps replicating, and its peers store its larger session', async () => {
    await using operator = await Operator.deploy(LIMITS.prepare)
    await raise(HIGH_LIMITS)(operator, 'eu')
    await operator.restart('eu')
    await operator.audit()
    expect(operator.server('us').log.join('\n')).not.toContain('ITEM_REFUSED')
    expect(await operator.command('us', 'status')).toMatch(/us and eu differ in .*limits\.maxRecordBytes/)
  })

  it("a session that is larger than the peers' frames stops the links, with a message that names the limit", async () => {
    await using operator = await Operator.deploy(LIMITS.prepare)
    await raise(HIGH_LIMITS, 90_000)(operator, 'eu')
    await until(async () => /FRAME_TOO_LARGE/.test(await operator.command('us', 'status')), 'the message')
    await operator.audit()
  })

  it.each([
    ['has expired', issue(-0.5), /has expired: renew it/],
    ['comes from a new authority', issue(365, openAuthority), /is not trusted here: give --ca-file/],
  ])(
    'with a certificate that %s, apps use another server, and a command names the cause',
    async (_, prepare, advice) => {
      await using operator = await Operator.deploy(prepare)
      for (const name of ['cert', 'key']) await copy(name)(operator, 'eu')
      operator.reload('eu')
      await operator.audit()
      await restartWith(() => operator.certificateOf('eu', 'admin'))(operator, 'eu')
      await operator.audit()
      expect(operator.app.status().region).not.toBe('eu')
      const address = operator.server('eu').url('admin', 'https')
      const { stderr } = await commandHere(['status', '--admin', address, '--ca-file', operator.path('eu', 'ca')])
      expect(stderr).toMatch(advice)
    },
  )
})
