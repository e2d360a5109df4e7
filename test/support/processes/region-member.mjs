// A process or thread that joins a region, and makes the calls that a test sends (see region-member.ts).
import { once } from 'node:events'
import { createServer } from 'node:net'
import { setDefaultCACertificates } from 'node:tls'
import { parentPort } from 'node:worker_threads'

const { openRegion } = await import(process.env.REGION_MODULE ?? '@sojourn/region')

const send = (message) => (parentPort ? parentPort.postMessage(message) : process.send(message))

let region
const warnings = []
process.on('warning', ({ message }) => warnings.push(message))
const events = []
let registry
const plain = (result) => (result?.data ? { id: result.id, data: result.data } : result)

/** Calls that are no methods, or whose arguments cannot be sent. */
const OTHERS = {
  open: async (options) => {
    region = await openRegion(options)
  },
  warnings: () => warnings,
  trust: setDefaultCACertificates,
  memory: () => process.memoryUsage(),
  address: () => region.address,
  /** Makes this process a web app, which counts towards a keeper at once. */
  serve: async () => void (await once(createServer().listen(0, '127.0.0.1'), 'listening')),
  /** Blocks for good, after the answer has left. */
  hang: () => void setTimeout(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0), 10),
  listen: (name) => void region.on(name, (event) => events.push({ name, ...event })),
  events: () => events,
  metrics: async () => {
    if (!registry) {
      const [{ Registry }, admin] = await Promise.all([import('prom-client'), import('@sojourn/region/admin')])
      registry = new Registry()
      admin.registerMetrics(region, registry)
    }
    return registry.metrics()
  },
  rekeyByFunction: ({ keys, active }) => region.rekey({ active, key: (id) => keys[id] }),
  closeAtSigterm: () => void process.once('SIGTERM', () => region.close().then(() => process.exit())),
  add: (id) => region.update(id, (draft) => void draft.n++),
  editCart: async (id, from, count, items) => {
    const { data } = await region.get(id)
    return region.replace(
      id,
      {
        ...data,
        n: data.n + Number(count === 0 && items.length === 0),
        cart: data.cart.toSpliced(from, count, ...items),
      },
      { base: data },
    )
  },
  push: (id, item, options) => region.update(id, ({ cart }) => void cart.push(item), options),
}

const answer = async ({ request, name, args }) => {
  try {
    send({ request, result: plain(await (OTHERS[name] ? OTHERS[name](...args) : region[name](...args))) })
  } catch ({ code, message, mayHaveApplied }) {
    send({ request, error: { code, message, mayHaveApplied } })
  }
}
if (parentPort) parentPort.on('message', answer)
else process.on('message', answer)
process.on('disconnect', () => process.exit())
