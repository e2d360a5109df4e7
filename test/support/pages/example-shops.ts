/** Runs the examples on Express without changes: each in a copy of its folder, by its scripts, on free ports. */
import { spawn } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { cp, rm } from 'node:fs/promises'
import { Agent, get } from 'node:http'
import { join } from 'node:path'
import { expect, onTestFinished } from 'vitest'
import { mappedPorts, outputOf } from '../processes/child-output.js'
import { ROOT } from '../sources.js'
import { until } from '../until.js'
import { emptyDirectory } from './snippets.js'

/** The examples that need only packages of this repository, with their regions. */
export const SHOPS = { express: ['eu'], 'three-regions': ['eu', 'us', 'ap'], 'client-and-server': ['eu'] } as const
export type ShopName = keyof typeof SHOPS
export const SHOP_NAMES = Object.keys(SHOPS) as ShopName[]

/** Copies an example into a directory, without the files that a run in the clone has left. */
export const copyExample = (name: string, directory: string): Promise<void> =>
  cp(join(ROOT, 'examples', name), directory, {
    recursive: true,
    filter: (path) => !/[\\/](\.env|data|secrets|node_modules)$/.test(path),
  })

/** Returns the code of examples/express, with a route that counts a user's requests. It needs the example's files. */
export const countingShop = (): string => `${readFileSync(join(ROOT, 'examples/express/app.js'), 'utf8')}
app.get('/views', ({ session }, res) => res.json({ views: (session.views = (session.views ?? 0) + 1) }))
`

/** Runs a script of the folder's package.json as `npm run` does. npm itself would not pass a signal on. */
const runScript = (directory: string, name: string, env: NodeJS.ProcessEnv) => {
  const { scripts } = JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8'))
  const PATH = `${join(directory, 'node_modules/.bin')}:${process.env.PATH}`
  const command = `${scripts[`pre${name}`]} && exec ${scripts[name]}`
  const child = spawn('sh', ['-c', command], { cwd: directory, env: { ...env, PATH } })
  const output = outputOf(child)
  onTestFinished(async () => {
    child.kill('SIGKILL')
    await output.ended
  })
  const waitFor = <T>(find: () => T | false | undefined) =>
    until(async () => {
      if (child.exitCode !== null) throw new Error(`${name} has ended: ${(await output.ended).stderr}`)
      return find()
    }, `the script ${name} to listen`)
  return { child, output, waitFor }
}

/** Starts the server of client-and-server, and returns its address for clients, and a function that kills it. */
const startServer = async (directory: string) => {
  const file = join(directory, 'ports')
  const NODE_OPTIONS = `--import ${join(ROOT, 'test/support/pages/mapped-ports.mjs')}`
  const { child, output, waitFor } = runScript(directory, 'server', { NODE_OPTIONS, TEST_PORTS_FILE: file })
  const port = await waitFor(() => existsSync(file) && mappedPorts(readFileSync(file, 'utf8'))[7401])
  const kill = async () => {
    child.kill('SIGKILL')
    await output.ended
  }
  return { url: `ws://127.0.0.1:${port}`, kill }
}

/** Prepares an example, and returns a function that starts its app, again and again in the same folder. */
export const prepareShop = async (name: ShopName) => {
  const directory = await emptyDirectory()
  onTestFinished(() => rm(directory, { recursive: true, force: true }))
  await copyExample(name, directory)
  const server = name === 'client-and-server' ? await startServer(directory) : undefined
  const env = server && { SOJOURN_URL: server.url }
  return async () => {
    const { child, output, waitFor } = runScript(directory, 'start', { PORT: '0', ...env })
    const urlOf = (region: string) => new RegExp(`^${region} (http://\\S+)\\n`, 'm').exec(output.stdout)?.[1]
    const urls: string[] = []
    for (const region of SHOPS[name]) urls.push(await waitFor(() => urlOf(region)))
    const stop = async () => {
      // A load balancer reuses its connection, even while the app stops.
      const agent = new Agent({ keepAlive: true })
      const ask = () =>
        void get(urls[0]!, { agent }, (response) => response.resume().on('end', ask)).on('error', () => {})
      for (let connections = 0; connections < 8; connections++) ask()
      child.kill('SIGTERM')
      expect(await output.ended).toMatchObject({ code: 0, stderr: expect.not.stringContaining('Warning') })
    }
    return { urls, stop, killServer: server?.kill }
  }
}
