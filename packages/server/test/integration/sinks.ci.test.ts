/** Event sinks and the archive on a server: their settings, metrics and status. */
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { loadConfig } from '@sojourn/server'
import { connect } from 'sojourn'
import { describe, expect, it, onTestFinished } from 'vitest'
import { startServer, TOKENS } from '#support/regions/servers.js'
import { eventsInFile, openReceiver, scratchDirectory, WEBHOOK_SECRET } from '#support/services/sinks.js'
import { until } from '#support/until.js'
import { sinkText } from '../../../cli/src/status/status.js'
import { eventOptions, redactDestination } from '../../src/config/sinks.js'

// None of these sinks is opened.
describe('the settings of sinks', () => {
  const load = async (yaml: string, env = {}) => {
    const file = join(await scratchDirectory(), 'sojourn.yaml')
    await writeFile(`${file}.url`, 'nats://a.test\n')
    await writeFile(file, `region: eu\n${yaml.replace('URL_FILE', `${file}.url`)}`)
    const { settings, from } = loadConfig({ file, env, flags: new Map() })
    return eventOptions(settings, from)
  }

  it('event sinks are configured in a file or the environment, and are off by default', async () => {
    expect(await load('')).toEqual({})
    expect(
      await load('events: { sinks: [stdout, { urlFile: URL_FILE, types: [ended], deadLetters: "file:x" }] }'),
    ).toMatchObject({
      events: { sinks: [{ name: 'stdout' }, { name: 'nats', types: ['ended'], deadLetters: { name: 'file' } }] },
    })
    const env = {
      SOJOURN_EVENTS_SINKS: 'kafka://a.test:1,b.test:1/t nats://a.test,stdout',
      SOJOURN_ARCHIVE_TO: 'file:x',
      SOJOURN_ARCHIVE_DATA: 'all',
    }
    expect(await load('', env)).toMatchObject({
      events: { sinks: [{ name: 'kafka' }, { name: 'nats' }, { name: 'stdout' }] },
      archive: { to: 'file:x', data: 'all' },
    })
  })

  it("the archive's URL is read from its file again on each use", async () => {
    const file = join(await scratchDirectory(), 'archive.url')
    await writeFile(file, 'postgres://app:first@a.test/shop\n')
    const { archive } = await load(`archive: { toFile: ${JSON.stringify(file)} }`)
    await writeFile(file, 'postgres://app:second@a.test/shop\n')
    expect((archive!.to as () => string)()).toBe('postgres://app:second@a.test/shop')
  })

  it.each([
    ['events: { sinks: [stdout, "kafka://u:hunter2@a.test"] }', 'events.sinks.1: url: must end with a topic'],
    ['events: { sinks: { kafka: "kafka://u:hunter2@a.test/t" } }', 'give a list'],
    ['events: { sinks: [{ url: stdout, typs: [ended] }] }', 'Did you mean types'],
    ['events: { sinks: [stdout, stdout] }', 'two sinks'],
    ['archive: { to: "mysql://u:hunter2@a.test" }', 'postgres://'],
    ['archive: { to: "file:archive", keep: 90 }', "such as '90d'"],
    ['events: { sinks: ["nats://a.test/s?retention=7"] }', "such as '90d'"],
    ['events: { sinks: [{ url: "kafka://a.test/t", saslPassword: hunter2 }] }', 'a string of 7 characters'],
    ['archive: { keep: 90d }', 'archive.to: is not set'],
  ])('a server rejects invalid sink settings: %s', async (yaml, cause) => {
    await expect(load(yaml)).rejects.toThrow(cause)
    await expect(load(yaml)).rejects.not.toThrow('hunter2')
  })

  it('the settings of sinks are shown without secrets', () => {
    const given = [
      'kafka://u:p@ss@a.test/t?password=p',
      { url: 'https://a.test/token#secret=s', secret: 's' },
      'postgres://u:p/w?@a.test/d',
    ]
    expect(given.map(redactDestination)).toEqual(['kafka://…@a.test/t', 'https://a.test/…', 'postgres://…@a.test/d'])
  })
})

describe('monitoring of events', () => {
  const start = async (env = {}) => {
    const server = await startServer('eu', ':memory:', { env, flags: { 'clients.port': '0' } })
    onTestFinished(async () => void (await server.stop()))
    await until(() => server.status().listeners.clients, 'the listener')
    const sessions = await connect({ url: server.url('clients'), token: TOKENS.write, timeout: '1m' })
    onTestFinished(() => sessions.close())
    const metric = async (name: string) => {
      const text = await (await server.ask('/metrics', { token: TOKENS.read })).text()
      return Number(
        text
          .split('\n')
          .find((line) => line.startsWith(`sojourn_${name}`))!
          .split(' ')[1],
      )
    }
    return { server, sessions, metric }
  }

  it("a server reports a sink's failures and recovery, while another sink keeps delivering", async () => {
    const receiver = await openReceiver()
    receiver.answer = () => 503
    const file = join(await scratchDirectory(), 'events.ndjson')
    const { server, sessions, metric } = await start({
      SOJOURN_EVENTS_SINKS: `${receiver.url}/#allowPrivate&secret=${WEBHOOK_SECRET} file:${file}`,
      SOJOURN_EVENTS_MAX_RETRY_DELAY: '50ms',
    })
    const webhook = (name: string) => metric(`sink_${name}{sink="webhook"`)
    await sessions.end((await sessions.create({})).id)
    await until(async () => (await webhook('failures_total')) > 1 && (await webhook('lag_seconds')) > 0, 'failures')
    expect(await webhook('up')).toBe(0)
    expect(sinkText([{ region: 'eu', status: server.status() }] as never, (_, text) => text)).toMatch(
      /eu → webhook +0 .*answered 503/,
    )
    await until(async () => (await metric('sink_delivered_total{sink="file"')) === 2, 'the file')

    receiver.answer = ({ type }) => (type.endsWith('created') ? 422 : 204)
    await until(async () => (await webhook('lag_seconds')) === 0, 'the webhook')
    expect(await Promise.all(['up', 'delivered_total', 'dead_letters_total'].map(webhook))).toEqual([1, 1, 1])
    expect(receiver.accepted).toMatchObject([{ id: (await eventsInFile(file))[1]!.id }])
  })

  it('a metric counts the sessions that expire at an age below twice their idle timeout', async () => {
    const { sessions, metric } = await start()
    const old = await sessions.create({})
    await sessions.create({}, { idleTimeout: '50ms' })
    await until(() => metric('sessions_expired_total{cause="idle"'), 'the first expiry')
    await sessions.touch(old.id, { idleTimeout: '20ms' })
    await until(async () => (await metric('sessions_expired_total{cause="idle"')) === 2, 'the second expiry')
    expect(await metric('sessions_expired_young_total')).toBe(1)
  })
})
