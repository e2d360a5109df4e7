/** The parts of `npm run test:all`. Together they run every test file. */
import { WORLD_KINDS } from '@sojourn/sim'

export interface Part {
  readonly about: string
  /** Scripts of test/services that must be able to install their programs. */
  readonly needs?: readonly string[]
  /** A command that fails if the tests skip themselves on this machine. */
  readonly runsIf?: string
  /** True for a part in virtual time, which runs beside the others, on the processor time that they leave. */
  readonly isBeside?: boolean
  /** Lines for a shell at the top of the repository. `$SOJOURN_SEED` is the seed of the run. */
  readonly commands: readonly string[]
}

const VITEST = 'vitest run --mode built'
const SIM = 'nice node packages/sim/dist/main.js --from $SOJOURN_SEED'
const NEMESIS = 'node test/nemesis/dist/main.js'

const USUAL_SEEDS = 100
/** The number of new worlds, for the kinds that are faster or slower than usual. */
const SEEDS: { readonly [kind in (typeof WORLD_KINDS)[number]]?: number } = {
  regions: 300,
  logins: 200,
  processes: 60,
  moves: 60,
  events: 60,
  links: 60,
  directories: 30,
}

export const PARTS: { readonly [name: string]: Part } = {
  examples: {
    about: 'lint, the rules of the repository, and the tests with fixed examples',
    commands: ['biome check .', `${VITEST} test/repository test/unit test/api test/integration`],
  },
  random: {
    about: 'the random tests, fifteen times as long as in CI',
    commands: [`SOJOURN_RUNS=3 ${VITEST} test/property test/middleware test/convergence`, `${VITEST} test/simulation`],
  },
  worlds: {
    about: 'new simulated worlds of each kind',
    isBeside: true,
    commands: WORLD_KINDS.map((kind) => `${SIM} --seeds ${SEEDS[kind] ?? USUAL_SEEDS} --${kind}`),
  },
  bugs: {
    about: 'every seeded bug, and the worlds that found a real one',
    commands: [`${VITEST} test/bugs`],
  },
  load: {
    about: 'heavy load, memory and damaged files',
    commands: [`${VITEST} test/load`],
  },
  processes: {
    about: 'the command, servers, upgrades, examples, pages and deployment files',
    needs: ['postgres', 'redis', 'deploy-tools', 'porcupine'],
    commands: [
      `${VITEST} test/processes test/deployment/files --exclude '**/processes/frameworks/**' --exclude '**/nemesis-bugs.*'`,
    ],
  },
  frameworks: {
    about: 'frameworks in their oldest and newest versions, and their examples',
    commands: [`${VITEST} test/processes/frameworks`],
  },
  packages: {
    about: 'the package as npm, pnpm, Yarn and Bun install it',
    commands: [`SOJOURN_PACKAGES=registry ${VITEST} test/deployment/packages`],
  },
  engines: {
    about: 'the storage contract on every database',
    needs: ['postgres', 'pgbouncer', 'patroni', 'redis', 'valkey', 'mongod', 'ferretdb', 'ignite'],
    commands: [`${VITEST} test/services/postgres test/services/engines`],
  },
  services: {
    about: 'brokers, other languages, other session stores and the browser',
    needs: [
      'postgres',
      'redis',
      'mongod',
      'memcached',
      'languages',
      'http-clients',
      'kafka',
      'nats',
      'rabbitmq',
      'chromium',
    ],
    commands: [
      `${VITEST} test/services/sinks test/services/protocols test/services/http test/services/stores test/services/browser`,
    ],
  },
  nemesis: {
    about: 'real servers and processes under faults; Porcupine checks the histories of processes',
    needs: ['faketime', 'postgres', 'porcupine'],
    commands: [
      `${NEMESIS} servers --seed $SOJOURN_SEED --minutes 2`,
      `${VITEST} test/processes/scripts/nemesis-bugs`,
      `${NEMESIS} processes --seed $SOJOURN_SEED --rounds 10 --shards 4`,
      `${NEMESIS} processes --seed $SOJOURN_SEED --rounds 10 --shards 4 --clients`,
      `${NEMESIS} processes --seed $SOJOURN_SEED --rounds 10 --server postgres`,
      `${NEMESIS} moves --seed $SOJOURN_SEED --sessions 50000 --kills 20 --outages 8 --untimed`,
      `${NEMESIS} days overload`,
      `${NEMESIS} links --seed $SOJOURN_SEED --sessions 300 --seconds 4`,
      `${NEMESIS} links --seed $SOJOURN_SEED --sessions 300 --seconds 4 --server postgres --only restart,join`,
    ],
  },
  age: {
    about: 'a server that writes 100,000 tables without a restart, while a peer and a client reconnect',
    runsIf: 'test -d /dev/shm',
    commands: [`test ! -d /dev/shm || TMPDIR=/dev/shm ${NEMESIS} soak --tables 100000`],
  },
  kubernetes: {
    about: 'the manifests on a real cluster; skipped unless KUBE_CONTEXT names one',
    runsIf: 'test -n "$KUBE_CONTEXT"',
    commands: [`${VITEST} test/deployment/kubernetes`],
  },
  containers: {
    about: 'the images and compose files; skipped without a Docker engine',
    runsIf: 'docker ps',
    // Each file runs a whole cluster under load, with the timeouts that we ship. Two at once would starve each other,
    // and both would build the images.
    commands: [`SOJOURN_CLUSTER=1 ${VITEST} test/deployment/containers --no-file-parallelism`],
  },
}
