/**
 * `sojourn dev` runs a local cluster for trying Sojourn out, with one `sojourn serve` child process per region. It
 * chooses ports, prints how to connect, and runs until a signal arrives or all regions have exited.
 */

import { deferred } from '@sojourn/core/internal'
import { EXIT } from '../exit-codes.js'
import type { Output } from '../terminal/output.js'
import { readControls } from './controls.js'
import { type ClusterDirectory, openClusterDirectory } from './files.js'
import { guideJson, guideText } from './guide.js'
import { consecutivePorts, createPlan, findFreePorts, type RegionPlan } from './plan.js'
import { describeExit, type OutputLine, type ProcessExit, ServerProcess } from './region-process.js'
import { LocalCluster } from './regions.js'
import { startWorkload } from './workload.js'

export interface DevOptions {
  readonly regions: readonly string[]
  /** The data directory, which is kept. Default: a temporary one. */
  readonly data: string | undefined
  /** The first port. Default: free ports. */
  readonly port: number | undefined
  /** True to run no sample visitors. */
  readonly isIdle: boolean
  readonly isVerbose: boolean
  readonly env: NodeJS.ProcessEnv
}

/** Startup is retried, because another process may take a port between choosing it and listening on it. */
const MAX_ATTEMPTS = 3
const REGION_COLOURS = ['cyan', 'yellow', 'magenta', 'green'] as const

/** Assigns ports to the regions: those from `--port`, those of the last run in this directory, or free ones. */
const choosePlan = async (
  { regions, port }: DevOptions,
  { lastPlan }: ClusterDirectory,
  attempt: number,
): Promise<readonly RegionPlan[]> => {
  if (port !== undefined) return createPlan(regions, consecutivePorts(port, regions.length))
  const hasSameRegions = lastPlan?.map(({ name }) => name).join() === regions.join()
  return hasSameRegions && attempt === 0 ? lastPlan! : createPlan(regions, await findFreePorts(regions.length))
}

/** Returns this command's exit code after a region has exited. The region's code is passed on if it names a cause. */
const clusterExitCode = ({ code }: ProcessExit): number =>
  code === EXIT.usage || code === EXIT.store || code === EXIT.listen ? code : EXIT.childExited

/**
 * Runs the cluster until a signal arrives, the output is closed, or all regions have exited.
 * @throws INVALID_OPTION, STORE_FAILED, STORE_LOCKED
 */
export const runCluster = async (options: DevOptions, out: Output): Promise<number> => {
  const directory = await openClusterDirectory(options.data)
  try {
    for (let attempt = 0; ; attempt++) {
      const plan = await choosePlan(options, directory, attempt)
      const failure = await runPlan(plan, directory, options, out)
      if (failure === undefined) return EXIT.ok
      const { exit, wasReady } = failure
      const isPortTaken = exit.code === EXIT.listen && !wasReady && options.port === undefined
      if (isPortTaken && attempt + 1 < MAX_ATTEMPTS) continue
      const name = JSON.stringify(exit.region)
      out.notice(out.paintNotice('red', `sojourn: region ${name} ${describeExit(exit)}. All regions were stopped.`))
      return clusterExitCode(exit)
    }
  } finally {
    await directory.close()
  }
}

/**
 * Runs the cluster on one set of ports. Returns undefined if the user stopped it. Otherwise it returns the exit of the
 * region that failed to start, or of the last region to exit.
 */
const runPlan = async (
  plan: readonly RegionPlan[],
  directory: ClusterDirectory,
  options: DevOptions,
  out: Output,
): Promise<{ readonly exit: ProcessExit; readonly wasReady: boolean } | undefined> => {
  const { isIdle, isVerbose, env } = options
  directory.writeConfigs(plan)
  const nameWidth = Math.max(...plan.map(({ name }) => name.length))
  let isClusterUp = false
  const printLine = ({ region, text, summary, severity }: OutputLine): void => {
    // Regions cannot reach each other while they start and stop, so warnings are hidden then.
    if (!isVerbose && (severity === 'news' || (severity === 'warning' && !isClusterUp))) return
    const style = REGION_COLOURS[plan.findIndex(({ name }) => name === region) % REGION_COLOURS.length]!
    out.notice(`${out.paintNotice(style, region.padEnd(nameWidth))}  ${isVerbose ? text : summary}`)
  }
  const cluster = new LocalCluster({
    names: plan.map(({ name }) => name),
    spawn: (name) => new ServerProcess(name, directory.configPathOf(name), env, printLine),
    onUnexpectedExit: (end) => {
      if (isClusterUp)
        out.notice(out.paintNotice('red', `${end.region} ${describeExit(end)}. "start ${end.region}" brings it back.`))
    },
  })
  const starting = cluster.startAll()
  const stopRequest = listenForStop(cluster, out)
  let stopWorkload: (() => Promise<unknown>) | undefined
  let stopReading = () => {}
  try {
    const started = await Promise.race([starting, stopRequest.promise])
    if (started === 'ready') {
      isClusterUp = true
      if (!isIdle) stopWorkload = startWorkload(plan, directory.tokens.app, (name) => cluster.isUp(name))
      out.result(guideJson(plan, directory, cluster.pids), () => guideText(plan, directory, isIdle, out.paint))
      stopReading = readControls(cluster, out.notice)
    }
    const outcome = started === 'ready' ? await Promise.race([cluster.lastExit, stopRequest.promise]) : started
    if (outcome === 'asked') return undefined
    return { exit: outcome, wasReady: started === 'ready' }
  } finally {
    isClusterUp = false
    stopReading()
    await Promise.all([stopWorkload?.(), cluster.stopAll()])
    stopRequest.release()
  }
}

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

/** `promise` resolves on the first signal, or when the output closes. A second signal stops the regions at once. */
const listenForStop = (cluster: LocalCluster, out: Output) => {
  const { promise, resolve } = deferred<'asked'>()
  const onStop = () => {
    if (cluster.isStopping) void cluster.stopAll()
    resolve('asked')
  }
  for (const signal of SIGNALS) process.on(signal, onStop)
  out.onReaderClosed(onStop)
  const release = () => {
    for (const signal of SIGNALS) process.off(signal, onStop)
  }
  return { promise, release }
}
