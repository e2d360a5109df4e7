import { readdirSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { defineConfig } from 'vitest/config'

const source = (name: string, entry = 'index') =>
  fileURLToPath(new URL(`./packages/${name}/src/${entry}.ts`, import.meta.url))

/** The entry points of the package `sojourn`: the files that have a twin for CommonJS. */
const ENTRY_POINTS = readdirSync(new URL('./packages/sojourn/src', import.meta.url))
  .filter((file) => file.endsWith('.cts'))
  .map((file) => file.slice(0, -'.cts'.length))

/** Tests of the session API in which the order of calls, their time or their subject counts. */
const OF_A_REGION = ['end-signal', 'identity-api', 'provider-sessions', 'session-lifetime'].map(
  (name) => `test/api/${name}.test.ts`,
)

/** V8 allocates an object as old if its like have survived before, so this file needs a process without a past. */
const ALONE = 'test/long/young-requests.test.ts'

const { TEST_REPORTS } = process.env

export default defineConfig({
  resolve: {
    // Tests run the sources, so that a stale build can never pass for the code.
    alias: {
      // The first that fits counts, and a package's name fits its other entry points, too.
      '@sojourn/core/internal': source('core', 'internal'),
      ...Object.fromEntries(['core', 'wire', 'net', 'client'].map((n) => [`@sojourn/${n}/edge`, source(n, 'edge')])),
      '@sojourn/store/contract': source('store', 'contract'),
      '@sojourn/events/contract': source('events', 'contract'),
      '@sojourn/store/keys': source('store', 'keys'),
      '@sojourn/sim/shop': source('sim', 'shop'),
      '@sojourn/server/parts': source('server', 'parts'),
      '@sojourn/engines/postgres': source('engines', 'postgres/index'),
      '@sojourn/engines/redis': source('engines', 'redis/index'),
      '@sojourn/engines/mongodb': source('engines', 'mongodb/index'),
      '@sojourn/engines/ignite': source('engines', 'ignite/index'),
      '@sojourn/replica/options': source('replica', 'option-table'),
      '@sojourn/region/admin': source('region', 'admin/index'),
      '@sojourn/region/clients': source('region', 'clients'),
      '@sojourn/region/options': source('region', 'option-table'),
      ...Object.fromEntries(
        [
          'core',
          'wire',
          'net',
          'store',
          'replica',
          'events',
          'automerge',
          'middleware',
          'express',
          'identity',
          'client',
          'gateway',
          'region',
          'protocols',
          'server',
          'cli',
          'console',
          'sim',
        ].map((n) => [`@sojourn/${n}`, source(n)]),
      ),
      ...Object.fromEntries(ENTRY_POINTS.map((n) => [`sojourn/${n}`, source('sojourn', n)])),
      sojourn: source('sojourn'),
    },
  },
  test: {
    // One process runs many files, so that it reads the sources once. A test leaves nothing behind that another one would notice.
    isolate: false,
    // Keeps compiled sources in node_modules, by their content.
    experimental: { fsModuleCache: true },
    // Tests wait for leases, timers and sockets, so there are more workers than the two cores of CI.
    maxWorkers: 3,
    // For the table at the end of `.ci/run` and `npm run test:all`.
    ...(TEST_REPORTS && { reporters: ['default', ['json', { outputFile: `${TEST_REPORTS}/${process.pid}.json` }]] }),
    // Ends a test that hangs. It is no measure of speed: other programs may have the processors for minutes.
    testTimeout: 300_000,
    hookTimeout: 300_000,
    projects: [
      {
        extends: true,
        test: {
          name: 'all',
          // An `exclude` here would replace the one of the command line.
          include: ['packages/*/test/**/*.test.ts', 'test/**/*.test.ts', `!${ALONE}`],
          globalSetup: 'test/support/scratch.ts',
        },
      },
      { extends: true, test: { name: 'alone', include: [ALONE], isolate: true } },
      // The session API answers the same through a client.
      { extends: true, test: { name: 'client', include: ['test/api/*.test.ts'], env: { SOJOURN_DOOR: 'client' } } },
      // Also if it has no connection.
      { extends: true, test: { name: 'fetch', include: ['test/api/*.test.ts'], env: { SOJOURN_DOOR: 'fetch' } } },
      // And through openRegion: with four shards that this member runs, and with one that another member runs.
      ...['region', 'neighbour'].map((name) => ({
        extends: true as const,
        test: { name, include: OF_A_REGION, env: { SOJOURN_DOOR: name } },
      })),
    ],
    // What runs in processes of its own (the demo, servers, examples) runs what `tsc -b` built, and does not count.
    coverage: { include: ['packages/*/src/**'], exclude: ['packages/sim/**'], reporter: ['text', 'html'] },
  },
})
