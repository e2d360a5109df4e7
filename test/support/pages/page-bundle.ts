/** Bundles test code for a page. */
import { join } from 'node:path'
import { build, type Rolldown } from 'vite'
import { ROOT } from '../sources.js'

const FOR_NODE = ['vitest', 'node:util', 'node:fs/promises', '/entry-point.js']

/** Bundles a test file as the demo is bundled: with its configuration, and so with its ports. */
export const bundled = async (file: string): Promise<string> => {
  const handler = (id: string, importer = '') => {
    // The demo leaves subjects and the status out for its size, but the tests use them.
    if (id.endsWith('/subject-calls.js')) return join(ROOT, 'packages/replica/src/subjects/subject-calls.ts')
    if (id.endsWith('/aes-gcm.js')) return join(ROOT, 'packages/store/src/encryption/aes-gcm.ts')
    if (id === './status.js' && importer.includes('/replica/')) return join(ROOT, 'packages/replica/src/status.ts')
    // It also leaves out the replica's file of this name.
    if (id.endsWith('/documents/conflicts.js')) return join(ROOT, 'test/support/documents/conflicts.ts')
    const isForNode = /\/test\//.test(importer.replace(ROOT, '')) && FOR_NODE.some((name) => id.endsWith(name))
    return isForNode ? join(ROOT, 'test/support/pages/vitest-in-page.mjs') : null
  }
  const built = await build({
    configFile: join(ROOT, 'packages/console/vite.config.mjs'),
    configLoader: 'native',
    mode: 'demo',
    logLevel: 'error',
    resolve: { alias: { '#support': join(ROOT, 'test/support') } },
    define: { 'import.meta.url': 'location.href' },
    plugins: [{ name: 'vitest-in-page', resolveId: { order: 'pre', handler } }],
    build: { write: false, rolldownOptions: { input: join(ROOT, file), output: { format: 'iife', strict: true } } },
  })
  return (built as Rolldown.RolldownOutput).output[0].code
}
