/** Commands with the address of a database as `--location`. */
import { join } from 'node:path'
import { openRegion, regionAt } from '@sojourn/region'
import { expect, onTestFinished } from 'vitest'
import { commandHere } from '../processes/command-here.js'
import { SECRET } from '../regions/region.js'
import { closeOpened, temporary } from '../regions/replica.js'

/** @param location an empty one */
export const commandsAtDatabase = async (location: string): Promise<void> => {
  onTestFinished(closeOpened)
  const run = (line: string, secret?: string) =>
    commandHere([...line.split(' '), '--location', location], {
      SOJOURN_PROCESSES_HOST: '127.0.0.1',
      ...(secret && { SOJOURN_SECRET: secret }),
    })
  expect(await run('status', SECRET)).toMatchObject({ code: 2, stderr: expect.stringContaining('holds no region') })
  expect(await regionAt(location)).toBeUndefined()

  const processes = { host: '127.0.0.1' }
  await using app = await openRegion({ region: 'eu', location, secret: SECRET, shards: 2, processes })
  await app.create({}, { subject: 'ada' })
  for (const secret of [undefined, 'the secret of another app'])
    expect(await run('status', secret)).toMatchObject({ code: 2, stderr: expect.stringContaining('--secret-file') })
  expect((await run('status', SECRET)).stdout).toMatch(/^eu +ready +1 /m)
  expect(await run(`backup ${join(await temporary(), 'eu.backup')}`, SECRET)).toMatchObject({ code: 0 })
  expect(app.replicas.size).toBe(2)

  await app.close()
  expect(await run('end --subject ada', 'the secret of another app')).toMatchObject({ code: 2 })
  expect(await run('end --subject ada', SECRET)).toMatchObject({ code: 0, stdout: 'ended    1\nheld by  eu\n' })
}
