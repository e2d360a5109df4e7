/** Apache Cassandra, as three data centres of one node. */
import { mkdtempSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { type ActiveStore, REGIONS, startModels, startServer } from './active-store.js'
import { type CassandraNode, CONSISTENCY, cassandraClient, schemaFor } from './cassandra-client.js'
import { Cluster } from './cluster.js'
import type { Network } from './network.js'
import { QUORUM_TIMEOUT_MS, type Run } from './plan.js'
import { freePorts, serviceScript } from './servers.js'
import type { Measurable } from './turns.js'
import { LONG_WARM_UP } from './warm-up.js'

/** The folders that test/services/cassandra.sh prints. */
interface Installation {
  readonly jars: string
  readonly driver: string
}

const HEAP_GB = 2
const START_SECONDS = 300

const SETTINGS = {
  cluster_name: 'bench',
  partitioner: 'org.apache.cassandra.dht.Murmur3Partitioner',
  endpoint_snitch: 'GossipingPropertyFileSnitch',
  num_tokens: 1,
  auto_bootstrap: false,
  // As durable as Sojourn's default.
  commitlog_sync: 'periodic',
  commitlog_sync_period: '1000ms',
  // The faster structures of Cassandra 5, which are off by default for the sake of upgrades.
  storage_compatibility_mode: 'NONE',
  memtable: { configurations: { default: { class_name: 'TrieMemtable' } } },
  memtable_allocation_type: 'offheap_objects',
  sstable: { selected_format: 'bti' },
  read_request_timeout: `${QUORUM_TIMEOUT_MS}ms`,
  write_request_timeout: `${QUORUM_TIMEOUT_MS}ms`,
  request_timeout: `${QUORUM_TIMEOUT_MS}ms`,
  native_transport_timeout: `${QUORUM_TIMEOUT_MS}ms`,
}

/** The packages of Java whose internals Cassandra uses, by module. */
const OPENED = {
  'java.base': [
    ...['io', 'nio', 'math', 'lang', 'lang.reflect', 'util', 'util.concurrent', 'util.concurrent.atomic'].map(
      (name) => `java.${name}`,
    ),
    ...['sun.nio.ch', 'jdk.internal.misc', 'jdk.internal.ref'],
  ],
  'java.rmi': ['sun.rmi.registry', 'sun.rmi.server'],
  'jdk.management': ['com.sun.management.internal'],
}

/** Without it, Cassandra would spend time on debug messages. */
const LOG_SETTINGS = `<configuration>
  <appender name="console" class="ch.qos.logback.core.ConsoleAppender">
    <encoder><pattern>%date %level %message%n</pattern></encoder>
  </appender>
  <root level="WARN"><appender-ref ref="console"/></root>
</configuration>`

const javaArguments = (jars: string, folder: string): string[] => [
  `-Xmx${HEAP_GB}g`,
  '-XX:+UseG1GC',
  `-javaagent:${join(jars, readdirSync(jars).find((name) => name.startsWith('jamm-'))!)}`,
  ...Object.entries(OPENED).flatMap(([module, names]) =>
    names.map((name) => `--add-opens=${module}/${name}=ALL-UNNAMED`),
  ),
  '-Dio.netty.tryReflectionSetAccessible=true',
  `-Dcassandra.config=${pathToFileURL(join(folder, 'cassandra.yaml'))}`,
  `-Dcassandra.storagedir=${folder}`,
  '-Dcassandra-foreground=yes',
  '-Dcassandra.skip_wait_for_gossip_to_settle=0',
  '-Dcassandra.ring_delay_ms=10000',
  ...['-cp', `${folder}:${jars}/*`, 'org.apache.cassandra.service.CassandraDaemon'],
]

/** The driver tells nodes apart by their hosts, so each has its own on loopback. So has the proxy in front of it. */
const hostOf = (index: number): string => `127.0.1.${index + 1}`
const proxyOf = (index: number): string => `127.0.2.${index + 1}`

type Server = Measurable & { readonly node: CassandraNode }

const startNodes = async (run: Run, { jars, driver }: Installation, network?: Network): Promise<Server[]> => {
  const [port, linkPort] = (await freePorts(2)) as [number, number]
  const indexes = [...Array(REGIONS).keys()]
  const dialedOf = network ? proxyOf : hostOf
  for (const index of indexes)
    await network?.forward({ host: proxyOf(index), port: linkPort }, { host: hostOf(index), port: linkPort })
  const seeds = indexes.map((index) => `${dialedOf(index)}:${linkPort}`).join()
  return indexes.map((index) => {
    const node = { driver, host: hostOf(index), port, dataCenter: `region${index}` }
    const settings = {
      ...SETTINGS,
      initial_token: String(index),
      listen_address: node.host,
      broadcast_address: dialedOf(index),
      storage_port: linkPort,
      rpc_address: node.host,
      native_transport_port: port,
      seed_provider: [{ class_name: 'org.apache.cassandra.locator.SimpleSeedProvider', parameters: [{ seeds }] }],
    }
    const folder = mkdtempSync(join(run.directory, 'cassandra-'))
    // JSON is also YAML.
    writeFileSync(join(folder, 'cassandra.yaml'), JSON.stringify(settings))
    writeFileSync(join(folder, 'cassandra-rackdc.properties'), `dc=${node.dataCenter}\nrack=only\n`)
    writeFileSync(join(folder, 'logback.xml'), LOG_SETTINGS)
    return { node, ...startServer(run, folder, 'java', javaArguments(jars, folder)) }
  })
}

/** Repeats a statement every second until it succeeds, because the nodes learn of each other and of tables by gossip. */
const executeWhenReady = async ({ node, process }: Server, statement: string): Promise<void> => {
  for (let seconds = 0; ; seconds++) {
    const client = cassandraClient(node)
    try {
      await client.execute(statement, [], { consistency: CONSISTENCY[REGIONS] })
      return
    } catch (error) {
      if (seconds === START_SECONDS || process.exitCode !== null) throw error
    } finally {
      await client.shutdown()
    }
    await pause(1_000)
  }
}

/** Both tables are in the same nodes, because six would not leave each other enough of the cores to warm up. */
const start = async (run: Run, installation: Installation, network?: Network) => {
  const servers = await startNodes(run, installation, network)
  for (const statement of schemaFor(servers.map(({ node }) => node.dataCenter)))
    await executeWhenReady(servers[0]!, statement)
  for (const server of servers) await executeWhenReady(server, "SELECT id FROM bench.by_field WHERE id = 'nobody'")
  return startModels('Cassandra', (isByField) =>
    Cluster.ofServers(run, servers, ({ node }) => ({ kind: 'cassandra', node, isByField })),
  )
}

/** @throws an error that says how to get it */
export const findCassandra = async (run: Run): Promise<ActiveStore> => {
  const folders = await serviceScript(run, 'cassandra', 'check').catch(() => {
    throw new Error('Cassandra needs Java 17 and Maven. Get it with `INSTALL=1 test/services/cassandra.sh check`.')
  })
  const [jars, driver] = folders.split('\n') as [string, string]
  const version = basename(jars).replace('cassandra-all-', '')
  const driverVersion = JSON.parse(readFileSync(join(driver, 'package.json'), 'utf8')).version
  return {
    name: 'Cassandra',
    description: `Cassandra ${version}, with cassandra-driver ${driverVersion}, has a heap of at most ${HEAP_GB} GB on Java 17, and syncs its commit log every second.`,
    warmUp: LONG_WARM_UP,
    start: (run, network) => start(run, { jars, driver }, network),
  }
}
