/** Tests the file and stdout sinks, the sink contract itself, and the parsing of sink URLs. */
import { readdir, readFile, rename, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Writable } from 'node:stream'
import { type CloudEvent, type EventSink, fileSink, sinkFromUrl, stdoutSink } from 'sojourn/events'
import { describe, expect, it, onTestFinished, test, vi } from 'vitest'
import { describeSink, sampleEvent } from '#support/contracts/sink-contract.js'
import { eventsInFile, opened, scratchDirectory } from '#support/services/sinks.js'
import { throwMissingPackage } from '../../src/sinks/destination.js'
import { parseBrokerUrl, pathOfUrl } from '../../src/sinks/url.js'

const eventsIn = async (directory: string) =>
  (await Promise.all((await readdir(directory)).sort().map((name) => eventsInFile(join(directory, name))))).flat()

const fileFixture = async () => {
  const directory = join(await scratchDirectory(), 'new')
  return {
    sink: fileSink({ path: join(directory, 'events.ndjson'), maxFileBytes: 1_000 }),
    received: () => eventsIn(directory),
    interrupt: () => rename(directory, `${directory}.gone`).then(() => () => rename(`${directory}.gone`, directory)),
  }
}
describeSink('a file', fileFixture, { describe, test })

const stdoutFixture = async () => {
  const lines: string[] = []
  const stdout = vi.spyOn(process, 'stdout', 'get')
  onTestFinished(() => stdout.mockRestore())
  const write = (chunk: Buffer, _: unknown, done: () => void) =>
    lines.push(...`${chunk}`.split('\n').slice(0, -1)) && done()
  const connect = async () => stdout.mockReturnValue(new Writable({ write }) as never)
  await connect()
  return {
    sink: stdoutSink(),
    received: async () => lines.map((line) => JSON.parse(line)),
    interrupt: async () => process.stdout.destroy() && connect,
  }
}
describeSink('standard output', stdoutFixture, { describe, test })

describe('contract tests for sinks', () => {
  type Fault = (sink: EventSink, events: readonly CloudEvent[]) => ReturnType<EventSink['send']>
  it.each<[string, Fault]>([
    ['loses an event', (sink, events) => sink.send(events.slice(0, 400))],
    ['changes the order', (sink, events) => sink.send(events.toReversed())],
    ['hides failures', (sink, events) => sink.send(events).catch(() => [])],
  ])('the contract tests fail for a sink that %s', async (_, fault) => {
    const runs: Promise<void>[] = []
    const faulty = async () => {
      const place = await fileFixture()
      return { ...place, sink: { ...place.sink, send: fault.bind(undefined, place.sink) } }
    }
    describeSink('', faulty, { describe: (_, body) => body(), test: (_, body) => runs.push(body()) })
    expect(await Promise.allSettled(runs)).toContainEqual({
      status: 'rejected',
      reason: expect.objectContaining({ code: 'ERR_ASSERTION' }),
    })
  })
})

describe('file sink', () => {
  it('a file sink keeps maxFiles rotated files, and leaves unrelated files alone', async () => {
    const directory = await scratchDirectory()
    await writeFile(join(directory, 'events.1.ndjson'), '"mine"\n')
    const sink = await opened(sinkFromUrl(`file://${directory}/events.ndjson?maxFileBytes=1&maxFiles=2`))
    for (let number = 0; number < 6; number++) await sink.send([sampleEvent(number)])
    expect(await eventsIn(directory)).toEqual(['mine', sampleEvent(3), sampleEvent(4), sampleEvent(5)])
    if (process.platform !== 'win32') expect((await stat(join(directory, 'events.ndjson'))).mode & 0o777).toBe(0o600)
  })

  it('a file sink escapes characters that could control a terminal', async () => {
    const path = join(await scratchDirectory(), 'events.ndjson')
    const event = { ...sampleEvent(1), subject: 'a\u009b2J\u202eb' }
    await (await opened(fileSink({ path }))).send([event])
    const line = await readFile(path, 'utf8')
    expect(line).toContain('a\\u009b2J\\u202eb')
    expect(JSON.parse(line)).toEqual(event)
  })

  it('a file sink starts a new line if the file ends with a partial one', async () => {
    const path = join(await scratchDirectory(), 'events.ndjson')
    await writeFile(path, '{"spec')
    await (await opened(fileSink({ path }))).send([sampleEvent(1)])
    expect(await readFile(path, 'utf8')).toBe(`{"spec\n${JSON.stringify(sampleEvent(1))}\n`)
  })
})

// None of these sinks is opened.
describe('URLs of sinks', () => {
  it('a sink URL is parsed into hosts, credentials, a path and options', () => {
    expect(parseBrokerUrl('kafka://a%40b:p@ss:%2F@one.test, [::1]:7/topic/', 9)).toMatchObject({
      hosts: [
        { host: 'one.test', port: 9 },
        { host: '::1', port: 7 },
      ],
      user: 'a@b',
      password: 'p@ss:/',
      path: 'topic',
    })
    expect(
      sinkFromUrl(' kafka://one.test/t?types=ended,expired&data=/user&records&name=7&sasl=scram-sha-512\n'),
    ).toMatchObject({
      name: '7',
      types: ['ended', 'expired'],
      data: ['/user'],
      records: true,
    })
    expect(
      ['stdout', 'stdout:', '-', 'nats://a.test', 'amqps://a.test'].map((url) => sinkFromUrl(url).name).join(),
    ).toBe('stdout,stdout,stdout,nats,rabbitmq')
    expect(['file:a%20b', 'file://./a', 'file:/a', 'file:///a'].map(pathOfUrl)).toEqual(['a b', './a', '/a', '/a'])
  })

  it.each([
    ['kafka://u:hunter2@a.test', 'must end with a topic'],
    ['kafka://u:hunter2@a.test:99999/t', 'host:port'],
    ['kafka://u:1/hunter2@a.test/t', '%2F'],
    ['kafka://u:x?hunter2@a.test/t', '%3F'],
    ['kafka://u:hunter2%@a.test/t', '%25'],
    ['kafka://a.test/t?pasword=hunter2', 'Did you mean password'],
    ['kafka://a.test?topic=t', 'It is a part of url'],
    ['kafka://a.test/t?types=endet', 'did you mean "ended"'],
    ['nats://hunter2@a.test/a.>', 'without wildcards'],
    ['https://a.test/hunter2', 'secret or secretFile'],
    ['https://a.test/#secret=hunter2', 'openssl rand'],
    ['redis://u:hunter2@a.test', 'must begin with kafka://'],
    ['file:', 'the path of a file'],
  ])('an invalid sink URL is rejected with a message that names the cause and omits the password: %s', (url, cause) => {
    expect(() => sinkFromUrl(url)).toThrow(cause)
    expect(() => sinkFromUrl(url)).not.toThrow('hunter2')
  })

  it('a sink whose driver is missing fails with the command that installs it', async () => {
    const name = 'no-such-driver'
    await expect(import(name).catch(throwMissingPackage(name))).rejects.toThrow('npm install no-such-driver')
  })
})
