/** Declares the commands that run servers or show their settings: `serve`, `dev`, `settings` and `config check`. */
import { refuseOption } from '@sojourn/core/internal'
import { settingsTable } from '@sojourn/server/parts'
import { command } from '../command.js'
import { parseRegions } from '../dev/plan.js'
import { countFlag, directoryFlag, JSON_FLAG, switchFlag, valueFlag } from '../flags/flags.js'
import { CONFIG_FLAG, configInput, SECRETS_HELP, SETTING_FLAGS } from '../flags/settings-flags.js'
import { checkConfig } from '../serve/config-check.js'

const SERVE_FOOTER = `
Each setting comes from a flag, an environment variable (in brackets), or sojourn.yaml, in that order of precedence (--clients-port
is clients.port in the file).

Secrets come from the environment or from files named in the settings, never from flags, which any user of the machine can see:
${SECRETS_HELP}

Signals:
  SIGTERM, SIGINT   Stop accepting connections, finish in-flight requests, send the last commits to the peers, and exit.
                    A second signal exits immediately.
  SIGHUP            Reload the certificate, token and identity key files.

Exit codes:
  0    The server shut down normally.
  2    Invalid settings or arguments.
  3    The store could not be opened (in use, damaged, or from another version) or closed (disk full).
  4    The server cannot listen on an address.
  6    Shutdown took longer than shutdownTimeout, and in-flight work was aborted.
  70   Internal error (a bug in Sojourn). See the log.
  130, 143   A second SIGINT (130) or SIGTERM (143) stopped the server immediately.`

const SERVE_FLAGS = { ...CONFIG_FLAG, helpAll: switchFlag('Show the help with all settings'), ...SETTING_FLAGS }

const COMMON_SERVE_FLAGS = [
  ...['config', 'helpAll', 'region', 'data', 'peers', 'secretFile', 'tokensFile', 'memory', 'logLevel'],
  ...['sessionIdleTimeout', 'sessionMaxLifetime', 'consistencyRead', 'consistencyWrite'],
  ...['linksHost', 'linksPort', 'clientsHost', 'clientsPort', 'adminHost', 'adminPort'],
]

export const serve = command({
  name: 'serve',
  about: 'Run the server of a region',
  flags: SERVE_FLAGS,
  commonFlags: COMMON_SERVE_FLAGS,
  example: {
    line: 'sojourn serve --config sojourn.yaml',
    does: 'Run the server in the foreground until a signal stops it',
  },
  helpFooter: SERVE_FOOTER,
  keepsRunning: true,
  async run({ flags, env, out }) {
    const { runServer } = await import('../serve/serve-command.js')
    out.markAsLog()
    await runServer(configInput(flags, env))
  },
})

export const dev = command({
  name: 'dev',
  about: 'Run a cluster with sample visitors on this machine',
  flags: {
    regions: valueFlag(
      { about: 'The number of regions, or their names, such as eu,us,ap', default: '3' },
      '<regions>',
      parseRegions,
    ),
    data: directoryFlag({
      about: 'The directory for data, ports and tokens (default: a temporary one, removed on exit)',
    }),
    port: countFlag({ about: 'The first port to use; each region takes three (default: any free ports)' }, 65_535),
    idle: switchFlag('Do not run sample visitors (the default with --json)'),
    visitors: switchFlag('Run sample visitors even with --json'),
    verbose: switchFlag('Show the full logs of the regions, not just warnings'),
    ...JSON_FLAG,
  },
  example: {
    line: 'sojourn dev --regions 3',
    does: 'Start three regions, and print how to connect an app to each',
  },
  helpFooter: `
New secrets and tokens are written to the directory, readable only by its owner. The first line of --json says how to reach each region.
Type cut, heal, stop, kill, start or restart followed by a region name, or pipe these commands to standard input.
If a region cannot start, or all stop unexpectedly, the exit code is 7, or the region's own code (2, 3 or 4).`,
  async run({ flags, env, out }) {
    const { runCluster } = await import('../dev/cluster.js')
    const { regions, data, port, idle, visitors, verbose, json } = flags
    if (idle && visitors) refuseOption('idle', 'give --idle or --visitors, not both')
    // With --json a program is driving the cluster, and sample visitors would distort its session counts.
    const isIdle = idle || (json && !visitors)
    return runCluster({ regions, data, port, isIdle, isVerbose: verbose, env }, out)
  },
})

export const settings = command({
  name: 'settings',
  about: 'Print all settings of serve as a Markdown table',
  flags: {},
  example: {
    line: 'sojourn settings',
    does: 'List each setting with its environment variable, default and allowed values',
  },
  async run({ out }) {
    out.text(settingsTable())
  },
})

export const configCheck = command({
  name: 'check',
  about: 'Check settings, and show where each comes from',
  arguments: [{ name: 'file', isOptional: true, about: 'The configuration file (same as --config)', files: 'file' }],
  flags: {
    ...JSON_FLAG,
    given: switchFlag('Show only settings that were set explicitly'),
    ...SERVE_FLAGS,
  },
  commonFlags: ['json', 'given', ...COMMON_SERVE_FLAGS],
  example: {
    line: 'sojourn config check --config sojourn.yaml',
    does: 'List each setting with its value and source',
  },
  helpFooter: `
Reads only the configuration file, the environment, the flags, and the secret, token and certificate files.
Exits with 2 if anything is invalid. Secrets are never printed.`,
  run: async ({ args, flags, env, out }) =>
    checkConfig(configInput({ ...flags, config: args[0] ?? flags.config }, env), flags.given as boolean, out),
})
