/** Events while their emitter, their receiver and whole regions are killed in turn. SOJOURN_KILLS=1000 is the soak. */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm, symlink } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { build } from 'vite'
import { expect, it, onTestFinished } from 'vitest'
import { openProxy } from '#support/regions/proxy.js'
import { ROOT } from '#support/sources.js'
import { until } from '#support/until.js'

const KILLS = Number(process.env.SOJOURN_KILLS ?? 6)

/** Acknowledged transitions, and the ids under which each transition arrived. */
const made: string[] = []
const arrived = new Map<string, string[]>()

/** One file starts several times faster than the modules of the packages. */
const bundleInto = async (directory: string): Promise<void> => {
  await symlink(join(ROOT, 'node_modules'), join(directory, 'node_modules'))
  const output = { entryFileNames: '[name].mjs', chunkFileNames: '[hash].mjs' }
  await build({
    configFile: false,
    logLevel: 'silent',
    ssr: { noExternal: /^@sojourn/ },
    build: {
      ssr: join(ROOT, 'test/support/processes/events-child.mjs'),
      outDir: directory,
      emptyOutDir: false,
      rolldownOptions: { output },
    },
  })
}

const start = (directory: string, options?: object) => {
  const child = fork(join(directory, 'events-child.mjs'), options ? [JSON.stringify(options)] : [], {
    execArgv: [],
    stdio: ['ignore', 'pipe', 'inherit', 'ipc'],
  })
  const closed = once(child, 'close')
  const started = {
    options,
    address: undefined as { host: string; port: number } | undefined,
    lines: 0,
    rest: () => child.send('rest'),
    async kill() {
      started.address = undefined
      child.kill('SIGKILL')
      await closed
    },
  }
  createInterface(child.stdout!).on('line', (line) => {
    const [what, kind, handle, id] = line.split(' ')
    const transition = `${kind} ${handle}`
    if (what === 'port') started.address = { host: '127.0.0.1', port: Number(kind) }
    else if (what === 'made') made.push(transition)
    else arrived.set(transition, [...(arrived.get(transition) ?? []), id!])
    started.lines++
  })
  return started
}

it(`[EVENT-1] after ${KILLS} process kills, the sink has received every session event, each under a single event id`, {
  timeout: 300_000 + KILLS * 20_000,
}, async () => {
  const directory = await mkdtemp(join(tmpdir(), 'sojourn-kills-'))
  const [SINK, US, EU, EU_TOO] = [0, 1, 2, 3]
  await bundleInto(directory)
  const all = [start(directory)]
  const [toSink, toUs] = [await openProxy(() => all[SINK]?.address), await openProxy(() => all[US]?.address)]
  onTestFinished(async () => {
    await Promise.all([...all.map((each) => each.kill()), toSink.close(), toUs.close()])
    await rm(directory, { recursive: true, force: true })
  })
  for (const region of ['us', 'eu', 'eu'])
    all.push(
      start(directory, {
        region,
        location: join(directory, region),
        shards: 2,
        listen: { port: 0 },
        peers: region === 'eu' ? { us: toUs.url } : { eu: null },
        secret: 'a secret of the tests',
        links: { maxReconnectDelay: '200ms' },
        limits: { checkpointBytes: 20_000 },
        url: toSink.url.replace('ws', 'http'),
      }),
    )
  const working = (lines: number) => until(() => all.every((each) => each.lines > lines), 'all processes to work')
  const turns = [[EU], [SINK], [US], [EU_TOO], [SINK], [EU, EU_TOO]]
  for (let kill = 0; kill < KILLS; kill++) {
    await working(1 + (kill % 11))
    const victims = turns[kill % turns.length]!
    await Promise.all(victims.map((victim) => all[victim]!.kill()))
    for (const victim of victims) all[victim] = start(directory, all[victim]!.options)
  }
  await working(1)
  for (const each of all) each.rest()
  const missing = () => made.filter((transition) => !arrived.has(transition))
  await until(
    () => missing().length === 0,
    () => `${missing().length} events, such as ${missing()[0]}`,
  )

  const transitions = [...arrived].filter(([name]) => !name.startsWith('state'))
  expect(made.length).toBeGreaterThan(KILLS)
  expect(transitions.filter(([name, ids]) => name.startsWith('gap') || new Set(ids).size > 1)).toEqual([])
  const ids = transitions.flatMap(([, each]) => each)
  expect(new Set(ids).size).toBe(transitions.length)
  if (process.env.SOJOURN_KILLS)
    console.log({ acknowledged: made.length, arrived: transitions.length, deliveries: ids.length })
})
